/** The situations that are explored. Each has as few processes as its race needs. */
import { check, explore, perform, type Process, type Verdict } from './interleavings.ts'
import { type Actor, type Script, seenAtFirst, type World } from './model-world.ts'
import { awaitRun, followEndings, read, work } from './modelled-clients.ts'
import { type Claim, type Put, type Request, writeRuns } from './modelled-request.ts'
import { newServer, recovered, type Run, type Tables } from './modelled-server.ts'
import type { Safeguard } from './safeguards.ts'

type Role = (actor: Actor) => Script<unknown>
/** By name. The letter that begins a name is its client, so "A worker" and "A starter" share an engine object. */
type Roles = Readonly<Record<string, Role>>

export interface Scenario {
  /** Each has version 1. */
  readonly runs?: Readonly<Record<number, Run['state']>>
  readonly tables?: Tables
  readonly roles: Roles
  /**
   * A failover keeps any prefix of the WAL, and a crash at least what was flushed. Both may come at any time. A restart
   * comes between requests, and keeps all.
   */
  readonly recovery?: 'failover' | 'crash' | 'restart'
  readonly afterwards?: Roles
  /** It takes a second or more. */
  readonly isLarge?: true
}

const start = (key: number): Put => ({ kind: 'put', key, ifVersion: 0, state: 'ready' })
const end = (key: number, isFollowed = false): Put => ({ kind: 'put', key, ifVersion: 1, state: 'done', isFollowed })
const claim: Claim = { kind: 'claim' }
const sends =
  (round: Put | Claim, request?: Partial<Request>): Role =>
  (actor) =>
    writeRuns(actor, { rounds: [round], ...request })
const sendsInTurn = (...rounds: (Put | Claim)[]): Role =>
  function* (actor) {
    for (const round of rounds) yield* writeRuns(actor, { rounds: [round] })
  }
const fence: Role = (actor) => writeRuns(actor, { rounds: [], isFence: true })
const listener: Role = (actor) => work(actor, { isListener: true })
const poller: Role = (actor) => work(actor, {})
const reviewer: Role = (actor) => work(actor, { isListener: true, needsOrder: 'review' })
const reads: Role = (actor) => read(actor, 1)
const awaitsEnd: Role = (actor) => awaitRun(actor, 'end', 1)
const parked: Tables = { lanes: { 0: { floor: 0, isParked: true } } }
const twoRunning = { 1: 'running', 2: 'running' } as const

function* listensTwice(actor: Actor): Script {
  yield* listener(actor)
  yield* listener(actor)
}

function* claimAndRelease(actor: Actor): Script {
  const claimed = (yield* writeRuns(actor, { rounds: [claim] }))?.claimed
  if (claimed !== undefined)
    yield* writeRuns(actor, { rounds: [{ ...start(claimed.key), ifVersion: claimed.version }] })
}

/** Its first attempt uses up a transaction id, and a second commit reuses the next. */
function* writeAfterFailing(actor: Actor): Script {
  yield* writeRuns(actor, { rounds: [end(3)], fails: 'before its commit' })
  yield* writeRuns(actor, { rounds: [end(3)] })
}

export const scenarios = {
  'two claims of one run, which is released': { runs: { 1: 'ready' }, roles: { A: claimAndRelease, B: sends(claim) } },
  'a cancellation beside a claim': { runs: { 1: 'ready' }, roles: { A: sends(end(1)), B: sends(claim) } },
  'a start beside a review that parks the lane': { roles: { A: sends(start(1)), B: reviewer } },
  'a start beside a review that raises the floor': { runs: { 2: 'ready' }, roles: { A: sends(start(1)), B: reviewer } },
  'two starts in a parked lane': { tables: parked, roles: { A: sends(start(1)), B: sends(start(2)) } },
  'two starts beside a review': {
    roles: { A: sendsInTurn(start(1), start(2)), B: reviewer, C: sends(claim) },
    isLarge: true,
  },
  'a start below the floor, after one above it': {
    tables: { lanes: { 0: { floor: 2, isParked: false } } },
    roles: { A: sendsInTurn(start(2), start(1)) },
  },
  'a listener that claims twice, and a start': {
    runs: { 1: 'ready' },
    tables: { offers: { 1: true } },
    roles: { A: sends(start(2)), B: listensTwice },
  },
  'a listener that claims twice, a start and a review': {
    runs: { 1: 'ready' },
    roles: { A: sends(start(2)), B: listensTwice, C: sends({ kind: 'claim', needsOrder: 'review' }) },
    isLarge: true,
  },
  'a start and a listener': { roles: { A: sends(start(1)), B: listener } },
  'an ordered start and a listener': { tables: parked, roles: { A: sends(start(1)), B: listener } },
  'a start and a worker that polls': { roles: { A: sends(start(1)), B: poller } },
  'a worker that polls starts a run itself': {
    tables: { waits: { 0: 'work' } },
    roles: { A: (actor) => work(actor, { isRegistered: true, alsoWrites: [start(1)] }) },
  },
  'two starts and two listeners': {
    roles: { A: (actor) => writeRuns(actor, { rounds: [start(1), start(2)] }), B: listener, C: listener },
    tables: { offers: { 1: true, 2: true } },
  },
  'a claim that fails, and a worker that polls': {
    runs: { 1: 'ready' },
    tables: { waits: { 1: 'work' } },
    roles: { A: sends(claim, { fails: 'before its commit' }), B: (actor) => work(actor, { isRegistered: true }) },
  },
  'a start whose connection breaks after the commit': {
    roles: { A: sends(start(1), { fails: 'after its commit' }), B: listener },
  },
  'an end and its waiter': { runs: { 1: 'running' }, roles: { A: sends(end(1)), B: awaitsEnd } },
  'an awaited end beside another recorded commit': {
    runs: twoRunning,
    roles: { A: sends(end(1)), B: awaitsEnd, C: sends(end(2), { isContended: true }) },
  },
  'a claim and a waiter for a change': {
    runs: { 1: 'ready' },
    roles: { A: sends(claim), B: (actor) => awaitRun(actor, 'change', 1) },
  },
  'a lost answer': {
    runs: { 1: 'running' },
    roles: { 'A request': sends(end(1), { fails: 'before its answer' }), 'A fence': fence },
  },
  'a lost answer after a survey': {
    runs: twoRunning,
    roles: {
      *'A request'(actor) {
        yield* writeRuns(actor, { rounds: [end(1)] })
        yield* writeRuns(actor, { rounds: [end(2)], fails: 'before its answer' })
      },
      'A fence': fence,
    },
  },
  'a lost answer, and a waiter in the same process': {
    runs: { 1: 'running' },
    roles: { 'A request': sends(end(1), { fails: 'before its answer' }), 'A fence': fence, 'A waiter': awaitsEnd },
  },
  'a crash after an asynchronous commit': {
    runs: { 1: 'running' },
    roles: { A: sends(end(1), { isContended: true }), B: reads },
    recovery: 'crash',
  },
  'a crash after a refused write': {
    runs: { 1: 'ready' },
    roles: {
      A: sends(claim, { isContended: true }),
      B: (actor) => writeRuns(actor, { rounds: [{ kind: 'claim', needsOrder: 'limits' }, end(1)] }),
    },
    recovery: 'crash',
  },
  'a crash beside two writers': {
    runs: twoRunning,
    roles: { A: sends(end(1)), B: sends(end(2)) },
    recovery: 'crash',
    afterwards: { A: reads },
  },
  'a restart after two writers': {
    runs: twoRunning,
    roles: { A: sends(end(1)), B: sends(end(2)) },
    recovery: 'restart',
    afterwards: { A: reads },
  },
  'a failover after one writer': {
    runs: { 1: 'running' },
    roles: { A: sends(end(1)) },
    recovery: 'failover',
    afterwards: { A: reads, C: sends(end(1)) },
  },
  'a failover after a claim, and a further write of its worker': {
    runs: { 1: 'ready' },
    roles: { A: sends(claim) },
    recovery: 'failover',
    afterwards: { A: sends(start(2)), C: sends(claim) },
  },
  'a failover between two claims of one run': {
    runs: { 1: 'ready' },
    roles: { A: claimAndRelease },
    recovery: 'failover',
    afterwards: { C: sends(claim) },
  },
  'a failover after two writers': {
    runs: twoRunning,
    roles: { A: sends(end(1)), B: sends(end(2)) },
    recovery: 'failover',
    afterwards: { A: reads, C: sends(start(3)) },
    isLarge: true,
  },
  'a failover whose first write fails': {
    runs: { 1: 'running', 2: 'running', 3: 'running' },
    roles: {
      *A(actor) {
        for (const key of [1, 2]) yield* writeRuns(actor, { rounds: [end(key)] })
      },
    },
    recovery: 'failover',
    afterwards: { A: reads, C: writeAfterFailing },
  },
  'a failover after a read of a recorded commit': {
    runs: { 1: 'running' },
    roles: { A: sends(end(1), { isContended: true }), B: reads },
    recovery: 'failover',
    afterwards: { B: reads, C: sends(start(2)) },
  },
  'a failover after a read of a plain commit': {
    runs: { 1: 'running' },
    roles: { A: sends(end(1)), B: reads },
    recovery: 'failover',
    afterwards: { B: reads, C: sends(start(2)) },
  },
  'two endings and their reader': {
    runs: twoRunning,
    roles: { A: sends(end(1, true)), B: sends(end(2, true)), C: followEndings },
  },
  'an ending and its reader, beside another recorded commit': {
    runs: twoRunning,
    roles: { A: sends(end(1, true)), B: sends(end(2), { isContended: true }), C: followEndings },
  },
  'two starters, a listener and a review': {
    roles: { A: sends(start(1)), B: sends(start(2)), C: listener, D: reviewer },
    isLarge: true,
  },
  'a start, a listener and a worker that polls': {
    runs: { 2: 'ready' },
    roles: { A: sends(start(1)), B: listener, C: poller },
    isLarge: true,
  },
  'a cancellation, a claim, a waiter and a fence': {
    runs: { 1: 'ready' },
    roles: {
      'A request': sends(end(1), { fails: 'before its answer' }),
      'A fence': fence,
      B: claimAndRelease,
      C: (actor) => awaitRun(actor, 'change', 1),
    },
    isLarge: true,
  },
  'a failover after a plain and an asynchronous commit, with writers afterwards': {
    runs: twoRunning,
    roles: { A: sends(end(1)), B: sends(end(2), { isContended: true }) },
    recovery: 'failover',
    afterwards: { A: sends(start(3)), B: sends(start(4)) },
    isLarge: true,
  },
} as const satisfies Record<string, Scenario>

export type ScenarioName = keyof typeof scenarios

function recover(kind: NonNullable<Scenario['recovery']>): Script {
  const lengthOf = ({ server }: World): number => server.wal?.records.length ?? 0
  const keptMin = (world: World): number =>
    ({ failover: 0, crash: world.server.wal?.flushed ?? 0, restart: lengthOf(world) })[kind]
  return perform({
    label: `has a ${kind}, and loses so many records`,
    isEnabled: (world: World) => kind !== 'restart' || Object.keys(world.server.transactions).length === 0,
    choices: (world) => lengthOf(world) - keptMin(world) + 1,
    run: (world, lost) => {
      world.server = recovered(world.server, lengthOf(world) - lost)
      for (const client of Object.values(world.clients)) {
        client.hasLostCommit = client.shownXids?.some((xid) => !(xid in world.server.committedXids)) === true
        client.shownXids = undefined
        check(kind === 'failover' || !client.hasLostCommit, 'a client has seen a commit before it was durable')
      }
    },
  })
}

function* resume(actor: Actor, role: Role): Script {
  actor.seen = yield* perform({
    label: 'reconnects',
    run: (world: World) => world.clients[actor.client]?.seen ?? seenAtFirst,
  })
  yield* role(actor)
}

/** Explores a scenario with all safeguards, or with all but one. */
export function exploreScenario(name: ScenarioName, removed?: Safeguard): Verdict {
  const { runs = {}, tables, roles, recovery, afterwards = {} }: Scenario = scenarios[name]
  const mayRecover = recovery !== undefined
  const has = (safeguard: Safeguard): boolean => safeguard !== removed
  const processesOf = (some: Roles, isAfterwards: boolean): Process<World>[] =>
    Object.entries(some).map(([roleName, role], session) => ({
      name: roleName,
      isAlive: ({ server }) => server.hasRecovered === isAfterwards,
      start: () => {
        const client = roleName.charCodeAt(0) - 'A'.charCodeAt(0)
        const actor = { session, client, has, mayRecover, seen: seenAtFirst }
        return isAfterwards ? resume(actor, role) : role(actor)
      },
    }))
  const processes = [...processesOf(roles, false), ...processesOf(afterwards, true)]
  if (mayRecover) processes.push({ name: 'the server', isAlive: () => true, start: () => recover(recovery) })
  const rows = Object.entries(runs).map(([key, state]) => [key, { state, version: 1, replaces: 0, xid: 0 }])
  const log = { 1: { version: 1, calmSince: 1, isAsync: false, marks: [] } }
  const server = newServer({ runs: Object.fromEntries(rows), log, ...tables }, mayRecover)
  return explore<World>({ server, clients: {}, greatestVersions: {} }, processes)
}
