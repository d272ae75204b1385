/**
 * `cardumen trace`: prints every step of the members' protocol machines, as lines of JSON in chronological order.
 *
 * Each member streams its own steps; `EventMerge` puts them in order. Nothing is recorded in advance: a trace begins
 * when the command starts.
 */
import { once } from 'node:events'
import { membersOf } from '../../admin/shown-members.ts'
import { messageOf } from '../../base/thrown.ts'
import { isCommand } from '../../kernel/member-role.ts'
import type { MemberEntry } from '../../kernel/membership.ts'
import type { TraceEvent } from '../../platform/trace.ts'
import type { System } from '../../system/system.ts'
import { defineCommand, option, type OptionsOf, timeOption } from '../shell/command.ts'
import { Interruption } from '../shell/interruption.ts'
import { joinRunning, unknownMember } from '../shell/joined.ts'
import { note, print } from '../shell/terminal.ts'
import { counted, duration } from '../../admin/units.ts'

type Options = OptionsOf<typeof inputs>

/** The machines that members run: `rpc` for calls, `locate` for finding ports. */
const machines = ['rpc', 'locate']
const releaseIntervalMs = 100
/** How long an event is held back, in case an earlier one is still on its way. */
const holdMs = 250
const inputs = [
  option('-f, --follow', 'continue until Ctrl-C'),
  timeOption('--for <time>', 'without --follow: how long to trace', 2_000),
  option('--member <member>', 'trace only this member'),
  option('--machine <name>', 'trace only this machine').choices(machines),
]

export const traceCommand = defineCommand({
  name: 'trace',
  summary: 'follow every step of the members’ protocol machines',
  description:
    'Prints one line of JSON for each step of each machine of each member, in chronological order: its input and its effects.\nMessage bodies are shown only by size.',
  inputs,
  examples: [
    ['cardumen trace --for 5s > trace.jsonl', 'save five seconds'],
    ['cardumen trace --follow --member m1', 'one member, until Ctrl-C'],
    [`cardumen trace -f | jq -c '[.member, .input.type]'`, 'only the inputs'],
  ],
  async run(options) {
    using interruption = new Interruption()
    await using system = await joinRunning(options)
    const merge = new EventMerge()
    const signal =
      options.follow === true
        ? interruption.signal
        : AbortSignal.any([interruption.signal, AbortSignal.timeout(options.for)])
    const followed = await followMembers(system, merge, options, signal)
    const timer = setInterval(() => merge.releaseUntil(Date.now() - holdMs), releaseIntervalMs)
    if (!signal.aborted) await once(signal, 'abort')
    clearInterval(timer)
    merge.releaseUntil(Number.POSITIVE_INFINITY)
    if (options.follow !== true)
      note(`${counted(merge.count, 'step')} of ${counted(followed(), 'member')} in ${duration(options.for)}.`)
    return interruption.exitCode
  },
})

/** Follows the current members, and those that join later. Returns a function that counts them. */
async function followMembers(
  system: System,
  merge: EventMerge,
  options: Options,
  signal: AbortSignal,
): Promise<() => number> {
  const { MemberService, memberServiceName } = await import('../../core/members/status/interface.ts')
  let count = 0
  const follow = async (entry: MemberEntry): Promise<void> => {
    if (isCommand(entry) || (options.member ?? entry.id) !== entry.id) return
    count++
    const steps = system
      .open(MemberService, memberServiceName(entry.id))
      .trace(undefined, { signal, timeoutMs: Number.POSITIVE_INFINITY })
    try {
      for await (const event of steps) if ((options.machine ?? event.machine) === event.machine) merge.add(event)
    } catch (error) {
      if (!signal.aborted) note(`${entry.id}: ${messageOf(error)}`)
    }
  }
  for (const entry of membersOf(system)) void follow(entry)
  if (count === 0) throw unknownMember(options.member)
  system.onMemberJoined((entry) => void follow(entry))
  return () => count
}

/** Above this, the oldest half is printed early. */
const heldEventsMax = 65_536

/**
 * Merges the traces of several members into one, in chronological order.
 *
 * Events arrive with the delay of each member's link. So each event is held for a moment, and printed when no earlier one
 * is expected any more. Within one millisecond, Lamport time decides, so that a message is never received before it is
 * sent.
 */
class EventMerge {
  #held: TraceEvent[] = []
  /** Number of events printed so far. */
  count = 0

  add(event: TraceEvent): void {
    if (this.#held.push(event) <= heldEventsMax) return
    this.#sort()
    this.#release(heldEventsMax / 2)
  }

  /** Prints all events up to this time; Infinity means all. */
  releaseUntil(atMs: number): void {
    this.#sort()
    const later = this.#held.findIndex((event) => event.atMs > atMs)
    this.#release(later === -1 ? this.#held.length : later)
  }

  #sort(): void {
    this.#held.sort(
      (left, right) => left.atMs - right.atMs || left.lamport - right.lamport || left.sequence - right.sequence,
    )
  }

  #release(count: number): void {
    for (const event of this.#held.splice(0, count)) print(JSON.stringify(event))
    this.count += count
  }
}
