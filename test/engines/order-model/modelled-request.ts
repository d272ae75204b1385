/**
 * The procedure `write_runs`, step by step. The names are those of the fragments of SQL in `src/engines/postgres/runs/`.
 * A claim takes one run at most, and a round is one write or one claim.
 */
import { check, perform } from './interleavings.ts'
import {
  aboveAllVersions,
  type Actor,
  checkVerdict,
  clientOf,
  commitChecked,
  dueRuns,
  isRefused,
  type Known,
  laneOf,
  latestRecord,
  type Script,
  show,
  statement,
  wake,
  type World,
} from './model-world.ts'
import { type Lane, type Locks, type Run, Session } from './modelled-server.ts'

export interface Put {
  readonly kind: 'put'
  readonly key: number
  readonly ifVersion: number
  readonly state: Run['state']
  /** The run's queue has a reader of its endings. */
  readonly isFollowed?: boolean
}

export interface Claim {
  readonly kind: 'claim'
  readonly isListener?: boolean
  /** Why it must be ordered. A review also raises the floor, or parks the lane. */
  readonly needsOrder?: 'limits' | 'review'
}

export interface Request {
  readonly rounds: readonly (Put | Claim)[]
  /** It has met another request, and so commits asynchronously. */
  readonly isContended?: boolean
  readonly isFence?: boolean
  /** The connection breaks at this point. */
  readonly fails?: 'before its commit' | 'after its commit' | 'before its answer'
}

export interface Answer {
  claimed?: { readonly key: number; readonly version: number } | undefined
  claimedVersion: number
  /** The claim has counted a due run, and got none. */
  hasSkipped: boolean
}

/** The variables of `apply_runs`. */
class Call {
  readonly answer: Answer = { claimedVersion: 0, hasSkipped: false }
  readonly marks: string[] = []
  /** The transactions whose commits have refused a write. */
  readonly refusers: number[] = []
  isOrdered = false
  isSharing = false
  needsSurvey = true
  /** What the client will know if the request stays unordered. */
  known: Known | undefined
  hasRestarted = false
  hasWritten = false
  hasEntered = false
  hasIdled = false
  lastVersion = 0
  ticket: number | undefined
}

interface Standing {
  readonly lastVersion: number
  readonly isCalm: boolean
}

type Outcome = 'done' | 'needs order' | 'restart' | 'refused'
type Mode = 'unordered' | 'ordered' | 'alone'

export const workMark = 'work'
const skippedVersions = 1_000
const sharedLines: Locks = { lines: 'shared' }
const exclusiveLines: Locks = { lines: 'exclusive' }
export const rowLock = (key: number): Locks => ({ [`row ${key}`]: 'exclusive' })

/** Returns nothing if the request fails or is refused. */
export function* writeRuns(actor: Actor, request: Request): Script<Answer | undefined> {
  const [first] = request.rounds
  let modes: Mode[] = ['unordered', 'ordered', 'alone']
  if (first?.kind === 'claim' && first.needsOrder !== undefined) modes = ['ordered', 'alone']
  if (request.isFence) modes = ['alone']
  for (const mode of modes) {
    const call = new Call()
    const outcome = yield* applyRuns(actor, request, call, mode)
    if (outcome === 'done' && (yield* commit(actor, request, call))) return call.answer
    if (outcome === 'done') return undefined
    yield* statement(actor, 'rolls back', {}, (session) => session.rollBack())
    if (outcome === 'refused') return undefined
  }
  throw new Error('A request that is alone never begins again.')
}

function* applyRuns(actor: Actor, request: Request, call: Call, mode: Mode): Script<Outcome> {
  const locks: Record<string, Locks[string]> = { runs: 'shared' }
  for (const round of request.rounds) if (round.kind === 'put') locks[`run ${round.key}`] = 'exclusive'
  if (mode === 'alone' && (!request.isFence || actor.has('fence waits'))) locks['runs'] = 'exclusive'
  yield* statement(actor, `begins ${mode}`, locks, () => {})
  if (mode !== 'unordered') {
    call.isOrdered = true
    const outcome = yield* checkStanding(actor, request, call, mode)
    if (outcome !== 'done') return outcome
  } else yield* readStamp(actor, request, call)
  if (!actor.has('ticket after the write')) call.ticket = yield* takeTicket(actor)
  for (const round of request.rounds) {
    if (!call.isOrdered) {
      const outcome = yield* round.kind === 'put'
        ? writeUnordered(actor, round, call)
        : claimUnordered(actor, round, call)
      if (outcome === 'done') continue
      if (outcome === 'restart' || !(yield* becomeOrdered(actor, call))) return 'restart'
      if (outcome === 'lacks lanes') {
        yield* statement(actor, 'opens the lane', {}, (session) => enterLane(session, (round as Put).key))
        call.hasEntered = true
        continue
      }
    }
    yield* round.kind === 'put' ? changeRuns(actor, round, call) : claimOrdered(actor, round, call)
  }
  return 'done'
}

function changeStamp({ has }: Actor, { server }: Session): void {
  if (has('ordered request changes the stamp')) server.stamp++
}

/** `stampFor` in `known-surveys.ts`. */
function isKnown({ known, has }: Actor, round: Put | Claim): boolean {
  if (round.kind === 'claim') return round.needsOrder === undefined && known?.ofOffer !== undefined
  if (round.state !== 'ready') return round.isFollowed !== true
  return known?.openFrom !== undefined && (known.openFrom <= round.key || !has('survey of an older run'))
}

/** The last part of `takeFirstLocks`. */
function* readStamp(actor: Actor, { rounds }: Request, call: Call): Script {
  const { has, known, seen } = actor
  call.isSharing = rounds.some((round) =>
    round.kind === 'put'
      ? round.state === 'ready' && has('start shares the lines')
      : round.needsOrder === undefined && has('idle offer shares the lines'),
  )
  const locks = call.isSharing && has('stamp is read under the lock') ? sharedLines : {}
  const stamp = yield* statement(actor, 'reads the stamp', locks, ({ server }) => server.stamp)
  call.needsSurvey = known?.stamp !== stamp || !rounds.every((round) => isKnown(actor, round))
  call.known = known?.stamp === stamp ? known : { stamp }
  call.lastVersion = seen.record
}

function standingOf({ seen }: Actor, session: Session): Standing {
  const { version, calmSince } = latestRecord(session)
  return {
    lastVersion: version,
    isCalm: calmSince <= seen.record && seen.record <= version && !hasRestarted(session),
  }
}

function hasRestarted(session: Session): boolean {
  return session.server.hasRecovered && session.select('gaps')[0] === undefined
}

function* checkStanding(actor: Actor, { isFence }: Request, call: Call, mode: Mode): Script<Outcome> {
  const locks = mode === 'alone' ? {} : exclusiveLines
  const found = yield* statement(actor, 'checks its standing', locks, (session, world) => {
    const isFirst = hasRestarted(session)
    let outcome: Outcome = 'done'
    if (isFirst && mode !== 'alone') outcome = 'restart'
    else if (isFence || !standingOf(actor, session).isCalm) {
      if (isFirst) skipVersions(actor, session)
      const isOvertaken = !isFence && actor.client in session.select('fences')
      if (isRefused(actor, session, world) || isOvertaken) outcome = 'refused'
    }
    if (outcome === 'done') changeStamp(actor, session)
    return { outcome, isFirst, ...standingOf(actor, session) }
  })
  call.lastVersion = found.lastVersion
  call.hasRestarted = found.isFirst
  call.hasWritten = found.isFirst || isFence === true
  return found.outcome
}

function skipVersions({ has }: Actor, session: Session): void {
  const { server } = session
  const afterRecord = latestRecord(session).version
  const before = Math.max(afterRecord, server.lastDrawn) + (has('skipped versions') ? skippedVersions : 1)
  server.lastDrawn = before
  session.write('gaps', 0, { after: Math.max(afterRecord, server.lastTicket), afterRecord, before })
  session.write('log', before, { version: before, calmSince: before, isAsync: false, marks: [] })
}

function* becomeOrdered(actor: Actor, call: Call): Script<boolean> {
  const waits = !call.isSharing || !actor.has('upgrade without waiting')
  call.isOrdered = yield* statement(actor, "asks for the lines' lock", waits ? exclusiveLines : {}, (session) => {
    const isLocked = session.tryLock(exclusiveLines)
    if (isLocked) changeStamp(actor, session)
    return isLocked
  })
  return call.isOrdered
}

function marksOf({ key, state }: Put): string[] {
  return [`change ${key}`, ...(state === 'done' ? [`end ${key}`] : []), ...(state === 'ready' ? [workMark] : [])]
}

function isAwaited({ client }: Actor, session: Session, marks: readonly string[]): boolean {
  return Object.entries(session.select('waits')).some(([id, mark]) => Number(id) !== client && marks.includes(mark))
}

function putRun(session: Session, key: number, state: Run['state'], version: number): void {
  const own = session.writes.runs?.[key]
  const replaces = own?.replaces ?? session.select('runs')[key]?.version ?? 0
  session.write('runs', key, { state, version, replaces, xid: session.assignXid() })
}

function writeRun(session: Session, { key, state, isFollowed }: Put): void {
  const version = session.nextVersion()
  putRun(session, key, state, version)
  if (isFollowed && state === 'done') session.write('endings', version, key)
}

function mustOpenLane(session: Session, key: number): boolean {
  const lane = session.select('lanes')[0]
  return lane !== undefined && (lane.isParked || key < lane.floor)
}

function enterLane(session: Session, key: number): void {
  if (!mustOpenLane(session, key)) return
  session.write('lanes', 0, { floor: Math.min(key, session.select('lanes')[0]?.floor ?? 0), isParked: false })
}

function* writeUnordered(actor: Actor, put: Put, call: Call): Script<Outcome | 'lacks lanes'> {
  const { has } = actor
  const entersLane = put.state === 'ready'
  const locks = call.isSharing ? sharedLines : {}
  let lacksLanes = false
  if (call.needsSurvey) {
    const survey = yield* statement(actor, 'surveys its write', locks, (session) => ({
      ...standingOf(actor, session),
      lacksLanes: entersLane && has('start checks the lane') && mustOpenLane(session, put.key),
    }))
    call.lastVersion = survey.lastVersion
    if (!survey.isCalm) return 'restart'
    if (put.isFollowed === true && has('ending is ordered')) return 'needs order'
    lacksLanes = survey.lacksLanes
  }
  const found = yield* statement(actor, `writes run ${put.key}`, locks, (session) => {
    const stored = session.select('runs')[put.key]
    const isAccounted = stored !== undefined && stored.state !== 'running' && has('write of a ready run is ordered')
    const isAccepted = (stored?.version ?? 0) === put.ifVersion && !isAccounted
    if (isAccepted) writeRun(session, put)
    return { isAccepted, isBlocked: isAccepted && !session.tryLock(rowLock(put.key)) }
  })
  if (found.isBlocked) yield* statement(actor, 'gets the row', rowLock(put.key), () => {})
  if (!found.isAccepted) return put.state === 'done' ? 'restart' : 'needs order'
  call.hasWritten = true
  call.marks.push(...marksOf(put))
  if (lacksLanes) return 'lacks lanes'
  call.hasEntered ||= entersLane
  if (entersLane) call.known &&= { ...call.known, openFrom: Math.min(put.key, call.known.openFrom ?? put.key) }
  return 'done'
}

function* changeRuns(actor: Actor, put: Put, call: Call): Script {
  const refuser = yield* statement(actor, `writes run ${put.key} in order`, rowLock(put.key), (session) => {
    const stored = session.select('runs')[put.key]
    if ((stored?.version ?? 0) !== put.ifVersion) return stored?.xid ?? 0
    writeRun(session, put)
    if (put.state === 'ready') enterLane(session, put.key)
    return undefined
  })
  if (refuser !== undefined) {
    call.refusers.push(refuser)
    return
  }
  call.hasWritten = true
  call.hasEntered ||= put.state === 'ready'
  call.marks.push(...marksOf(put))
}

function* claimUnordered(actor: Actor, claim: Claim, call: Call): Script<Outcome> {
  const { has, client } = actor
  if (claim.needsOrder !== undefined) return 'needs order'
  let survey = call.known?.ofOffer
  if (call.needsSurvey || survey === undefined) {
    const found = yield* statement(actor, 'surveys the lanes', {}, (session) => ({
      ...standingOf(actor, session),
      lane: laneOf(session),
      isIdle: session.select('offers')[client] === true,
    }))
    call.lastVersion = found.lastVersion
    if (!found.isCalm) return 'restart'
    survey = { lane: found.lane, isIdle: found.isIdle }
  }
  const { lane, isIdle: wasIdle } = survey
  const earlyVersion = has('version after the snapshot') ? undefined : yield* drawVersion(actor)
  // A listener does not count.
  const hasDueRuns =
    claim.isListener === true ||
    (yield* statement(actor, 'counts the due runs', {}, (session) => dueRuns(session, lane).length > 0))
  const claimed = hasDueRuns ? yield* takeRun(actor, call, lane, earlyVersion) : undefined
  const hasSkipped = claim.isListener !== true && hasDueRuns && !claimed
  Object.assign(call.answer, { claimed, claimedVersion: call.lastVersion, hasSkipped })
  const isIdle = claimed === undefined && claim.isListener === true
  if (isIdle !== wasIdle) {
    call.isSharing ||= has('idle offer shares the lines')
    const label = isIdle ? 'becomes idle' : 'becomes busy'
    yield* statement(actor, label, has('idle offer shares the lines') ? sharedLines : {}, (session) =>
      session.write('offers', client, isIdle),
    )
    call.hasWritten = true
    call.hasIdled = isIdle
    call.hasEntered ||= !isIdle && has('busy worker wakes another')
  }
  call.known &&= { ...call.known, ofOffer: { lane, isIdle: has('client learns that it is idle') ? isIdle : wasIdle } }
  if (claimed === undefined) call.hasEntered = false
  return 'done'
}

/** `for update skip locked`. A row that has changed since the snapshot is not taken, but stays locked. */
function* takeRun(actor: Actor, call: Call, lane: Lane, earlyVersion: number | undefined): Script<Answer['claimed']> {
  const locks = call.isSharing ? sharedLines : {}
  const candidates = yield* statement(actor, 'takes the snapshot of its claim', locks, (session) =>
    dueRuns(session, lane),
  )
  if (candidates.length === 0) return undefined
  const taken = yield* statement(actor, 'locks and takes a run', {}, (session) => {
    for (const candidate of candidates) {
      const { key } = candidate
      if (actor.has('row lock') && !session.tryLock(rowLock(key))) continue
      const { version, state } = session.select('runs')[key] as Run
      if (version !== candidate.version && state === 'ready') break
      if (version !== candidate.version) continue
      const newVersion = earlyVersion ?? session.nextVersion()
      putRun(session, key, 'running', newVersion)
      return { key, version: newVersion }
    }
    return undefined
  })
  if (taken === undefined) return undefined
  call.hasWritten = true
  call.marks.push(`change ${taken.key}`)
  return taken
}

function* claimOrdered(actor: Actor, claim: Claim, call: Call): Script {
  const found = yield* statement(actor, 'claims in order', {}, (session) => {
    const key = dueRuns(session)[0]?.key
    const claimed = key === undefined ? undefined : { key, version: session.nextVersion() }
    if (claimed !== undefined) putRun(session, claimed.key, 'running', claimed.version)
    if (claim.needsOrder === 'review') session.write('lanes', 0, { floor: key ?? 0, isParked: key === undefined })
    const wasIdle = session.select('offers')[actor.client] === true
    const isIdle = claimed === undefined && claim.isListener === true
    if (isIdle !== wasIdle) session.write('offers', actor.client, isIdle)
    const { lastDrawn } = session.server
    return { claimed, lastDrawn, hasFilledUp: wasIdle && !isIdle, hasWritten: session.xid !== undefined }
  })
  Object.assign(call.answer, { claimed: found.claimed, claimedVersion: found.lastDrawn })
  call.hasWritten ||= found.hasWritten
  call.hasEntered ||= found.hasFilledUp && actor.has('busy worker wakes another')
  if (found.claimed !== undefined) call.marks.push(`change ${found.claimed.key}`)
}

function drawVersion(actor: Actor): Script<number> {
  return statement(actor, 'draws a version', {}, (session) => session.nextVersion())
}

/** `take_ticket`, which its lock makes one step. */
function ticketOf(session: Session): number {
  const ticket = session.nextVersion()
  session.setLastTicket(ticket)
  return ticket
}

function* takeTicket(actor: Actor): Script<number> {
  if (actor.has('ticket lock')) return yield* statement(actor, 'takes its ticket', {}, ticketOf)
  const ticket = yield* drawVersion(actor)
  yield* statement(actor, `sets last_ticket to ${ticket}`, {}, (session) => session.setLastTicket(ticket))
  return ticket
}

/** The worst choice for liveness: the turn never moves on. */
function firstIdleOffer(session: Session): number | undefined {
  const idle = Object.entries(session.select('offers')).find(([, isIdle]) => isIdle)
  return idle && Number(idle[0])
}

/** `prepareCommit`, `recordRuns`, and the rest of `write_runs`. Returns whether the answer arrives. */
function* commit(actor: Actor, request: Request, call: Call): Script<boolean> {
  const { has, client, mayRecover } = actor
  const found = yield* statement(actor, 'looks for waits, and at the log', {}, (session) => {
    if (call.hasWritten) return { isAwaited: isAwaited(actor, session, call.marks) }
    const { version, isAsync } = latestRecord(session)
    return { version, isUnflushed: isAsync && version > actor.seen.record && has('refused writer flushes') }
  })
  call.lastVersion = found.version ?? call.lastVersion
  let isAsync = call.hasWritten ? request.isContended === true : found.isUnflushed === true
  let notified: number | undefined
  const isRecorded =
    call.hasWritten &&
    (call.isOrdered ||
      (found.isAwaited === true && has('awaited commit is recorded')) ||
      (isAsync && has('async is recorded')))
  if (isRecorded) {
    const locks: Locks = has('log lock') ? { log: 'exclusive' } : {}
    const record = yield* statement(actor, 'records its commit', locks, (session) => {
      const takesTicket = mayRecover && (!call.hasRestarted || !has('no ticket beside a new gap'))
      const version = call.ticket ?? (takesTicket ? ticketOf(session) : session.nextVersion())
      const woken = call.isOrdered && call.hasEntered ? firstIdleOffer(session) : undefined
      const notifies = isAwaited(actor, session, call.marks) || (woken ?? client) !== client
      const calmSince = request.isFence && has('fence ends the calm') ? version + 1 : latestRecord(session).calmSince
      const row = { version, calmSince, isAsync: isAsync || notifies, marks: call.marks }
      session.write('log', version, row)
      if (request.isFence) session.write('fences', client, 1)
      return { version, woken, isAsync: row.isAsync }
    })
    call.ticket = call.lastVersion = record.version
    call.hasEntered &&= !call.isOrdered
    isAsync = record.isAsync && !call.hasRestarted
    notified = record.woken
  }
  if (call.hasWritten && mayRecover) call.ticket ??= yield* takeTicket(actor)
  if (request.fails === 'before its commit') {
    yield* statement(actor, 'fails, and rolls back', {}, (session) => session.rollBack())
    return false
  }
  const xid = yield* statement(actor, isAsync ? 'commits asynchronously' : 'commits', {}, (session, world) => {
    const own = session.xid
    check(own === undefined || world.clients[client]?.isFenced !== true, 'a request commits after its fence')
    checkVerdict(world, client, false)
    commitChecked(session, world, isAsync)
    if (notified !== undefined) wake(world, notified, call.lastVersion)
    return own
  })
  if (request.fails === 'after its commit') return false
  yield* wakeWorkers(actor, call)
  if (isAsync && mayRecover && has('writer flushes'))
    yield* statement(actor, 'flushes', {}, (session) => session.flush())
  if (request.fails === 'before its answer') return false
  yield* receiveAnswer(actor, request, call, xid)
  return true
}

/** The transaction after the commit. */
function* wakeWorkers(actor: Actor, call: Call): Script {
  const looksAtOffers = call.hasEntered && actor.has('start looks at idle offers')
  const looksForRuns = call.hasIdled && actor.has('idle offer looks for runs')
  if (!looksAtOffers && !looksForRuns) return
  yield* statement(actor, looksAtOffers ? 'wakes an idle offer' : 'looks for runs again', {}, (session, world) => {
    const woken = looksAtOffers ? firstIdleOffer(session) : undefined
    if (woken !== undefined) wake(world, woken, aboveAllVersions)
    if (looksForRuns && dueRuns(session).length > 0) wake(world, actor.client, aboveAllVersions)
  })
}

/** `#onEffects` in `write-queue.ts`, and `onWritten` in `postgres-run-waits.ts`. */
function* receiveAnswer(actor: Actor, { isFence }: Request, call: Call, xid: number | undefined): Script {
  const { has, seen } = actor
  const record = Math.max(seen.record, call.lastVersion)
  actor.known = call.isOrdered || (call.needsSurvey && !call.hasWritten) ? undefined : call.known
  actor.seen = { record, version: Math.max(seen.version, record, call.ticket ?? 0), xid: xid ?? seen.xid }
  yield* perform({
    label: 'gets its answer',
    run: (world: World) => {
      show(actor, world, actor.seen, [xid ?? 0, ...call.refusers])
      if (isFence) clientOf(world, actor.client).isFenced = true
      const awaited = new Session(world.server, actor.session).select('waits')[actor.client]
      if (awaited === undefined) return
      // A worker is not waiting yet when the answer to its own claim arrives.
      if (awaited === workMark && call.marks.includes(workMark) && has('own start is remembered'))
        wake(world, actor.client, aboveAllVersions)
      if (call.marks.includes(awaited) || (isFence && has('fence renews the waits')))
        clientOf(world, actor.client).ownMarks = [awaited]
    },
  })
}
