/** Looks a path up in the engine's rows, with the checks of the directory's server, so that no other member has to answer. */
import { recoverWith } from '../../../base/cardumen-error.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import type { Issuer } from '../../../kernel/capabilities/issuer.ts'
import { allRights } from '../../../kernel/capabilities/rights.ts'
import type { Condition, Engine } from '../../../platform/engine.ts'
import { grantedBy, narrowed } from './column-access.ts'
import { homeViewBelow, homeViewOf, isOtherHome, withHomeView } from './home-view.ts'
import { nameOf } from './row-names.ts'
import { DirectoryStore } from './directory-store.ts'

const unlessRefused = recoverWith(undefined, 'capability-refused', 'capability-revoked', 'capability-expired')

/**
 * Undefined if the server must be asked: the name is missing or refused, its path has just changed, or it leads to another server.
 * @param issuer - the issuer of the directory's identity.
 */
export async function lookUpStored(
  engine: Engine,
  issuer: Issuer,
  root: Capability,
  names: readonly string[],
): Promise<Capability | undefined> {
  const store = new DirectoryStore(engine, [])
  const conditions: Condition[] = []
  let found = root
  let granted: number = allRights
  for (const name of names) {
    const { port, object } = Capability.partsOf(found)
    const view = homeViewOf(found)
    if (port !== issuer.port || isOtherHome(view, nameOf(name))) return undefined
    const [grant, row] = await Promise.all([
      issuer.verify(found).catch(unlessRefused),
      store.rowWhile(object, nameOf(name), conditions),
    ])
    if (grant === undefined || grant.operations?.includes('lookup') === false || row?.value === undefined)
      return undefined
    granted = grantedBy(row.value.masks, grant.rights & granted)
    const [next] = row.value.capabilities
    if (granted === 0 || next === undefined) return undefined
    conditions.push(row.condition)
    found = withHomeView(next, homeViewBelow(view, nameOf(name)))
  }
  return narrowed(found, granted)
}
