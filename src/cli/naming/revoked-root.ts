/** What an operator must know after revoking all capabilities of the root directory. */
import { membersOf } from '../../admin/shown-members.ts'
import { isDaemon } from '../../kernel/member-role.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import { rootObject } from '../../core/naming/directory/interface.ts'
import type { System } from '../../system/system.ts'

const namedMax = 10

export function isSystemRoot({ environment }: System, capabilities: readonly Capability[]): boolean {
  const own = environment['root']
  const port = own && Capability.portOf(own)
  return capabilities.some((each) => Capability.portOf(each) === port && Capability.partsOf(each).object === rootObject)
}

export function rootNotes(system: System): string[] {
  const stale = membersOf(system)
    .filter((entry) => !isDaemon(entry))
    .map(({ id }) => id)
  const names = stale.slice(0, namedMax).join(', ') + (stale.length > namedMax ? ', and others' : '')
  return [
    'Daemons take the new root, and give it to the programs and copies that they start from now on.',
    ...(stale.length === 0
      ? []
      : [`These members keep the revoked root, and cannot use paths until you restart them: ${names}.`]),
    'Running programs, mounts, consoles and gateways keep the revoked root: restart them. Make the grants of gateways and the WebDAV passwords for / again.',
    'This does not reach the capabilities of folders, files and services below the root, or their WebDAV passwords ("cardumen dav --passwords").',
    'Anyone who can open the engine reads the new root, and anyone with a dump can make it: see "cardumen rekey".',
  ]
}
