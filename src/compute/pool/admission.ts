/**
 * How a program gets its reservation. No process schedules: each request takes its own room, like a semaphore.
 *
 * A request that cannot start at once becomes a job `admit` in a durable queue. The queue keeps the order, and runs one
 * job of each group: the oldest request of one person for one kind of resource. Only those few jobs watch the
 * reservations. Each has a ticket, and `turns.ts` says which is next.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { assert } from '../../base/assert.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { type Signal, signalSource } from '../../base/signal.ts'
import { engineOutage } from '../../base/temporary-errors.ts'
import { toUtf8 } from '../../base/text.ts'
import { watchAfter } from '../../kernel/follow-prefix.ts'
import type { Member } from '../../kernel/member.ts'
import { settlesWithin, sleep } from '../../kernel/sleep.ts'
import type { Operation } from '../../platform/engine.ts'
import type { StepContext } from '../../work/replay/step.ts'
import type { System } from '../../system/system.ts'
import { Batches } from '../../core/store/batches.ts'
import { personOf, type PoolProgram, queuePath, supervisorName, type Where } from './interface.ts'
import {
  type Ledger,
  leaveLine,
  poolPrefix,
  putLine,
  putReservation,
  readLedger,
  readReservation,
  removeAbandoned,
  type Request,
  type Reservation,
  type Ticket,
} from './reservations.ts'
import type { Allocation } from './allocate-hosts.ts'
import { preferring, survey, type Survey } from './host-survey.ts'
import { takeTurn } from './turns.ts'

/** A waiting request asks the hosts again after this long, and looks for abandoned rows. */
const surveyAgainMs = 3_000
const closingCheckMs = 250
const outagePauseMs = 1_000
/** New requests that lose this many races with other members go to the queue. */
const racesMax = 8
const requestsPerCommitMax = 16
/** The pauses of a new request while the queue has only jobs that are about to get their room. */
const passingPausesMs = [25, 50, 100, 200, 400]
/** The time that a group's next job has for getting its ticket, before it loses its place. */
const expectedMs = 3_000
const digestCharacters = 24

interface Asked {
  readonly request: Request
  readonly found: Survey
}

/** The new requests of one member share their reads and their commit, and so do not race with each other. */
const newRequests = new WeakMap<Member, Batches<Asked, Reservation | undefined>>()

/** The same for every attempt of the step, and for its undo. */
export function requestIdOf(stepKey: string, run: Request['run']): string {
  return digestOf([stepKey, run.startedAtMs])
}

export function requestOf(
  program: PoolProgram,
  { on, failedOn = [] }: Where,
  stepKey: string,
  run: Request['run'],
): Request {
  const { key, startedAtMs } = run
  const { needs = {}, options } = program
  const user = personOf(program)
  // A request for a GPU, or for some of the hosts, must not hold up the same person's other programs.
  const kind = [Object.keys({ memory: 0, ...needs }).toSorted(), on, options.arch, ...failedOn.toSorted()]
  return { id: requestIdOf(stepKey, run), run: { key, startedAtMs }, user, group: digestOf([user, kind]) }
}

/** Reserves if there is room and the queue is empty. Otherwise the caller must queue `admit`. */
export function reserveAtOnce(system: System, request: Request, found: Survey): Promise<Reservation | undefined> {
  const { member } = system.internals
  let batches = newRequests.get(member)
  if (batches === undefined) {
    batches = new Batches(requestsPerCommitMax, async (_first, gather) => {
      const { ledger, isOpen } = await readEntrance(system)
      if (isOpen) return await reserveAll(member, gather(), ledger)
      return gather().map((asked) => ledger.reservations.find(({ id }) => id === asked.request.id))
    })
    newRequests.set(member, batches)
  }
  return batches.add(queuePath, { request, found })
}

/**
 * Finds out whether new requests may pass the queue. It gives jobs that wait for nothing a moment to leave. Otherwise
 * each item of a sweep would queue only because the one before it has.
 */
async function readEntrance(system: System): Promise<{ readonly ledger: Ledger; readonly isOpen: boolean }> {
  const { member } = system.internals
  const { queues } = system.internals.work
  const { engine, clock } = member
  const queue = await queues.idOf(queuePath)
  for (let looks = 0; ; looks++) {
    const [[settings], queued, ledger] = await Promise.all([
      engine.runs.queues([queue]),
      engine.runs.count({ queue, states: ['ready', 'running', 'waiting'] }, ['state'], 1),
      readLedger(engine),
    ])
    if (settings?.limits.perGroup !== 1)
      await engine.runs.changeQueue(queue, { kind: 'limit', limits: { perGroup: 1 } })
    if (settings?.pausedUntilMs !== undefined) return { ledger, isOpen: false }
    const isOpen = queued.length === 0
    const pauseMs = passingPausesMs[looks]
    if (isOpen || ledger.tickets.length > 0 || pauseMs === undefined) return { ledger, isOpen }
    await sleep(clock, pauseMs, undefined)
  }
}

/** Grants the requests in their order. `first` may have been read before some of them came, and lack a release. */
async function reserveAll(
  member: Member,
  batch: readonly Asked[],
  first: Ledger,
): Promise<(Reservation | undefined)[]> {
  for (let race = 0; race < racesMax; race++) {
    const ledger = race === 0 ? first : await readLedger(member.engine)
    const reservations = [...ledger.reservations]
    let { tickets } = ledger
    const answers = batch.map(({ request, found }) => {
      // The requests of a group start in order.
      const isBehind = tickets.some((each) => each.group === request.group && !ledger.tickets.includes(each))
      const known = reservations.find(({ id }) => id === request.id)
      if (known !== undefined || isBehind) return known
      const turn = takeTurn(ticketOf(request, found), { reservations, tickets, expected: [] })
      tickets = turn.tickets
      const reservation = turn.allocation && reservationOf(request, turn.allocation, found)
      if (reservation !== undefined) reservations.push(reservation)
      return reservation
    })
    if (race === 0 && answers.includes(undefined)) continue
    const granted = reservations.slice(ledger.reservations.length)
    const keys = granted.map(({ run }) => run.key)
    const writes = [...granted.map(putReservation), putLine({ tickets: ledger.tickets, expected: [] })]
    if (granted.length === 0 || (await commit(member, ledger, writes, keys))) return answers
  }
  // One run that this member has lost also ends here. The jobs of the others then find their room.
  return batch.map(() => undefined)
}

/** The step of the job `admit`. Resolves to undefined if the job should first go to another owner. Its ticket stays meanwhile. */
export async function awaitRoom(
  context: Pick<StepContext, 'system' | 'signal'>,
  program: PoolProgram,
  where: Where,
  request: Request,
  jobKey: string,
): Promise<Reservation | string | undefined> {
  const { system, signal } = context
  for (;;) {
    try {
      return await watchForRoom(context, program, where, request, jobKey)
    } catch (error) {
      // A step that fails gives up its job's slot in the queue, and the group's next request would pass this one.
      if (signal.aborted || !isCardumenError(error) || !engineOutage.includes(error.code)) throw error
      await sleep(system.internals.member.clock, outagePauseMs, signal)
    }
  }
}

async function watchForRoom(
  { system, signal }: Pick<StepContext, 'system' | 'signal'>,
  program: PoolProgram,
  where: Where,
  request: Request,
  jobKey: string,
): Promise<Reservation | string | undefined> {
  const { member } = system.internals
  const { engine, clock } = member
  while (!member.isClosing) {
    const supervisors = supervisorsOf(member)
    const found = await preferring(where, (each) => survey(system, program, each))
    if (typeof found === 'string') {
      await leaveLine(engine, request.id)
      return (await readReservation(engine, request.id)) ?? found
    }
    const staleAt = clock.now() + surveyAgainMs
    const isFresh = (): boolean =>
      !signal.aborted && !member.isClosing && clock.now() < staleAt && supervisorsOf(member) === supervisors
    while (isFresh()) {
      const ledger = await readLedger(engine)
      const { reservation, writes } = await decide(system, request, found, ledger)
      if ((await commit(member, ledger, writes, [jobKey])) && reservation !== undefined) return reservation
      if (writes.length === 0) await untilChanged(member, ledger, isFresh, signal)
    }
    if (signal.aborted) throw signal.reason
    await removeAbandoned(member, request)
  }
  return undefined
}

/** The writes grant the reservation, or bring the request's ticket up to date. */
async function decide(
  system: System,
  request: Request,
  found: Survey,
  ledger: Ledger,
): Promise<{ readonly reservation?: Reservation; readonly writes: readonly Operation[] }> {
  const granted = ledger.reservations.find(({ id }) => id === request.id)
  if (granted !== undefined) return { reservation: granted, writes: [] }
  const nowMs = system.internals.member.clock.wallMs()
  const expected = ledger.expected.filter(({ group, untilMs }) => group !== request.group && untilMs > nowMs)
  const ticket = ticketOf(request, found)
  const { allocation, tickets } = takeTurn(ticket, { ...ledger, expected })
  if (allocation === undefined) {
    const isStored = JSON.stringify(tickets) === JSON.stringify(ledger.tickets)
    return { writes: isStored ? [] : [putLine({ tickets, expected })] }
  }
  const hasRivals = [...tickets, ...expected].some(({ user }) => user !== request.user)
  if (hasRivals && (await hasNextJob(system, request))) expected.push({ ...ticket, untilMs: nowMs + expectedMs })
  const reservation = reservationOf(request, allocation, found)
  return { reservation, writes: [putReservation(reservation), putLine({ tickets, expected })] }
}

async function hasNextJob(system: System, { group }: Request): Promise<boolean> {
  const { member } = system.internals
  const { queues } = system.internals.work
  const queue = await queues.idOf(queuePath)
  return (await member.engine.runs.count({ queue, group, states: ['ready'] }, ['state'], 1)).length > 0
}

function ticketOf(request: Request, { demand, capacities }: Survey): Ticket {
  // The hosts answer in any order, which is no reason to write the ticket again.
  return { ...request, ...demand, reason: '', capacities: [...capacities].toSorted(([a], [b]) => (a < b ? -1 : 1)) }
}

function reservationOf({ id, run, user }: Request, allocation: Allocation, { daemons, offers }: Survey): Reservation {
  const shares = allocation.shares.map((share, rank) => {
    const daemon = daemons[rank]?.find(({ host }) => host === share.host)
    const offer = offers.get(share.host)
    assert(daemon !== undefined && offer !== undefined, 'a rank is placed on a host that has answered')
    const { networkAddress, capacity } = offer
    return { ...share, ...daemon, attempt: `${id}.${rank}`, networkAddress, hostCores: capacity['cores'] ?? 0 }
  })
  return { ...allocation, id, run, user, shares }
}

/** A former owner of the run writes nothing, so no row appears after its undo. */
async function commit(
  { engine, address }: Member,
  { unchanged }: Ledger,
  then: readonly Operation[],
  runKeys: readonly string[],
): Promise<boolean> {
  if (then.length === 0) return true
  const runs = [...new Set(runKeys)].map((key) => ({ key, ifOwner: address }))
  return (await engine.transact({ conditions: [unchanged], then, runs })).succeeded
}

async function untilChanged(member: Member, ledger: Ledger, mayWait: () => boolean, signal: Signal): Promise<void> {
  const watch = signalSource()
  const changed = watchAfter(member.engine, poolPrefix, ledger.revision, watch.signal, () => watch.abort())
  let hasChanged = false
  while (!hasChanged && mayWait()) hasChanged = await settlesWithin(member.clock, closingCheckMs, changed, signal)
  watch.abort()
  await changed
}

function supervisorsOf(member: Member): string {
  return String(member.servers(supervisorName).map(({ address }) => address))
}

function digestOf(value: unknown): string {
  return sha256(toUtf8(JSON.stringify(value)))
    .toHex()
    .slice(0, digestCharacters)
}
