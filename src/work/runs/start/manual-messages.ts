/**
 * Sends a message that a person has typed into a tool, such as the command line, and reports whether the run refused
 * it.
 *
 * Only the run has the message's schema, so the tool cannot check the value. It sends the value anyway, and waits a
 * moment to see whether the run drops it as invalid. The run's row counts refusals without saying which message was
 * refused. So a refusal is reported only if no other message was sent meanwhile.
 */
import { recoverWith } from '../../../base/cardumen-error.ts'
import type { Signal } from '../../../base/signal.ts'
import { sleep } from '../../../kernel/sleep.ts'
import type { Engine } from '../../../platform/engine.ts'
import { request } from '../../../core/store/engine-request.ts'
import type { Participant } from '../../../core/store/participant.ts'
import type { RunHandle } from '../../run-types.ts'
import type { KnownWorkers } from '../code/live-workers.ts'
import { Pauses } from '../read/pauses.ts'
import { awaitedMessagesOf } from '../read/run-waits.ts'
import { readRun, runIdOf, type StoredRun, unlessUnreadable } from '../state/rows.ts'
import { awaitsMessage } from '../state/run-transactions.ts'
import { sentCountOf } from '../wait/inbox-messages.ts'

const verdictMsMax = 5_000
const readPauseMs = 50

export interface ManualMessage {
  /** The name of a message, or of a step that waits for a token. Spaces around it count only if the run awaits them. */
  readonly name: string
  readonly value: unknown
  readonly key?: string | undefined
  /**
   * Whether to wait for the run to check the value. Applies only if the run awaits this message and has a live worker.
   */
  readonly awaitsVerdict: boolean
}

export interface SentMessage {
  readonly name: string
  /** Why the run has dropped the message. */
  readonly refusal?: string
  /** The names that the run awaits, if this message has none of them. */
  readonly awaitedInstead?: readonly string[]
}

interface Parts {
  readonly member: Participant
  readonly workers: KnownWorkers
}

/** The run before the message is sent, and a lower bound on the number of messages that it had been sent by then. */
interface Before {
  readonly run: StoredRun
  readonly sentCount: number
}

/** @throws CardumenError as `RunHandle.send`. */
export async function sendManually(parts: Parts, handle: RunHandle, given: ManualMessage): Promise<SentMessage> {
  const { member } = parts
  const subject = `send to run ${JSON.stringify(handle.key)}`
  const before = await request(member, { subject }, () => readBefore(member.engine, handle.key).catch(unlessUnreadable))
  const state = before?.run.row.state
  const storedNames = (state?.kind === 'waiting' && state.messages) || []
  const shownNames = state === undefined ? [] : awaitedMessagesOf({ state }).map((each) => each.name)
  const name = shownNames.includes(given.name) ? given.name : given.name.trim()
  const stored = storedNames.includes(name) ? name : (storedNames[shownNames.indexOf(name)] ?? name)
  await handle.send(stored, given.value, { key: given.key })
  if (before === undefined || !awaitsMessage(before.run.row.state, stored))
    return shownNames.length === 0 ? { name } : { name, awaitedInstead: shownNames }
  if (!given.awaitsVerdict) return { name }
  const refusal = await request(member, { subject, timeoutMs: verdictMsMax }, ({ signal }) =>
    refusalAfter(parts, before, signal).catch(unlessUnreadable),
  ).catch(recoverWith(undefined, 'timed-out'))
  return refusal === undefined ? { name } : { name, refusal }
}

async function readBefore(engine: Engine, key: string): Promise<Before | undefined> {
  const sentCount = await sentCountOf(engine, key)
  const run = await readRun(engine, key)
  return run && { run, sentCount }
}

async function refusalAfter({ member, workers }: Parts, before: Before, signal: Signal): Promise<string | undefined> {
  const { engine, clock } = member
  const { key, row } = before.run
  await workers.start()
  if (workers.candidatesOf(row.module, row.job?.queue).length === 0) return undefined
  for (;;) {
    const run = await readRun(engine, key)
    if (run === undefined || runIdOf(run.row) !== runIdOf(row)) return undefined
    const { refused, received } = run.row
    if (refused?.received === row.received + 1)
      return (await sentCountOf(engine, key)) === before.sentCount + 1 ? refused.reason : undefined
    if (received !== row.received || !(await isUnderWay(engine, run))) return undefined
    await sleep(clock, readPauseMs, signal)
  }
}

async function isUnderWay(engine: Engine, { row }: StoredRun): Promise<boolean> {
  if (row.state.kind !== 'ready') return row.state.kind === 'running'
  return (await new Pauses(engine).fieldOf(row)).pause === undefined
}
