/**
 * Answers the standard operations of resources, such as `info`, `revoke` and `destroy`. Using a resource needs no
 * server.
 */
import { Capability } from '../../../kernel/capabilities/capability.ts'
import type { Member } from '../../../kernel/member.ts'
import { portKeyOf } from '../../../kernel/ports/server-rows.ts'
import type { ObjectHooks } from '../../../kernel/standard/standard-objects.ts'
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { askSubstitute, closeForSubstitute } from '../../members/status/client.ts'
import { type ResourceKinds, ResourceService, resourcesIdentity } from './interface.ts'
import { originKeyOf, resourceKeyOf, readResource } from './rows.ts'

/** Serves until the member leaves, unless a member serves already. */
export async function serveResources(
  member: Member,
  wanted: Capability,
  { removers, describers }: ResourceKinds,
): Promise<void> {
  const { engine } = member
  if ((await engine.get(portKeyOf(Capability.portOf(wanted)))) !== undefined) return
  if (await askSubstitute(member, wanted)) return
  const objects: ObjectHooks = {
    has: async (object) => (await readResource(engine, object)) !== undefined,
    info: async (object) => {
      const resource = await readResource(engine, object)
      if (resource === undefined) return 'destroyed'
      return (await describers[resource.kind]?.(resource.id)) ?? resource.kind
    },
    destroy: async (object) => {
      const resource = await readResource(engine, object)
      if (resource === undefined) return
      const keys = [resourceKeyOf(object), originKeyOf(resource.id)]
      const removeResource = (): Promise<unknown> =>
        engine.transact({
          conditions: [{ kind: 'present', key: resourceKeyOf(object) }],
          then: keys.map((key) => ({ kind: 'delete', key })),
        })
      await removers[resource.kind]?.(resource.id, removeResource)
      await removeResource()
    },
  }
  try {
    const options = { identity: resourcesIdentity, objects, speaksForItself: true, closesLast: true }
    closeForSubstitute(member, await member.serve(ResourceService, {}, options))
  } catch (error) {
    if (!isCardumenError(error, 'port-taken')) throw error
  }
}
