/**
 * Implements the option `transaction` of a start or a message, so that it takes effect only if the program's own
 * database transaction commits. This is the transactional outbox pattern (`src/core/store/staged-writes.ts`).
 *
 * It has two halves. `stageStart` and `stageMessage` add a row to a table inside the program's transaction, which is
 * called *staging* the write. After the commit, some process passes that row to `runAppliers`, which creates the run or
 * delivers the message.
 *
 * A write that is bound to fail is refused before it is staged, so that the program can still roll back. A large value
 * stays in the staged row until the write is applied, so a rollback leaves nothing behind.
 */
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { unmarked } from '../../../base/codec/buffer-marks.ts'
import { type Request, request, WriteGuard } from '../../../core/store/engine-request.ts'
import type { Applier, Placement } from '../../../core/store/staged-appliers.ts'
import type { StagedWrite } from '../../../core/store/staged-rows.ts'
import type { Staged, StagedWrites } from '../../../core/store/staged-writes.ts'
import { checkValueSize } from '../../../core/contents/interface.ts'
import { withStoredKey } from '../read/stored-keys.ts'
import { cancellingRun, isBeingCancelled, retryWhileCancelling } from '../state/cancelling.ts'
import { noChange } from '../state/run-transactions.ts'
import { type Claim, isFree, isFreedByCancellation, isPending } from '../create/key-reuse.ts'
import { endedRun, heldUntilMsOf, mayBeHeld, type MessageParts, storeMessage, wasSent } from '../wait/inbox-messages.ts'
import type { LaterMessages } from '../wait/later-messages.ts'
import type { Message } from '../wait/spare-messages.ts'
import { recallRuns } from '../state/fresh-claims.ts'
import { existingRun, hasEnded, readRun, runPartitionOf, type StoredRun } from '../state/rows.ts'
import type { HeldStart } from './committed-starts.ts'
import { partitionsOfJob, queuePartitionOf, withDefaultsIfAny } from './run-partitions.ts'
import { startWithMessage } from './start-with-message.ts'
import type { PlannedStart } from '../create/planner.ts'
import type { RunTemplate, Starts } from '../create/run-creation.ts'

type Parts = MessageParts & { readonly starts: Starts }

/**
 * Added to a staged job's `order`, which breaks ties between the jobs of one millisecond. Staged jobs are ordered by
 * their rows, whichever process applies them. They sort after the direct starts of that millisecond, since a direct
 * start that comes after a staged one has first had to apply it.
 */
const stagedOrderMin = 2 ** 48

export interface StagedStart extends StagedWrite {
  readonly kind: 'start'
  readonly claim: Claim
  readonly template: Omit<RunTemplate, 'input'>
  readonly message: Message | undefined
}

export interface StagedMessage extends StagedWrite, Message {
  /** Only older rows have the kind `send-after-sql`, which means the same. */
  readonly kind: 'send' | 'send-after-sql'
  readonly run: string
}

export function stagedStartOf(
  { key, isKeyDrawn, startId, replace, onConflict }: PlannedStart,
  { input: bytes, ...template }: RunTemplate,
  startedAtMs: number,
  message: Message | undefined,
): StagedStart {
  const claim = { key, isKeyDrawn, startId, replace, onConflict, startedAtMs }
  return { kind: 'start', subject: `start run ${JSON.stringify(key)}`, bytes, claim, template, message }
}

export function stagedMessageOf(run: string, message: Message): StagedMessage {
  return {
    kind: 'send',
    subject: `send ${JSON.stringify(message.name)} to run ${JSON.stringify(run)}`,
    run,
    ...message,
  }
}

export async function stageStart(
  parts: Parts,
  staged: StagedWrites,
  transaction: unknown,
  plan: PlannedStart,
  message: Message | undefined,
  asked: Request,
): Promise<Staged & { readonly isNew: boolean; readonly plan: PlannedStart }> {
  const { member, starts } = parts
  let keyed = plan
  let isNew = true
  checkValueSize(plan.input)
  if (message !== undefined) checkValueSize(message.bytes)
  const row = await staged.stage(transaction, () =>
    request(member, asked, async () => {
      // Read the time here, since a thin client (a process that has not joined the system) keeps its clock current only
      // during a request.
      const startedAtMs = member.clock.wallMs()
      const whole = await starts.templateOf(plan)
      // The run gets its other defaults when the write is applied.
      keyed = await starts.withFixedKey(plan, whole)
      const partition = runPartitionOf(keyed.key)
      // Predict `isNew` only if no earlier staged write is pending, since that could still change the run.
      if (!keyed.isKeyDrawn && !staged.isPending(partition))
        isNew = await wouldCreate(parts, keyed, whole, message !== undefined)
      return [partition, stagedStartOf(keyed, await starts.withFixedPlace(whole), startedAtMs, message)] as const
    }),
  )
  return { ...row, isNew, plan: keyed }
}

export async function stageMessage(
  { member }: Parts,
  staged: StagedWrites,
  transaction: unknown,
  key: string,
  message: Message,
  asked: Request,
): Promise<void> {
  const { engine, clock } = member
  const heldUntilMs = heldUntilMsOf(member, asked)
  const isOpen = async (found: StoredRun | undefined): Promise<boolean> => {
    if (found === undefined) return false
    if (mayBeHeld(member, found, message.name, heldUntilMs) && (await isBeingCancelled(engine, found, clock.wallMs())))
      throw cancellingRun(found.key)
    return !hasEnded(found.row.state)
  }
  const checkOpen = async (run: string): Promise<void> => {
    const { state } = (await existingRun(engine, run)).row
    if (hasEnded(state) && !(await wasSent(engine, run, message))) throw endedRun(state)
  }
  checkValueSize(message.bytes)
  const writeTo = async (run: string): Promise<readonly [string, StagedMessage]> => {
    const partition = runPartitionOf(run)
    if (!staged.isPending(partition) && !(await isOpen(await readRun(engine, run)))) {
      // A staged start is blocked, but will still create the run, so the message is accepted.
      if ((await staged.catchUp({ partitions: [partition] })).length > 0)
        return [partition, stagedMessageOf(run, message)]
      await checkOpen(run).catch(async (error: unknown) => {
        const isMissing = isCardumenError(error, 'run-unknown') || isCardumenError(error, 'run-ended')
        // A database trigger may have started the run in this same transaction, which the engine cannot see yet.
        if (!isMissing || (await engine.staging?.hasSqlStartIn(transaction)) !== true) throw error
      })
    }
    return [partition, stagedMessageOf(run, message)]
  }
  await staged.stage(transaction, () =>
    request(member, asked, (guard) => retryWhileCancelling(clock, guard, () => withStoredKey(key, writeTo))),
  )
}

type RunAppliers = { start: Applier<StagedStart> } & Record<StagedMessage['kind'], Applier<StagedMessage>>

export function runAppliers(parts: Parts): RunAppliers {
  const send: Applier<StagedMessage> = {
    countTogether(writes) {
      const { kind, run } = writes[0] as StagedMessage
      const other = writes.findIndex((write) => write.kind !== kind || (write as StagedMessage).run !== run)
      return other === -1 ? writes.length : other
    },
    apply([message, ...rest], writer) {
      writer.limitTo(1)
      const later: LaterMessages = {
        messages: () => rest,
        async commit(change, count) {
          writer.limitTo(1 + count)
          let succeeded = false
          try {
            succeeded = (await writer.transact(change)).succeeded
            return succeeded
          } finally {
            if (!succeeded) writer.limitTo(1)
          }
        },
      }
      return withStoredKey(message.run, (run) =>
        storeMessage(parts, run, message, new WriteGuard(writer), { heldUntilMs: -Infinity, later }),
      )
    },
  }
  return {
    start: {
      place: placerOf(parts),
      async apply([{ claim: staged, template: rest, bytes: input, message }], writer, position) {
        const claim = { ...staged, order: stagedOrderMin + position, beforeVacating: writer.checkUnapplied }
        const template = { ...rest, input }
        if (message !== undefined)
          return await startWithMessage(parts, claim, template, message, new WriteGuard(writer))
        for (;;) {
          const change = await parts.starts.changeFor(template, claim)
          if (change === noChange || (await writer.transact(change)).succeeded) return undefined
          parts.starts.declarations.distrust(change.conditions)
        }
      },
    },
    send,
    'send-after-sql': send,
  }
}

function placerOf({ member, starts }: Parts): (start: StagedStart) => Promise<Placement> {
  /** Starts that are applied together share one read of each queue's limits. */
  const asking = new Map<string, Promise<boolean>>()
  const isOrdered = async (queue: string): Promise<boolean> => {
    const [settings] = await member.engine.runs.queues([queue]).finally(() => asking.delete(queue))
    return settings?.limits.concurrency === 1
  }
  return async ({ claim: { key, startId }, template, bytes: input }) => {
    const { functionName, tags, job, given } = await withDefaultsIfAny(starts, { ...template, input })
    const facts: HeldStart = { key, startId, functionName, tags, queue: job?.queue, lacksDefaults: given !== undefined }
    if (job === undefined) return { shared: [], facts }
    const followsQueue = await asking.getOrInsertComputed(job.queue, isOrdered)
    return {
      shared: partitionsOfJob(job).filter((each) => followsQueue || each !== queuePartitionOf(job.queue)),
      facts,
    }
  }
}

/** Tells what `Starts.decide` would decide now, without its writes. @throws CardumenError `run-exists`. */
async function wouldCreate(parts: Parts, claim: Claim, template: RunTemplate, hasMessage: boolean): Promise<boolean> {
  const { member, starts } = parts
  const { engine, clock, crypto } = member
  const { key, replace = hasMessage ? (['ended'] as const) : [] } = claim
  const run = await readRun(engine, key)
  if (run === undefined || isFree(run, clock.wallMs(), replace)) return true
  if (replace.includes('pending') && (await recallRuns(member, [run])))
    return await wouldCreate(parts, claim, template, hasMessage)
  if (replace.includes('pending') && isPending(run.row)) return true
  const isCancelling = await isBeingCancelled(engine, run, clock.wallMs())
  if (isCancelling && isFreedByCancellation(run.row, clock.wallMs(), replace)) return true
  const { input } = run.row
  // If the digests show a repeated start, the stored arguments need not be loaded. A thin client may be unable to load
  // large ones.
  const isRepeat =
    !(input instanceof Uint8Array) &&
    (input.unmarkedDigest ?? input.digest) === crypto.sha256(unmarked(template.input)).toHex()
  await starts.checkSameCall(run.row, hasMessage || isRepeat ? { ...template, input } : template, claim, isCancelling)
  return false
}
