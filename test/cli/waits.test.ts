/** `cardumen waits` and the search behind it, on real members with real locks, calls and programs. */
import assert from 'node:assert/strict'
import process from 'node:process'
import { describe, it } from 'node:test'
import { z } from 'zod'
import { recoverWith } from '../../src/base/cardumen-error.ts'
import { defineService, defineWork, join, step, type System } from '../../src/cardumen.ts'
import { listOf, text } from '../../src/kernel/schemas.ts'
import { findRunDeadlocks } from '../../src/work/runs/read/inspect.ts'
import { breakCycles, findWaits, type WaitsReport } from '../../src/core/members/waits/client.ts'
import { slow } from '../support/effort.ts'
import { until } from '../support/until.ts'
import { Sandbox } from './fixtures/sandbox.ts'

/** The handler takes each path as a lock, stops at `stay`, and passes the rest on at a member's name. */
const Desk = defineService('desk', { work: { input: listOf(text(20), 9) } })
const longTimeout = { timeoutMs: 600_000 }

// Stuck handlers are the subject here, and each member warns of them when it closes.
process.removeAllListeners('warning')

async function twoMembers(sandbox: Sandbox, concurrency = 8, breakDeadlocks = false): Promise<[System, System]> {
  const start = async (name: string): Promise<System> => {
    const system = await join({ home: sandbox.home, name, breakDeadlocks })
    sandbox.use(system)
    const work = async ([next, ...rest]: readonly string[]): Promise<void> => {
      if (next === undefined) return
      if (next === 'stay') return void (await system.ended)
      if (!next.startsWith('/')) return await system.open(Desk, next).work(rest, longTimeout)
      using _hold = await system.lock(next).holdAsync()
      await work(rest)
    }
    await system.serve(Desk, { work }, { name, concurrency })
    return system
  }
  return [await start('ana'), await start('bo')]
}

function leave(promise: Promise<unknown>): void {
  promise.catch(() => undefined)
}

function search(system: System, pause = async (): Promise<unknown> => undefined): Promise<WaitsReport> {
  return findWaits(system.internals.member, { members: system.members(), ...longTimeout, pause })
}

/** Waits until so many waits other than calls know whom they wait for. */
function blocked(system: System, count: number): Promise<void> {
  return until(async () => {
    const { waits } = await search(system)
    return waits.filter(({ kind, on }) => kind !== 'call' && on.length > 0).length === count
  }, `${count} waits`)
}

function linesOf({ cycles }: WaitsReport): string[][] {
  return cycles.map((cycle) => cycle.map(({ member, kind, isSure }) => `${member} ${kind}${isSure ? '' : '?'}`).sort())
}

describe('breaking a deadlock', slow, () => {
  /** The wait of `second` is the younger. */
  async function crossLocks(first: System, second: System) {
    await first.lock('/x').holdAsync()
    const hold = await second.lock('/y').holdAsync()
    const older = first.lock('/y').holdAsync()
    await blocked(first, 1)
    await first.sleep(5)
    const younger = second.lock('/x').holdAsync()
    leave(Promise.all([older, younger]))
    await blocked(first, 2)
    return { hold, older, younger }
  }

  it('rejects the youngest wait with an error that names the cycle', async () => {
    await using sandbox = new Sandbox()
    const [ana, bo] = await twoMembers(sandbox)
    const { hold, older, younger } = await crossLocks(bo, ana)
    const { code, stdout } = await sandbox.run(['waits', '--break'])
    assert.match(stdout, /Broken: the wait of ana for the lock \/x was rejected/)
    assert.equal(code, 0)
    await assert.rejects(younger, { code: 'deadlock', message: /ana: .* holds \/y .*; bo: .* holds \/x / })
    hold.release()
    await older
  })

  it('rejects one wait, even if two members disagree on which is the youngest', async () => {
    await using sandbox = new Sandbox()
    const [ana, bo] = await twoMembers(sandbox)
    await crossLocks(ana, bo)
    const [cycle = []] = (await search(ana)).cycles
    const breaking = [ana, bo].map(({ name, internals }) => {
      const seen = cycle.map((edge) => ({ ...edge, begunAtMs: Number(edge.member === name) }))
      return breakCycles(internals.member, [seen], longTimeout.timeoutMs)
    })
    const outcomes = (await Promise.all(breaking)).flat()
    assert.deepEqual(outcomes.map(({ kind }) => kind).sort(), ['broken', 'ended'])
  })

  it('cancels a call between durable objects, which both go on working', async () => {
    await using sandbox = new Sandbox()
    const ana = await sandbox.member('ana')
    const operations = { visit: { input: listOf(text(9), 9), output: text(20) } }
    const Room = defineService('room', operations, { state: z.object({}), timeLimitMs: longTimeout.timeoutMs })
    await ana.serve(Room, {
      async visit([next, ...rest], { system }) {
        if (next === undefined) return 'arrived'
        return await system.open(Room, next).visit(rest, longTimeout).catch(recoverWith('gave way', 'deadlock'))
      },
    })
    const visit = ana.open(Room, '/a').visit(['/b', '/a'], longTimeout)
    await until(async () => (await search(ana)).cycles.length > 0, 'the cycle is closed')
    assert.partialDeepStrictEqual(await sandbox.json(['waits', '--break']), {
      deadlocks: [{ outcome: { kind: 'broken', victim: { kind: 'call' } } }],
    })
    assert.equal(await visit, 'gave way')
    assert.equal(await ana.open(Room, '/b').visit(['/a']), 'arrived')
  })

  it('happens by itself with breakDeadlocks, but not for a suspected cycle', async () => {
    await using sandbox = new Sandbox()
    const [ana, bo] = await twoMembers(sandbox, 1, true)
    await crossLocks(ana, bo)
    await assert.rejects(bo.open(Desk, 'ana').work(['bo', 'ana'], longTimeout), /rejected to break a deadlock/)
    await bo.open(Desk, 'ana').work(['bo'])
    assert.deepEqual(linesOf(await search(bo)), [['ana lock?', 'bo lock?']])
  })
})

describe('cardumen waits', () => {
  it('finds crossed locks once, but not if a wait is replaced between the laps', slow, async () => {
    await using sandbox = new Sandbox()
    const [ana, bo] = await twoMembers(sandbox)
    await ana.lock('/a').holdAsync()
    await bo.lock('/b').holdAsync()
    const first = new AbortController()
    leave(ana.lock('/b').holdAsync({ signal: first.signal }))
    leave(bo.lock('/a').holdAsync())
    await blocked(bo, 2)
    assert.deepEqual(linesOf(await search(bo)), [['ana lock?', 'bo lock?']])
    const replaced = await search(bo, () => {
      first.abort()
      leave(ana.lock('/b').holdAsync())
      return blocked(bo, 2)
    })
    assert.deepEqual(replaced.cycles, [])
    const left = await search(bo, () => ana.close())
    assert.deepEqual(left.cycles, [])
  })

  it('names a cycle of a lock and a call, as text and as JSON', slow, async () => {
    await using sandbox = new Sandbox()
    assert.equal((await sandbox.run(['waits'])).code, 3)
    const [, bo] = await twoMembers(sandbox)
    assert.deepEqual(await sandbox.json(['waits']), { waits: [], deadlocks: [], gaps: [] })
    leave(bo.open(Desk, 'ana').work(['/a', 'bo', '/a'], longTimeout))
    await blocked(bo, 1)
    const { code, stdout } = await sandbox.run(['waits'])
    assert.equal(code, 1)
    assert.match(stdout, /\nbo +desk.work +the lock \/a +ana /)
    assert.equal(
      stdout.split('\n\n')[1],
      'Deadlock:\n  ana: desk.work holds /a and waits for the call desk.work\n  bo: desk.work waits for the lock /a\n',
    )
    assert.partialDeepStrictEqual(JSON.parse((await sandbox.run(['waits', '--json'])).stdout), {
      deadlocks: [{ isSuspected: false, cycle: [{ member: 'ana', holds: '/a' }, { member: 'bo' }] }],
    })
  })

  it('finds a call that comes back to a service with one handler', slow, async () => {
    await using sandbox = new Sandbox()
    const [, bo] = await twoMembers(sandbox, 1)
    leave(bo.open(Desk, 'ana').work(['bo', 'ana'], longTimeout))
    await blocked(bo, 1)
    assert.deepEqual(linesOf(await search(bo)), [['ana call', 'ana turn', 'bo call']])
  })

  it('finds a program that needs the lock of its parent, once the parent waits for its end', slow, async () => {
    await using sandbox = new Sandbox()
    const ana = await sandbox.member('ana')
    const hold = await ana.lock('/a').holdAsync()
    const child = await ana.run(new URL('./fixtures/locking-program.ts', import.meta.url), { args: [sandbox.home] })
    await blocked(ana, 1)
    assert.deepEqual(linesOf(await search(ana)), [])
    const { exit } = child
    assert.deepEqual(linesOf(await search(ana)), [['ana join?', 'child lock?']])
    hold.release()
    assert.equal((await exit).code, 0)
    assert.ok((await search(ana)).waits.every(({ kind }) => kind === 'call'))
  })

  it('sees no cycle where other tasks hold and wait, or another holder could make room', slow, async () => {
    await using sandbox = new Sandbox()
    const [ana, bo] = await twoMembers(sandbox)
    for (const [at, lock] of Object.entries({ ana: '/a', bo: '/b' }))
      for (const _ of [1, 2]) leave(bo.open(Desk, at).work([lock, 'stay'], longTimeout))
    await blocked(bo, 2)
    for (const [at, lock] of Object.entries({ ana: '/b', bo: '/a' })) leave(bo.open(Desk, at).work([lock], longTimeout))
    await ana.lock('/c').holdAsync()
    for (const system of [ana, bo]) await system.semaphore('/pool', 2).holdAsync()
    leave(ana.semaphore('/pool', 2).holdAsync())
    for (const system of [ana, bo]) leave(system.lock('/c').holdAsync())
    await blocked(bo, 6)
    assert.deepEqual(linesOf(await search(bo)), [])
    leave(ana.semaphore('/pool', 2).holdAsync({ count: 2 }))
    await until(async () => (await search(bo)).cycles.length > 0, 'the request for both units closes a cycle')
  })

  it('sees no cycle through a replica that the vote did not need', slow, async () => {
    await using sandbox = new Sandbox()
    const [ana, bo] = await twoMembers(sandbox)
    for (const system of [ana, await sandbox.member('cy')]) await system.serve(Desk, { work() {} }, { name: 'bo' })
    await ana.lock('/a').holdAsync()
    await until(() => ana.internals.member.servers('bo').length === 3, 'all replicas are known')
    await ana.open(Desk, 'bo').work(['/a'], { ...longTimeout, replicas: 3, vote: 'majority' })
    await blocked(bo, 1)
    assert.deepEqual(linesOf(await search(bo)), [])
  })

  it('searches all of a program that contends with itself, and a sample of a dense graph', slow, async () => {
    await using sandbox = new Sandbox()
    const [ana, bo] = await twoMembers(sandbox)
    const take = (system: System, prefix: string): Promise<unknown> =>
      Promise.all(Array.from({ length: 150 }, (_, index) => system.lock(`${prefix}${index}`).holdAsync()))
    await Promise.all([take(ana, '/a'), take(bo, '/b')])
    leave(take(ana, '/a'))
    await blocked(bo, 150)
    const own = await search(bo)
    assert.deepEqual([own.cycles, own.gaps], [[], new Map()])
    leave(Promise.all([take(ana, '/b'), take(bo, '/a')]))
    await blocked(bo, 450)
    const { cycles, gaps } = await search(bo)
    assert.ok(cycles.length > 0 && cycles.length < 100, `${cycles.length} cycles`)
    assert.equal(gaps.get('ana'), 'it has too many waits')
  })

  it('follows the wait of a program for an older lock of its own', slow, async () => {
    await using sandbox = new Sandbox()
    const [ana, bo] = await twoMembers(sandbox)
    await Promise.all([ana.lock('/old').holdAsync(), bo.lock('/b').holdAsync()])
    leave(ana.lock('/b').holdAsync())
    await blocked(bo, 1)
    await ana.lock('/new').holdAsync()
    leave(Promise.all([ana.lock('/old').holdAsync(), bo.lock('/new').holdAsync()]))
    await blocked(bo, 3)
    assert.deepEqual(linesOf(await search(bo)), [['ana lock?', 'ana lock?', 'bo lock?']])
  })

  it('names a member that does not answer', slow, async () => {
    await using sandbox = new Sandbox()
    const [ana, bo] = await twoMembers(sandbox)
    const members = bo.members()
    await ana.close()
    const { gaps } = await findWaits(bo.internals.member, {
      members,
      ...longTimeout,
      pause: () => assert.fail('there is no cycle'),
    })
    assert.deepEqual([...gaps.keys()], ['ana'])
  })
})

it('runs that await each other fail waits and status, until the printed command has run', slow, async () => {
  await using sandbox = new Sandbox()
  const system = await sandbox.member('worker')
  const ring = defineWork('ring', {
    link: (own: string, next: string): Promise<void> =>
      step.with({ key: next, onConflict: 'use-existing' }).call('next', ring.link, next, own),
  })
  await system.serve(ring, { onFailed: () => undefined })
  await system.open(ring).link.with({ key: 'left' }).start('left', 'right')
  await until(async () => (await findRunDeadlocks(system.internals.member.engine)).cycles.length > 0)

  const status = await sandbox.run(['status', '--check'])
  assert.deepEqual([status.code, /Deadlock in runs/.test(status.stdout + status.stderr)], [1, true])
  const { code, stdout, stderr } = await sandbox.run(['waits'])
  assert.equal(code, 1)
  assert.match(stdout, /the run "left" waits for the run "right"\n +the run "right" waits for the run "left"/)
  const hint = /run: cardumen (.*)/.exec(stderr)?.[1] ?? assert.fail(stderr)
  assert.equal((await sandbox.run(hint.split(' '))).code, 0)
  await assert.rejects(system.runs.get('left').result(), { code: 'cancelled' })
  await assert.rejects(system.runs.get('right').result(), /"left" was cancelled/)
  assert.equal((await sandbox.run(['waits'])).code, 0)
})
