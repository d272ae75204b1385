/** Durable objects for tools, which do not have the definitions of their services. */
import { reportAs } from '../../base/background-errors.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { memberOf } from '../../base/identifiers.ts'
import { anyOutage } from '../../base/temporary-errors.ts'
import { rights } from '../../kernel/capabilities/rights.ts'
import { entriesOf, pagesOf, partsUnder } from '../../kernel/engine-rows.ts'
import type { Member } from '../../kernel/member.ts'
import { type CallOptions, defineService, type Service } from '../../kernel/service.ts'
import type { Engine, Entry } from '../../platform/engine.ts'
import { pathOf } from '../../core/store/row-formats.ts'
import type { Contents } from '../../core/contents/client.ts'
import { type Resources, type ResourceTarget, type ResourceUse, readClaim } from '../../core/naming/resources/client.ts'
import { flawOf } from '../runs/client.ts'
import { isWorkPaused } from '../../core/members/work-pause.ts'
import type { Objects } from './client.ts'
import { crashProblemOf } from './crash-trials.ts'
import type { ObjectActivity } from './live-object.ts'
import {
  alarmPrefix,
  type Alarms,
  crashedPrefix,
  objectKeyOf,
  objectOf,
  objectPrefix,
  type ObjectRow,
  readObject,
} from './rows.ts'
import { copyOfState } from './object-state.ts'

export { isSetAside, objectHolding, type ObjectRow, readObject } from './rows.ts'
export { examineState } from './stored-state.ts'

const answerMsMax = 3_000
/** A call that has run this long, or an alarm that is this late, is reported as a problem. */
const longCallMs = 1_000
const lateAlarmMs = 5_000
/** How many objects of each service are read. Their rows include their states. */
const alarmedObjectsMax = 16
const alarmedServicesMax = 200
const crashedObjectsMax = 100

interface Parts {
  readonly member: Member
  readonly resources: Resources
  readonly contents: Contents
  readonly work: { readonly objects: Objects }
}

type ListedObject = Pick<ObjectRow, 'path' | 'service' | 'version' | 'state' | 'alarms' | 'migration'> & {
  readonly id: string
  readonly flaw?: string
}

/** A summary has the activity only if the object's owner has answered. */
export interface ObjectSummary extends Partial<ObjectActivity> {
  readonly path: string
  readonly service: string
  readonly version: number
  readonly sizeBytes: number
  readonly alarms: Alarms
  /** Undefined while the object is asleep. */
  readonly owner: string | undefined
  readonly problem: string | undefined
}

/** Yields pages, in the order of the ids. Wakes no object. */
export async function* listObjects(
  parts: Parts,
  isWanted: (row: ListedObject) => boolean,
): AsyncGenerator<ObjectSummary[]> {
  for await (const { entries } of pagesOf(parts.member.engine, objectPrefix)) {
    const rows = entries.map((entry) => listedObjectOf(entry))
    yield await Promise.all(rows.filter(isWanted).map((row) => summaryOf(parts, row)))
  }
}

/** The rows that can be read, in the order of the ids. */
export async function* readableObjects(engine: Pick<Engine, 'list'>): AsyncGenerator<ObjectRow> {
  for await (const entry of entriesOf(engine, objectPrefix))
    if (flawOf(() => objectOf(entry)) === undefined) yield objectOf(entry)
}

/** The objects of each service whose alarms are next. An alarm that is overdue or being retried is usually among them. */
export async function objectsWithNextAlarms(engine: Engine): Promise<ListedObject[]> {
  const keys: Entry[] = []
  let services = 0
  for await (const prefix of partsUnder(engine, alarmPrefix, (key) => key.slice(0, key.lastIndexOf('"/') + 2) || key)) {
    keys.push(...(await engine.list(prefix, { entriesMax: alarmedObjectsMax })).entries)
    if (++services === alarmedServicesMax) break
  }
  const rows = await Promise.all(keys.map(({ key }) => engine.get(objectKeyOf(key.slice(key.lastIndexOf('/') + 1)))))
  return rows.flatMap((entry) => (entry === undefined ? [] : listedObjectOf(entry)))
}

/** The first objects with an alarm or a migration that is set aside. */
export async function crashedObjects(engine: Engine): Promise<(ListedObject & { readonly problem: string })[]> {
  const { entries } = await engine.list(crashedPrefix, { entriesMax: crashedObjectsMax })
  const rows = await Promise.all(entries.map(({ key }) => engine.get(objectKeyOf(key.slice(crashedPrefix.length)))))
  return rows.flatMap((entry) => {
    const object = entry && listedObjectOf(entry)
    const problem = object && crashProblemOf(object)
    return object === undefined || problem === undefined ? [] : { ...object, problem }
  })
}

/** One object as a listing shows it. Undefined if it has no state yet. */
export async function summaryOfObject(parts: Parts, id: string): Promise<ObjectSummary | undefined> {
  const entry = await parts.member.engine.get(objectKeyOf(id))
  return entry && (await summaryOf(parts, listedObjectOf(entry)))
}

/** An object whose row cannot be read is listed with that as its problem. */
function listedObjectOf(entry: Entry): ListedObject {
  const id = entry.key.slice(objectPrefix.length)
  const flaw = flawOf(() => objectOf(entry))?.message
  if (flaw === undefined) return { id, ...objectOf(entry) }
  return { id, flaw, path: pathOf(entry), service: '', version: 0, state: new Uint8Array(0), alarms: {} }
}

/** A state over `stateBytesMax` is not read, and is undefined. */
export async function describeObject(
  parts: Parts,
  target: ResourceTarget,
  stateBytesMax = Infinity,
): Promise<ObjectSummary & { readonly state: unknown }> {
  const row = await existing(parts, target, { rights: rights.read, operation: 'describe' })
  const state = sizeOf(row) > stateBytesMax ? undefined : copyOfState(await parts.contents.load(row.state))
  return { state, ...(await summaryOf(parts, row)) }
}

/** Returns the operations of the calls that were running. */
export async function skipCalls(parts: Parts, target: ResourceTarget): Promise<readonly string[]> {
  const { id, service, path } = await existing(parts, target, { rights: rights.modify, operation: 'skip' })
  if ((await readClaim(parts.member.engine, id)) === undefined) return []
  return await parts.work.objects
    .ownersOf(service)
    .ask(id, `Skipping in ${path}`, {}, (owner, each) => owner.skip(id, each))
}

/** Resolves to false if nothing of the object was set aside. */
export async function retryObject(parts: Parts, target: ResourceTarget): Promise<boolean> {
  const { id } = await existing(parts, target, { rights: rights.modify, operation: 'retry' })
  const before = await parts.work.objects.retryCrashed(id)
  return before !== undefined && crashProblemOf(before) !== undefined
}

/** The object's service as its owner has it, without schemas. */
export async function serviceOf(parts: Parts, target: ResourceTarget, options: CallOptions): Promise<Service> {
  const { id, service } = await existing(parts, target)
  const owners = parts.work.objects.ownersOf(service)
  const operations = await owners.ask(id, service, options, (owner, each) => owner.operations(undefined, each))
  return defineService(service, operations)
}

async function existing(
  { resources, member }: Parts,
  target: ResourceTarget,
  use?: ResourceUse,
): Promise<ObjectRow & { id: string }> {
  const { id, path } = await resources.existing(target, ['object'])
  if (use !== undefined) await resources.open(target, 'object', use)
  const row = await readObject(member.engine, id)
  if (row === undefined)
    throw new CardumenError('object-unknown', `${path} has no state yet: no call of it has reached an owner.`)
  return { id, ...row }
}

async function summaryOf({ member, work: { objects } }: Parts, row: ListedObject): Promise<ObjectSummary> {
  const { id, path, service, version, alarms } = row
  const claim = row.flaw === undefined ? await readClaim(member.engine, id) : undefined
  const answer =
    claim &&
    (await objects
      .ownersOf(service)
      .ask(id, path, { timeoutMs: answerMsMax }, async (owner, each) => ({ ...(await owner.inspect(id, each)) }))
      .catch(reportAs(member, 'ask an owner about an object', [...anyOutage, 'object-unknown'])))
  const problem =
    claim !== undefined && answer === undefined
      ? 'its owner does not answer'
      : (row.flaw ?? crashProblemOf(row) ?? problemOf(answer?.running ?? [], alarms, member))
  const sizeBytes = sizeOf(row)
  return { path, service, version, sizeBytes, alarms, owner: claim && memberOf(claim.address), ...answer, problem }
}

function sizeOf({ state }: Pick<ObjectRow, 'state'>): number {
  return state instanceof Uint8Array ? state.length : state.sizeBytes
}

function problemOf(running: ObjectActivity['running'], alarms: Alarms, member: Member): string | undefined {
  const nowMs = member.clock.wallMs()
  const lateCause = isWorkPaused(member) ? ', because all work is paused' : '; call the object to see why'
  const long = running.find(({ forMs }) => forMs >= longCallMs)
  if (long !== undefined) return `${long.operation} has been running for ${Math.round(long.forMs / 1_000)} s`
  for (const [operation, { atMs, problem }] of Object.entries(alarms)) {
    if (nowMs - atMs >= lateAlarmMs) return `the alarm ${operation} is overdue${lateCause}`
    if (problem !== undefined) return `the alarm ${operation} failed: ${problem}`
  }
  return undefined
}
