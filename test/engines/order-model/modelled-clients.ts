/**
 * What clients do around their requests: `postgres-run-waits.ts`, the reads, and their callers.
 *
 * A listener has no poll here, so that a missed notification shows. Any other process reads the log, and a waiter's
 * notification says no more than the row of the log that commits with it.
 */
import { check, perform } from './interleavings.ts'
import {
  type Actor,
  clientOf,
  dueRuns,
  isRefused,
  latestRecord,
  type Script,
  show,
  statement,
  type World,
} from './model-world.ts'
import { type Claim, type Put, rowLock, workMark, writeRuns } from './modelled-request.ts'
import { type Locks, Session } from './modelled-server.ts'

function isLogged({ server }: World, mark: string, since: number): boolean {
  return Object.values(server.tables.log ?? {}).some(({ version, marks }) => version > since && marks.includes(mark))
}

/** `change_waits`, in a transaction of its own. */
function* register(actor: Actor, mark: string, runLock: Locks, locksLines: boolean): Script {
  const locks: Locks = { runs: 'shared', ...runLock }
  yield* statement(actor, 'registers its wait', locks, (session) => session.write('waits', actor.client, mark))
  yield* statement(actor, 'commits its wait', locksLines ? { lines: 'exclusive' } : {}, (session) =>
    session.commit(true),
  )
}

export interface Worker extends Omit<Claim, 'kind'> {
  /** Its work hash is in `run_waits` from the beginning. */
  readonly isRegistered?: boolean
  /** These share the request of its first claim, and follow the claim. */
  readonly alsoWrites?: readonly Put[]
}

/** A worker with one slot. It ends when it has a run. */
export function* work(actor: Actor, { alsoWrites = [], isRegistered = false, ...claim }: Worker): Script {
  const sessionOf = (world: World): Session => new Session(world.server, actor.session)
  const locksLines = actor.has('worker registers under the lines')
  let writes = alsoWrites
  let mustRegister = !claim.isListener && !isRegistered
  for (;;) {
    const answer = yield* writeRuns(actor, { rounds: [{ kind: 'claim', ...claim }, ...writes] })
    if (answer === undefined || answer.claimed !== undefined) return
    writes = []
    if (mustRegister) {
      mustRegister = false
      yield* register(actor, workMark, {}, locksLines)
      if (actor.has('claim after registering')) continue
    }
    // The timer is modelled as firing when a retry would succeed, so that the worker does not spin.
    const hasTimer = answer.hasSkipped && actor.has('retry after skipping')
    yield* perform({
      label: 'is woken',
      isEnabled: (world: World) =>
        (world.clients[actor.client]?.wokenVersion ?? 0) > answer.claimedVersion ||
        (!claim.isListener && isLogged(world, workMark, answer.claimedVersion)) ||
        (hasTimer && dueRuns(sessionOf(world)).some(({ key }) => sessionOf(world).canLock(rowLock(key)))),
      run: (world) => {
        clientOf(world, actor.client).wokenVersion = undefined
      },
      atRest: (world) => check(dueRuns(sessionOf(world)).length === 0, 'a worker sleeps beside a ready run'),
    })
  }
}

/** `until` for the end of a run, or for a change from its first version. */
export function* awaitRun(actor: Actor, kind: 'end' | 'change', key: number): Script {
  const mark = `${kind} ${key}`
  const holds = ({ server }: World): boolean => {
    const run = server.tables.runs?.[key]
    return kind === 'end' ? run?.state === 'done' : run?.version !== 1
  }
  const runLock: Locks = actor.has('waiter locks the run') ? { [`run ${key}`]: 'shared' } : {}
  yield* register(actor, mark, runLock, kind === 'change' && actor.has('waiter locks the lines'))
  for (;;) {
    const since = yield* statement(actor, 'checks its subject', {}, (session, world) => {
      clientOf(world, actor.client).ownMarks = undefined
      return holds(world) ? undefined : latestRecord(session).version
    })
    if (since === undefined) return
    yield* perform({
      label: 'is woken',
      isEnabled: (world: World) =>
        isLogged(world, mark, since) || world.clients[actor.client]?.ownMarks?.includes(mark) === true,
      run: () => {},
      atRest: (world) => check(!holds(world), 'a waiter sleeps although its subject holds'),
    })
  }
}

/** `read_runs` with `shown_version`. */
export function* read(actor: Actor, key: number): Script {
  const found = yield* statement(actor, `reads run ${key}`, {}, (session, world) => {
    if (isRefused(actor, session, world) || world.server.hasRecovered) return undefined
    const { version, isAsync } = latestRecord(session)
    return { record: version, isUnflushed: isAsync && version > actor.seen.record, run: session.select('runs')[key] }
  })
  if (found === undefined) return
  const { record, isUnflushed, run } = found
  yield* statement(actor, 'gets its answer', {}, (session, world) => {
    if (isUnflushed && actor.has('reader flushes')) session.flush()
    show(actor, world, { ...actor.seen, record, version: Math.max(record, run?.version ?? 0) }, [run?.xid ?? 0])
  })
}

/** Reads two pages of `endingsQuery` at any time, and a last one when all is over. */
export function* followEndings(actor: Actor): Script {
  const pageAfter = (session: Session, cursor: number): { keys: number[]; next: number } => {
    const page = Object.entries(session.select('endings')).filter(([version]) => Number(version) > cursor)
    const last = actor.has('cursor from the endings') ? Number(page.at(-1)?.[0] ?? 0) : latestRecord(session).version
    return { keys: page.map(([, key]) => key), next: Math.max(cursor, last) }
  }
  const keys: number[] = []
  let cursor = 1
  for (let count = 0; count < 2; count++) {
    const after = cursor
    const page = yield* statement(actor, 'reads endings', {}, (session) => pageAfter(session, after))
    keys.push(...page.keys)
    cursor = page.next
  }
  yield* perform({
    label: 'rests',
    isEnabled: () => false,
    run: () => {},
    atRest: (world: World) => {
      const session = new Session(world.server, actor.session)
      const all = [...keys, ...pageAfter(session, cursor).keys]
      check(all.join() === pageAfter(session, 0).keys.join(), 'a reader misses or repeats an ending')
    },
  })
}
