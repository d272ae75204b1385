/**
 * The rows that durable objects have in the engine, in the format of those of runs.
 *
 *     object/row/ID                       the state, the alarms, and the latest answers of each caller
 *     object/data/ID/answer/key/KEY       the answer to a call with a key
 *     object/data/ID/answer/call/ADDRESS/N  an answer to a numbered call that is too large for the object's row
 *     object/data/ID/state/NAME           empty; holds the file of a large state
 *     object/alarm/"SERVICE"/TIME/ID      empty; the object's next alarm
 *     object/crashed/ID                   empty; an alarm or the migration of the object is set aside
 */
import { chunksOf } from '../../base/chunks.ts'
import { attempt } from '../../base/thrown.ts'
import { asRead, pagesOf } from '../../kernel/engine-rows.ts'
import { type Engine, type Entry, type Operation, operationsPerTransactionMax } from '../../platform/engine.ts'
import { timedKey } from '../../core/store/due-index.ts'
import { decodeRow, encodeRow, type Row } from '../../core/store/row-formats.ts'
import { eraseValues, type StoredValue } from '../../core/contents/interface.ts'
import type { RunMention } from '../replay/step.ts'
import { mayAnyRepeat, scoped, withUser } from '../runs/client.ts'
import type { StoredCaller } from './call-numbers.ts'

export const alarmPrefix = 'object/alarm/'
export const crashedPrefix = 'object/crashed/'
export const objectPrefix = 'object/row/'
export const dataPrefix = 'object/data/'
/** Each removal has a condition, and by default etcd takes fewer of those than of writes. */
const removalsAtOnce = operationsPerTransactionMax / 2

/** An alarm or a migration is set aside when it has begun so often in a row without an end (`crash-trials.ts`). */
export const crashesMax = 5

export interface Alarm {
  readonly atMs: number
  /** How often its operation has failed in a row, and the message of the last error. */
  readonly failures?: number
  readonly problem?: string
  /** How often in a row its operation has begun without an end. */
  readonly begun?: number | undefined
}

/** An object's alarms, by the name of the operation. */
export type Alarms = Readonly<Record<string, Alarm>>

export interface ObjectRow {
  readonly service: string
  readonly path: string
  /** The number of migrations that the state has been through. */
  readonly version: number
  /** Grows by one with each commit. */
  readonly count: number
  readonly state: StoredValue
  /** The names of the fields in the state that the schema of its last owner did not know. */
  readonly unknownNames?: readonly string[] | undefined
  /** The key of the row that holds a large state. */
  readonly holder?: string | undefined
  readonly alarms: Alarms
  readonly callers: readonly StoredCaller[]
  /** When expired answers were last removed. */
  readonly sweptAtMs: number
  /** How often in a row the migration to this version has begun without an end. */
  readonly migration?: { readonly version: number; readonly begun: number } | undefined
}

export interface AnswerRow {
  readonly operation: string
  /** CRC-32 of the argument, to notice a key that is used for another call by mistake. */
  readonly checksum: number
  /** The same of its `comparableForm`, if that differs. Unset in older rows. */
  readonly sortedChecksum?: number
  readonly result: StoredValue
  readonly atMs: number
  /** The runs that have used the key. The answer outlasts its retention while one of them can repeat the call. */
  readonly users?: readonly RunMention[] | undefined
}

export function objectKeyOf(id: string): string {
  return objectPrefix + id
}

export function dataPrefixOf(id: string): string {
  return `${dataPrefix}${id}/`
}

export function answerPrefixOf(id: string): string {
  return `${dataPrefixOf(id)}answer/`
}

export function alarmPrefixOf(service: string): string {
  return scoped(alarmPrefix, service)
}

export function nextAlarmOf(alarms: Alarms): readonly [operation: string, alarm: Alarm] | undefined {
  return Object.entries(alarms)
    .filter(([, alarm]) => !isSetAside(alarm))
    .toSorted(([, left], [, right]) => left.atMs - right.atMs)[0]
}

export function isSetAside(code: Pick<Alarm, 'begun'> | undefined): boolean {
  return (code?.begun ?? 0) >= crashesMax
}

/** What must be written with an object's row, so that its indexes follow. */
export function indexWritesOf(id: string, before: ObjectRow | undefined, after: ObjectRow | undefined): Operation[] {
  return [alarmKeyOf, crashedKeyOf].flatMap((keyOf): Operation[] => {
    const from = before && keyOf(id, before)
    const to = after && keyOf(id, after)
    if (from === to) return []
    return to === undefined
      ? deletionsOf(from)
      : [...deletionsOf(from), { kind: 'put', key: to, value: new Uint8Array(0) }]
  })
}

function crashedKeyOf(id: string, { alarms, migration }: ObjectRow): string | undefined {
  return [migration, ...Object.values(alarms)].some(isSetAside) ? crashedPrefix + id : undefined
}

function alarmKeyOf(id: string, { service, alarms }: ObjectRow): string | undefined {
  return timedKey(alarmPrefixOf(service), nextAlarmOf(alarms)?.[1].atMs, id)
}

export function objectOf(row: Row): ObjectRow {
  return decodeRow(row) as ObjectRow
}

export async function readObject(engine: Engine, id: string): Promise<ObjectRow | undefined> {
  const entry = await engine.get(objectKeyOf(id))
  return entry && objectOf(entry)
}

/** An owner's next commit fails, but its reads continue: take its claim away first. Can be repeated after an error. */
export async function removeObject(engine: Engine, id: string): Promise<void> {
  const key = objectKeyOf(id)
  await eraseValues(engine, [dataPrefixOf(id)], async () => {
    for (let entry = await engine.get(key); entry !== undefined; entry = await engine.get(key))
      await engine.transact({
        conditions: [asRead(key, entry)],
        then: [...deletionsOf(key), ...indexWritesOf(id, objectOf(entry), undefined)],
      })
    await removeRows(engine, dataPrefixOf(id), () => Promise.resolve(true))
  })
}

/** Adds a run that repeats a call to the users of its key. False if the row has changed since it was read. */
export async function noteUser(
  engine: Engine,
  entry: Entry,
  row: Pick<AnswerRow, 'users'>,
  run: RunMention | undefined,
): Promise<boolean> {
  const users = withUser(row.users, run)
  if (users === undefined) return true
  const put: Operation = { kind: 'put', key: entry.key, value: encodeRow({ ...row, users }) }
  return (await engine.transact({ conditions: [asRead(entry.key, entry)], then: [put] })).succeeded
}

/** An answer that cannot be read stays. */
export function removeAnswersBefore(engine: Engine, id: string, oldestMs: number): Promise<void> {
  const isExpired = async (entry: Entry): Promise<boolean> => {
    const answer = attempt(() => decodeRow(entry) as AnswerRow)
    return answer !== undefined && answer.atMs < oldestMs && !(await mayAnyRepeat(engine, answer.users))
  }
  return removeRows(engine, answerPrefixOf(id), isExpired)
}

/** Leaves rows alone that are written meanwhile. */
async function removeRows(engine: Engine, prefix: string, isDue: (entry: Entry) => Promise<boolean>): Promise<void> {
  for await (const { entries } of pagesOf(engine, prefix))
    for (const chunk of chunksOf(entries, removalsAtOnce)) {
      const areDue = await Promise.all(chunk.map(isDue))
      const rows = chunk.filter((_, at) => areDue[at])
      if (rows.length === 0) continue
      await engine.transact({
        conditions: rows.map((row) => asRead(row.key, row)),
        then: deletionsOf(...rows.map(({ key }) => key)),
      })
    }
}

export function deletionsOf(...keys: readonly (string | undefined)[]): Operation[] {
  return keys.filter((key) => key !== undefined).map((key) => ({ kind: 'delete', key }))
}

/** The path of the object that a row belongs to, or its id if that cannot be read. Undefined for the row of anything else. */
export async function objectHolding(engine: Engine, key: string): Promise<string | undefined> {
  const id = /^object\/(?:row|data)\/([^/]+)/.exec(key)?.[1]
  const entry = id === undefined ? undefined : await engine.get(objectPrefix + id)
  return (entry && attempt(() => (decodeRow(entry) as ObjectRow).path)) ?? id
}

/** Resolves to the row as it was. An owner's next commit fails, but it keeps the alarms in memory: have it let go. */
export function removeAlarms(engine: Engine, id: string): Promise<ObjectRow | undefined> {
  return rewrite(engine, id, (row) => (Object.keys(row.alarms).length === 0 ? undefined : { ...row, alarms: {} }))
}

/** Like `removeAlarms`, but lets the alarms and the migration that are set aside begin again. */
export function forgetCrashes(engine: Engine, id: string): Promise<ObjectRow | undefined> {
  return rewrite(engine, id, (row) => {
    if (crashedKeyOf(id, row) === undefined) return undefined
    const alarms = Object.entries(row.alarms).map(([name, alarm]) => [name, { ...alarm, begun: undefined }] as const)
    return { ...row, alarms: Object.fromEntries(alarms), migration: undefined }
  })
}

async function rewrite(
  engine: Engine,
  id: string,
  change: (row: ObjectRow) => ObjectRow | undefined,
): Promise<ObjectRow | undefined> {
  const key = objectKeyOf(id)
  for (;;) {
    const entry = await engine.get(key)
    const row = entry && objectOf(entry)
    const after = row && change(row)
    if (after === undefined) return row
    const then: Operation[] = [{ kind: 'put', key, value: encodeRow(after) }, ...indexWritesOf(id, row, after)]
    if ((await engine.transact({ conditions: [asRead(key, entry)], then })).succeeded) return row
  }
}
