/**
 * Runs one attempt of `step.transaction`, whose writes to the program's PostgreSQL database must happen exactly once.
 *
 * A crash can come between the commit in that database and the entry in the run's journal, and the step then runs
 * again. So the program's transaction also writes a *receipt*, a row with the step's result. A later attempt finds the
 * receipt, and returns that result instead of repeating the writes. The journal is written afterwards as for any step,
 * so this works with every engine.
 *
 * The receipt's row is inserted first, so an attempt blocks on the open transaction of an earlier one. After a failure,
 * a receipt without a result is committed. It has the *fence* of the run's current owner, a number that grows with each
 * new owner, and so keeps former owners from committing late.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import type { Signal } from '../../../base/signal.ts'
import { toUtf8 } from '../../../base/text.ts'
import { continuedCountOf } from '../../../platform/run-output.ts'
import { messageOf } from '../../../base/thrown.ts'
import type { Query, TextRow, Transact } from '../../../platform/sql-libraries.ts'
import { labelOf } from '../../../core/contents/interface.ts'
import type { System } from '../../../core/system-type.ts'
import { findReceiptTable, type ReceiptRun, receiptTable as table } from './receipt-table.ts'
import { commit, commitColumns, isReplicated, ownQueryOf } from './replicated-commit.ts'
import { type AttemptFacts, attemptFactsKey, type StepContext, type TransactionStepOptions } from '../step.ts'
import { decrypted } from '../../../platform/encryption.ts'

const creation = `do $$ begin
  perform pg_advisory_xact_lock(hashtext('${table}'));
  if to_regnamespace('cardumen_steps') is null then create schema cardumen_steps; end if;
  create table if not exists ${table} (
    id pg_catalog.text primary key, system pg_catalog.text not null, run pg_catalog.text not null, fence bigint not null,
    result pg_catalog.bytea, checked_at pg_catalog.timestamptz not null default now());
  create index if not exists receipts_by_check on ${table} (system, checked_at);
end $$`
const claimSql = `insert into ${table} as receipt (id, system, run, fence) values ($1::text, $2::text, $3::text, $4::text::bigint)
  on conflict (id) do update set fence = excluded.fence, checked_at = now()
  where receipt.result is null and receipt.fence <= excluded.fence`
/** Settings that a body may change and that affect our statements. Setting `session_authorization` resets `role`. */
const identity = ['session_authorization', 'role', 'search_path']
const readIdentity = identity.map((name, index) => `current_setting('${name}') as was${index}`).join(', ')
/**
 * A worker that is frozen inside its transaction blocks the run's next owner for this long, unless the database has its
 * own limit.
 */
const idleMsDefault = 60_000
const idleMsMax = 2_147_483_647
/** A pool may hand out several connections that a restart of the server has broken. */
const lookUpsMax = 3
/** How often a step waits again for a standby after the wait was cancelled or its connection ended. */
const standbyWaitsMax = 10_000
/** A receipt outlives its run by up to this time, for a former owner that has not noticed its loss yet. */
const checkEvery = '1 day'
const sweepEveryMs = 60_000
const sweepEverySteps = 50
const receiptsPerSweep = 200

export interface TransactionStep extends Pick<TransactionStepOptions, 'isolation'> {
  readonly timeoutMs: number | undefined
  readonly database: object
  readonly transact: Transact
  body(this: void, transaction: object, context: StepContext): unknown
}

interface Known {
  /** Resolves to the name of the database, once that has the table. */
  readonly name: Promise<string>
  stepsSinceSweep: number
  sweptAtMs: number
}

const databases = new WeakMap<object, Known>()

export async function attemptWithReceipt(step: TransactionStep, context: StepContext): Promise<unknown> {
  const facts = Reflect.get(context, attemptFactsKey) as AttemptFacts
  // On a job thread, this waits for the thread's member.
  const encryption = facts.origin.isEncrypted
    ? await Promise.resolve(context.system.internals.member.engine.encryption)
    : undefined
  const decode = async (stored: Uint8Array): Promise<unknown> =>
    facts.decode(await decrypted(encryption, stored, `The receipt of the ${facts.label}`))
  const { systemId, startedAtMs, startId = '', fence, tags } = facts.origin
  // A run's key may be used again, so the step's key is not enough.
  const id = sha256(toUtf8(`${systemId} ${startedAtMs} ${startId} ${context.key}`)).toHex()
  const named = [facts.runKey, startedAtMs, facts.generation] as const
  // Escape to ASCII, which every database encoding can store.
  const run = JSON.stringify((tags === undefined ? named : [...named, tags.map(labelOf)]) satisfies ReceiptRun).replace(
    /[^ -~]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
  const receipt = [id, systemId, run, String(fence)] as const
  try {
    await prepare(step.database, context, facts)
    const { result, isConfirmed } = await commit(step.transact, async (query, transaction) => {
      if (step.isolation !== undefined) await query(`set transaction isolation level ${step.isolation}`)
      const claim = await claimReceipt(query, receipt, step.timeoutMs)
      if (typeof claim['id'] !== 'string') {
        const found = await resultOf(query, id)
        if (found !== undefined) return { result: await decode(found), row: claim }
        throw new CardumenError('lease-lost', `The ${facts.label} has been attempted by a later owner of its run.`)
      }
      const returned = await step.body(transaction, context)
      const bytes = facts.encode(returned)
      const stored = await storeResult(query, claim, encryption?.encrypt(bytes) ?? bytes)
      if (stored === undefined)
        throw new CardumenError('transaction-refused', `The body of ${facts.label} has ended its transaction itself.`, {
          executed: 'unknown',
          hint: 'Return from the body to commit, and throw to roll back.',
        })
      if (context.signal.aborted) throw context.signal.reason
      return { result: returned, row: stored }
    })
    if (isConfirmed) return result
    throw new CardumenError('database-failed', `No synchronous standby has confirmed the commit of the ${facts.label}.`)
  } catch (error) {
    return await decode(await settle(step, receipt, facts, context.signal, error))
  }
}

/**
 * Finds out after an error whether this attempt or an earlier one has committed after all, and returns the stored result.
 * Otherwise it throws `error`, and none of those attempts can commit any more.
 *
 * Locking the receipt writes to the database's log, so a standby that has this commit has the earlier commits too.
 */
async function settle(
  { database, transact }: TransactionStep,
  receipt: readonly [id: string, ...string[]],
  facts: AttemptFacts,
  signal: Signal,
  error: unknown,
): Promise<Uint8Array> {
  const [id] = receipt
  let found: Uint8Array | undefined
  let failures = 0
  for (let waits = 1; ; waits++) {
    let cause: unknown = 'the wait for a synchronous standby was cancelled'
    let hasReachedCommit = false
    try {
      const { result, row, isConfirmed, isHeard } = await commit(transact, async (query) => {
        await query('set transaction isolation level read committed')
        const claim = await claimReceipt(query, receipt)
        const stored = typeof claim['id'] === 'string' ? undefined : await resultOf(query, id)
        hasReachedCommit = true
        return { result: stored, row: claim }
      })
      found = result
      if (isConfirmed) break
      const isThere = `exists (select from ${table} where id = '${id}'${found === undefined ? '' : ' and result is not null'})`
      if (!isHeard && (await isReplicated(ownQueryOf(database), row, isThere))) break
    } catch (thrown) {
      cause = thrown
    }
    // If the database answers but its standby does not, keep waiting unless the step was aborted.
    failures = hasReachedCommit ? 0 : failures + 1
    if (failures < lookUpsMax && waits < (signal.aborted ? lookUpsMax : standbyWaitsMax)) continue
    databases.delete(database)
    if (isCardumenError(error, 'transaction-refused')) throw error
    throw new CardumenError(
      'database-failed',
      `The ${facts.label} failed (${messageOf(error)}), and its database did not say whether it was committed: ${messageOf(cause)}`,
      {
        executed: 'unknown',
        cause: error,
        hint: 'Give the step more attempts, or retry the run: it commits at most once.',
      },
    )
  }
  if (found === undefined) throw error
  return found
}

/** Returns the columns of `commitColumns` and `identity`, and an `id` if this attempt may write the receipt. */
async function claimReceipt(query: Query, receipt: readonly string[], timeoutMs?: number): Promise<TextRow> {
  const setting = `'idle_in_transaction_session_timeout'`
  const idleMs = Math.min(idleMsMax, Math.ceil(Math.max(idleMsDefault, timeoutMs ?? 0)))
  const limit = `case when current_setting(${setting}) = '0' then set_config(${setting}, '${idleMs}', true) end`
  const [row = {}] = await query(
    `with claim as (${claimSql} returning id)
     select (select id from claim) as id, ${limit} as idle, ${commitColumns}, ${readIdentity}`,
    receipt,
  )
  return row
}

/**
 * Writes with the identity that the transaction began with, and then returns to the body's, which deferred triggers must see.
 * Returns the columns of `commitColumns`, or undefined if this is no longer the transaction of the claim.
 */
async function storeResult(query: Query, claim: TextRow, result: Uint8Array): Promise<TextRow | undefined> {
  const identityOf = (row: TextRow): string[] => identity.map((_, index) => row[`was${index}`] as string)
  const [ofBody = {}] = await query(`select ${readIdentity}, ${setIdentity(1)}`, identityOf(claim))
  const [row] = await query(
    `with stored as (update ${table} set result = decode($2::text, 'hex')
       where id = $1::text and xmin = pg_current_xact_id()::xid returning id)
     select ${commitColumns}, ${setIdentity(3)} from stored`,
    [claim['id'] as string, result.toHex(), ...identityOf(ofBody)],
  )
  return row
}

/** @param first - the number of the parameter that has the first value. */
function setIdentity(first: number): string {
  const columns = identity.map((name, index) => {
    const value = `$${first + index}::text`
    return `case when current_setting('${name}') <> ${value} then set_config('${name}', ${value}, true) end as set${index}`
  })
  return columns.join(', ')
}

async function resultOf(query: Query, id: string): Promise<Uint8Array | undefined> {
  const [row] = await query(`select encode(result, 'hex') as result from ${table} where id = $1::text`, [id])
  return typeof row?.['result'] === 'string' ? Uint8Array.fromHex(row['result']) : undefined
}

/** Creates the table at a database's first step, and now and then removes receipts. */
async function prepare(database: object, context: StepContext, facts: AttemptFacts): Promise<void> {
  const { origin, nowMs } = facts
  const query = ownQueryOf(database)
  const known = databases.get(database) ?? { name: createTable(query), stepsSinceSweep: 0, sweptAtMs: -Infinity }
  databases.set(database, known)
  const name = await known.name.catch((error: unknown) => {
    databases.delete(database)
    throw error
  })
  if (origin.tags !== undefined) facts.onReceiptIn(name)
  known.stepsSinceSweep++
  if (known.stepsSinceSweep < sweepEverySteps && Math.abs(nowMs - known.sweptAtMs) < sweepEveryMs) return
  known.stepsSinceSweep = 0
  known.sweptAtMs = nowMs
  // If the sweep fails, a later sweep finds the same receipts.
  await sweep(query, origin.systemId, () => context.system).catch(() => undefined)
}

async function createTable(query: Query): Promise<string> {
  const { database, exists } = await findReceiptTable(query)
  if (exists) return database
  await query(creation).catch((cause: unknown) => {
    throw new CardumenError('transaction-refused', `The table ${table} could not be created: ${messageOf(cause)}`, {
      cause,
      hint: 'Let the role create a schema, or create the table as docs/guides/durable/database-transactions.md shows.',
    })
  })
  return database
}

/**
 * Deletes the receipts that no run can need any more. Steps do this, because only they have a connection to the
 * database.
 */
async function sweep(query: Query, systemId: string, system: () => System): Promise<void> {
  const due = await query(
    `update ${table} set checked_at = now() where id = any(
       select id from ${table} where system = $1::text and checked_at < (now() - interval '${checkEvery}')
       order by checked_at limit ${receiptsPerSweep} for update skip locked)
     returning id, run`,
    [systemId],
  )
  const unneeded = await Promise.all(
    [...Map.groupBy(due, (row) => row['run'] as string)].map(
      async ([run, rows]): Promise<TextRow[]> => ((await isOver(system(), run)) ? rows : []),
    ),
  )
  // Read afterwards, since a run may have moved meanwhile.
  const owing = due.length === 0 ? undefined : await startsOfOwing(system())
  const ids = unneeded
    .flat()
    .flatMap((row) => (owing?.has(parseRun(row['run'] as string)[1]) === true ? [] : row['id']))
  if (ids.length > 0)
    await query(`delete from ${table} where id = any(string_to_array($1::text, ' '))`, [ids.join(' ')])
}

/**
 * The start times of the runs that owe undos. Their receipts stay, since an operator may repeat such an undo even after
 * the run has succeeded or has moved to another key.
 */
async function startsOfOwing({ runs }: System): Promise<ReadonlySet<number>> {
  const starts = new Set<number>()
  for await (const run of runs.list({ owesUndos: true })) starts.add(run.startedAtMs)
  return starts
}

function parseRun(run: string): ReceiptRun {
  return JSON.parse(run) as ReceiptRun
}

/** A run that has failed or was cancelled may still be retried. */
async function isOver({ runs }: System, run: string): Promise<boolean> {
  const [key, startedAtMs, generation] = parseRun(run)
  try {
    const now = await runs.get(key).describe({ stepsLimit: 1 })
    const hasContinued = (now.continued?.count ?? 0) > continuedCountOf(generation, now.instance)
    return now.startedAtMs !== startedAtMs || now.state === 'done' || hasContinued
  } catch (error) {
    return isCardumenError(error, 'run-unknown')
  }
}
