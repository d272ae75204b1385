/**
 * The server of the `member` service. It runs in every member and reports on its own process.
 */
import { reportAs } from '../../../base/background-errors.ts'
import type { RunMeter } from '../run-meter.ts'
import { encode } from '../../../base/codec/codec.ts'
import { isDaemon } from '../../../kernel/member-role.ts'
import type { MemberEntry } from '../../../kernel/membership.ts'
import type { Operation } from '../../../platform/engine.ts'
import type { TraceEvent } from '../../../platform/trace.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { engineOutage } from '../../../base/temporary-errors.ts'
import { cardumenVersion as version } from '../../../base/version.ts'
import { Wakeup } from '../../../base/wakeup.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import type { CloseOptions } from '../../../kernel/closing-time.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Served } from '../../../kernel/serving.ts'
import type { CallContext, Handlers } from '../../../kernel/service.ts'
import type { ObjectHooks } from '../../../kernel/standard/standard-objects.ts'
import type { contentOperations } from '../content-operations.ts'
import { presencePrefix, type PresenceRow, putMark } from '../history-rows.ts'
import type { waitOperations } from '../wait-operations.ts'
import { CallRecorder } from './call-recorder.ts'
import { type Measurements, MemberService, memberServiceName, type ProcessStatus } from './interface.ts'

/** A reader of the trace that falls behind loses the oldest events; the gap shows in `sequence`. */
export const traceBacklogMax = 10_000
const stopDelayMs = 20

export interface ServeMemberOptions {
  readonly contents: Handlers<typeof contentOperations>
  readonly waits: Handlers<typeof waitOperations>
  readonly presence: Presence
  readonly release: string | undefined
  readonly runMeter: RunMeter
  measure(): Measurements
  ensureServed(capability: Capability): Promise<unknown>
  /** The part of the status that comes from the operating system. */
  processStatus(): Omit<ProcessStatus, keyof ReturnType<Member['status']> | 'version'>
  readonly killProcess: ((pid: number) => void) | undefined
  /** Called shortly after the answer to `stop` was sent. */
  onStop(options: CloseOptions): void
}

export async function serveMember(member: Member, options: ServeMemberOptions): Promise<Served> {
  let recorder: CallRecorder | undefined
  const traceCalls = new Set<CallContext>()
  const served = await member.serve(
    MemberService,
    {
      ...options.contents,
      ...options.waits,
      status: () => {
        const { release, runMeter } = options
        const status = {
          ...member.status(),
          ...options.processStatus(),
          version,
          ...(release && { release }),
          ...(member.engine.time && { clock: member.engine.time.offset }),
          ...(runMeter.failingKeys.size > 0 && { failingKeys: [...runMeter.failingKeys] }),
        }
        return runMeter.runningSteps(member.clock)?.then((runningSteps) => ({ ...status, runningSteps })) ?? status
      },
      measure: ({ isRecorded }) => {
        if (isRecorded && !member.reach.isCaller) options.presence.announce()
        return options.measure()
      },
      trace: (_input, context) => followTrace(member, context, traceCalls),
      calls: ({ after, perSecond }) =>
        (recorder ??= new CallRecorder(member.probed, member.clock)).read(after, perSecond),
      dialBack: (_input, { caller }) => member.reach.canDial(caller),
      ensureServed: async (capability) => {
        await options.ensureServed(capability)
      },
      kill: (address) => killNeighbour(member, address, options),
      stop: (input) => {
        const timeoutMs = input?.timeoutMs
        member.clock.after(stopDelayMs, () => options.onStop(timeoutMs === undefined ? {} : { timeoutMs }))
        return {}
      },
    },
    { name: memberServiceName(member.id), objects: hooksOf(member, options), closesLast: true, isAuxiliary: true },
  )
  member.meter.excludedPort = Capability.portOf(served.capability)
  return served
}

function killNeighbour(member: Member, wanted: string, { killProcess }: ServeMemberOptions): void {
  const own = member.members().find(({ address }) => address === member.address)
  const victim = member.members().find(({ address }) => address === wanted)
  if (
    victim === undefined ||
    victim.host !== own?.host ||
    victim.isInOtherContainer === true ||
    killProcess === undefined
  )
    throw new CardumenError('process-unknown', `${wanted} is not a process on the host of ${member.id}.`)
  killProcess(victim.pid)
}

function hooksOf(member: Member, options: ServeMemberOptions): ObjectHooks {
  return {
    info: () => `member ${member.address}, process ${options.processStatus().pid}`,
    status: () => {
      const { callsInFlight, messagesRefused, engineTroubles } = member.status()
      const { pid, upMs, residentBytes, cpuMs, nodeVersion } = options.processStatus()
      const backgroundErrors = member.background.count
      return {
        callsInFlight,
        messagesRefused,
        engineTroubles,
        backgroundErrors,
        pid,
        upMs,
        residentBytes,
        cpuMs,
        nodeVersion,
      }
    },
  }
}

/** Leaves out steps that carry this trace or another: tracing them would cause more of them, without end. */
async function* followTrace(
  member: Member,
  context: CallContext,
  traceCalls: Set<CallContext>,
): AsyncGenerator<TraceEvent> {
  const backlog: TraceEvent[] = []
  const wakeup = new Wakeup()
  traceCalls.add(context)
  const stopFollowing = member.traces.add((event) => {
    for (const { caller } of traceCalls) if (concerns(event, caller)) return
    if (backlog.length >= traceBacklogMax) backlog.shift()
    backlog.push(event)
    wakeup.wake()
  })
  context.signal.addEventListener('abort', () => wakeup.wake())
  try {
    while (!context.signal.aborted) {
      const event = backlog.shift()
      if (event !== undefined) yield event
      else await wakeup.next()
    }
  } finally {
    stopFollowing()
    traceCalls.delete(context)
  }
}

function concerns(event: TraceEvent, follower: string): boolean {
  if (event.input.kind === 'message') return event.input.from === follower
  return event.effects.some((effect) => effect.kind === 'send' && effect.to === follower)
}

/** A member's presence row, by which its death is told from an orderly leave (`../history-rows.ts`). */
export class Presence {
  readonly #member: Member
  readonly #key: string
  /** Set once the row may exist. */
  #entry: MemberEntry | undefined
  #needsWrite = true
  #isClosed = false

  constructor(member: Member) {
    this.#member = member
    this.#key = presencePrefix + member.address
  }

  /** Writes the row in the background, unless it is written already. After a failure, the next call tries again. */
  announce(): void {
    if (!this.#needsWrite || this.#isClosed) return
    const { address, clock, engine } = this.#member
    this.#entry ??= this.#member.members().find((entry) => entry.address === address)
    if (this.#entry === undefined) return
    this.#needsWrite = false
    const { host, user } = this.#entry
    const row: PresenceRow = { host, sinceMs: clock.wallMs(), ...(isDaemon(this.#entry) && { isDaemon: true, user }) }
    engine.put(this.#key, encode(row)).catch(() => (this.#needsWrite = true))
  }

  /** Call this just before the member leaves. It need not wait: the engine executes writes in order. */
  async close(): Promise<void> {
    this.#isClosed = true
    const { address, clock, engine, endError } = this.#member
    if (this.#entry === undefined || endError !== undefined) return
    const { id, host } = this.#entry
    const then: Operation[] = [{ kind: 'delete', key: this.#key }]
    const remove = (): Promise<unknown> => engine.delete(this.#key)
    if (isDaemon(this.#entry)) then.push(putMark({ kind: 'left', atMs: clock.wallMs(), member: id, host }, address))
    // A full disk refuses the mark, but still allows the deletion.
    engine
      .transact({ conditions: [{ kind: 'present', key: this.#key }], then })
      .catch(remove)
      .catch(reportAs(engine, 'record that it has left', engineOutage))
  }
}
