/** Durable objects for the view Work. It asks only owners that have an object active, so it wakes none. */
import { CardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { type Address, memberOf } from '../../base/identifiers.ts'
import { objectOf } from '../../kernel/schemas.ts'
import { describeObject, type ObjectSummary, skipCalls, summaryOfObject } from '../../work/objects/inspect.ts'
import { claimTable } from '../../core/naming/resources/inspect.ts'
import { change, type ConsoleContext, query } from '../console-operation.ts'
import { CostlyAnswer, described, pageOf, rowsPerPage, scan, type Scanned } from './list-bounds.ts'
import { idText, listInput, pathInput, type ResourceFinder } from './resources.ts'
import { longText, problemText, wholeText } from './value-text.ts'

const stateBytesMax = 262_144

export function objectOperations({ system }: ConsoleContext, resources: ResourceFinder) {
  const { engine } = system.internals.member
  const claims = new CostlyAnswer<Scanned<{ readonly id: string; readonly owner: Address }>>()
  const readClaims = () => scan(engine, claimTable)
  return {
    /** Active objects come first. */
    workObjects: query(listInput, async ({ prefix = '', member, page }) => {
      const [all, claimed] = await Promise.all([resources.all(), claims.to('', readClaims, ({ rows }) => rows.length)])
      const owners = new Map<string, string>(claimed.rows.map(({ id, owner }) => [id, memberOf(owner)]))
      const objects = all.rows.filter(({ kind, path }) => kind === 'object' && path.startsWith(prefix))
      const active = objects.filter(({ id }) => owners.has(id) && owners.get(id) === (member ?? owners.get(id)))
      const asleep = member === undefined ? objects.filter(({ id }) => !owners.has(id)) : []
      return await described(
        pageOf({ rows: active.concat(asleep), isCut: all.isCut || claimed.isCut }, page),
        async ({ id }) => {
          const object = await summaryOfObject(system.internals, id)
          return object && shown(id, object)
        },
        ({ problem }) => problem !== undefined,
      )
    }),
    workObject: query(pathInput, async ({ path }) => {
      const resource = await resources.at(path, ['object'])
      const object =
        resource && (await describeObject(system.internals, resource.capability, stateBytesMax).catch(unlessUnused))
      if (resource === undefined || object === undefined) return null
      return { ...shown(resource.id, object), path, state: longText(object.state) }
    }),
    workObjectState: query(pathInput, async ({ path }) => {
      const resource = await resources.at(path, ['object'])
      if (resource === undefined) throw new CardumenError('object-unknown', `There is no object at ${path}.`)
      return wholeText((await describeObject(system.internals, resource.capability, Infinity)).state)
    }),
    /** Resolves to the operations of the calls that were running. */
    workSkipCalls: change(objectOf({ id: idText, path: idText }), async (object) =>
      skipCalls(system.internals, await resources.toChange(object, 'object')),
    ),
  }
}

function shown(id: string, object: ObjectSummary) {
  const { path, service, version, sizeBytes, owner, running = [], waiting = 0, guarded = 0 } = object
  return {
    ...{ id, path, service, version, sizeBytes, owner, waiting, guarded },
    running: running.slice(0, rowsPerPage),
    alarms: Object.entries(object.alarms).map(([operation, { atMs }]) => ({ operation, atMs })),
    problem: problemText(object.problem),
  }
}

const unlessUnused = recoverWith(undefined, 'object-unknown')
