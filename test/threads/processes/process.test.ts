/** A function in a process of its own: how it starts, what it gives, how it ends, and what others feel of that. */
import assert from 'node:assert/strict'
import { readdirSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import { describe, it } from 'node:test'
import { CardumenError } from '../../../src/base/cardumen-error.ts'
import { FileLock } from '../../../src/threads/processes/file-lock.ts'
import { Process } from '../../../src/threads/processes/process.ts'
import type { ProcessOptions } from '../../../src/threads/processes/process.ts'
import * as unreadable from '../../../src/threads/sending/fixtures/unreadable.ts'
import { slow } from '../../support/effort.ts'
import { temporaryFolder } from '../../support/temporary-folder.ts'
import { until } from '../../support/until.ts'
import { failsWith, refuses } from './fixtures/failing.ts'
import { isGone, stateOf } from './fixtures/observing.ts'

const work = new URL('./fixtures/work.ts', import.meta.url)

function started<Result = unknown>(
  functionName: string,
  args: readonly unknown[] = [],
  options: ProcessOptions = {},
): Process<Result> {
  const one = new Process<Result>(work, functionName, { ...options, args })
  one.start()
  return one
}

describe('a process', () => {
  it('gives every joiner what its function returned, and ends with exit code 0', async () => {
    const one = started<number>('add', [1, 2])
    assert.equal(one.isAlive, true)
    assert.equal(one.exitCode, undefined)
    assert.deepEqual(await Promise.all([one.joinAsync(), one.joinAsync()]), [3, 3])
    assert.equal(await one.joinAsync({ timeoutMs: 0 }), 3)
    assert.deepEqual([one.isAlive, one.exitCode, one.signal], [false, 0, undefined])
  })

  it('has a pid, a parent and a name of its own, and cannot be started twice', async () => {
    const one = started('whoAmI', [], { name: 'A' })
    refuses(() => one.start(), 'thread-state', /already been started/)
    assert.deepEqual(await one.joinAsync(), { name: 'A', pid: one.pid, parentPid: process.pid })
    assert.notEqual(one.pid, process.pid)
    refuses(() => one.start(), 'thread-state', /already been started/)
  })

  it('has its name in its threads too', slow, async () => {
    assert.equal(await started('nameInThread', [], { name: 'A' }).joinAsync(), 'A')
  })

  it('gets a copy of its arguments, and its joiner a copy of the result, even a circular one', async () => {
    const value = { when: new Date(5), map: new Map([[1, new Set(['a'])]]), bytes: new Uint8Array([1, 2]), big: 7n }
    const circle: { value: unknown; self?: unknown } = { value }
    circle.self = circle
    const back = await started<typeof circle>('echo', [circle]).joinAsync()
    assert.deepEqual(back.value, value)
    assert.equal(back.self, back)
  })

  it('takes arguments and gives results of many megabytes', slow, async () => {
    const bytes = new Uint8Array(20_000_000).fill(3)
    const back = (await started('echo', [bytes]).joinAsync()) as Uint8Array
    assert.equal(Buffer.compare(back, bytes), 0)
  })

  it('runs with the module path, the environment and the folder that it was given', async () => {
    const folder = realpathSync(temporaryFolder().path)
    try {
      const path = join(import.meta.dirname, 'fixtures', 'work.ts')
      const one = new Process(path, 'environment', { args: ['FOR_IT'], env: { FOR_IT: 'yes' }, workingFolder: folder })
      one.start()
      assert.deepEqual(await one.joinAsync(), { value: 'yes', folder })
    } finally {
      rmSync(folder, { recursive: true })
    }
  })

  it('cannot be joined, terminated or killed before its start', async () => {
    const one = new Process(work, 'add', { name: 'A' })
    await failsWith(one.joinAsync(), 'thread-state', /process "A" was not started/)
    refuses(() => one.terminate(), 'thread-state', /not started/)
    refuses(() => one.kill(), 'thread-state', /not started/)
    assert.deepEqual([one.pid, one.isAlive, one.exitCode], [undefined, false, undefined])
  })

  it('cannot be handed on, not even to itself', () => {
    const one = new Process(work, 'echo')
    refuses(() => new Process(work, 'echo', { args: [one] }), 'cannot-travel', /argument 1 .* an instance of Process/)
  })

  it('is not started if its folder is not there', () => {
    refuses(
      () => started('add', [], { workingFolder: '/nowhere/at/all' }),
      'process-failed',
      /could not be started in \/nowhere/,
    )
  })

  it('is not started under a name or in an environment that the system does not take', () => {
    refuses(() => started('add', [], { name: 'a\0b' }), 'option-invalid', /cannot be started with these options/)
    refuses(() => started('add', [], { env: { A: 'x\0y' } }), 'option-invalid', /cannot be started with these options/)
    refuses(() => started('add', [], { name: 'long'.repeat(100_000) }), 'process-failed', /E2BIG/)
  })
})

describe('how a process ends', () => {
  it('reaches its joiner as the error that it threw, with its stack and its causes', async () => {
    const one = started('fails', ['it broke'], { name: 'A' })
    const error = await failsWith(
      one.joinAsync(),
      'thread-failed',
      /process "A" \(pid \d+\) failed with TypeError: it broke/,
    )
    const cause = error.cause as Error
    assert.equal(cause.name, 'TypeError')
    assert.match(cause.stack ?? '', /at fails .*work\.ts/)
    assert.ok(cause.cause instanceof CardumenError)
    assert.equal(cause.cause.code, 'not-held')
    assert.equal(one.exitCode, 1)
  })

  it('reaches its joiner even if what it threw was no error', slow, async () => {
    await failsWith(started('throwsText').joinAsync(), 'thread-failed', /only text/)
  })

  it('reaches its joiner if the error came after the function had returned', async () => {
    const error = await failsWith(started('failsLater', ['too late']).joinAsync(), 'thread-failed', /too late/)
    assert.equal((error.cause as Error).message, 'too late')
  })

  it('is reported with the exit code if it exited by itself', async () => {
    const one = started('exits', [7])
    await failsWith(one.joinAsync(), 'thread-exited', /with exit code 7/)
    assert.equal(one.exitCode, 7)
  })

  it('is reported if nothing was left to do but its function had not returned', async () => {
    await failsWith(started('neverSettles').joinAsync(), 'thread-exited', /before its function had returned/)
  })

  it('is reported if it took more memory than it may have, which harms no other process', slow, async () => {
    const one = started('takesAllMemory', [], { env: { NODE_OPTIONS: '--max-old-space-size=40' } })
    await failsWith(one.joinAsync(), 'thread-exited', /SIGABRT|exit code 134/)
    assert.equal(await started('add', [1, 2]).joinAsync(), 3)
  })

  it('says that the module is not there', async () => {
    const one = new Process(new URL('./fixtures/absent.ts', import.meta.url), 'add')
    one.start()
    await failsWith(one.joinAsync(), 'module-failed', /absent\.ts could not be loaded/)
  })

  it('says that the module exports no such function', slow, async () => {
    await failsWith(started('subtract').joinAsync(), 'function-unknown', /work\.ts exports no function subtract/)
    await failsWith(started('notAFunction').joinAsync(), 'function-unknown', /notAFunction/)
    await failsWith(started('toString').joinAsync(), 'function-unknown', /toString/)
  })

  it('says that its function did not run if its arguments could not be taken over', async () => {
    const folder = temporaryFolder().path
    const lock = new FileLock(join(folder, 'lock'))
    const one = new Process(work, 'echo', { args: [lock] })
    lock.close()
    rmSync(folder, { recursive: true })
    one.start()
    assert.equal((await failsWith(one.joinAsync(), 'state-unwritable')).executed, 'no')
  })

  for (const name of Object.keys(unreadable).filter((each) => each !== 'one'))
    it(`says that its function ran if the result cannot be serialised (${name})`, async () => {
      const one = new Process(new URL('../../../src/threads/sending/fixtures/unreadable.ts', import.meta.url), name)
      one.start()
      const error = await failsWith(one.joinAsync(), 'cannot-travel')
      assert.equal(error.executed, 'yes')
      if (name === 'functionInside') assert.match(error.message, /the result\.inner\[0\] is a function/)
      assert.equal(one.exitCode, 1)
    })

  it('comes by SIGTERM when it is terminated', async () => {
    const one = started('spins')
    one.terminate()
    await failsWith(one.joinAsync(), 'thread-exited', /by SIGTERM/)
    assert.deepEqual([one.exitCode, one.signal], [-15, 'SIGTERM'])
    one.terminate()
  })

  it('comes by SIGKILL when it is killed, even while it is stopped', async () => {
    const one = started('idles')
    process.kill(one.pid as number, 'SIGSTOP')
    await until(() => stateOf(one.pid as number) === 'T', 'it is stopped')
    await failsWith(one.joinAsync({ timeoutMs: 50 }), 'timed-out', /after 50 ms waiting for process/)
    assert.equal(one.isAlive, true)
    one.kill()
    await failsWith(one.joinAsync(), 'thread-exited', /by SIGKILL/)
    assert.deepEqual([one.exitCode, one.signal], [-9, 'SIGKILL'])
  })

  it('comes at the end of the block that holds it', async () => {
    let pid = 0
    {
      await using one = started('idles')
      pid = one.pid as number
    }
    assert.ok(isGone(pid))
  })

  it('is not waited for by a join that is cancelled or out of time, which leaves it running', async () => {
    await using one = started('idles')
    const source = new AbortController()
    const join = one.joinAsync({ signal: source.signal })
    source.abort()
    await failsWith(join, 'cancelled', /was cancelled/)
    await failsWith(one.joinAsync({ signal: source.signal }), 'cancelled', /was cancelled/)
    await failsWith(one.joinAsync({ timeoutMs: 1 }), 'timed-out', /1 ms/)
    assert.equal(one.isAlive, true)
  })

  it('is not waited for if the timeout is not valid', async () => {
    await using one = started('idles')
    await failsWith(one.joinAsync({ timeoutMs: -1 }), 'option-invalid', /-1/)
    await failsWith(one.joinAsync({ timeoutMs: Number.NaN }), 'option-invalid', /NaN/)
  })

  it('is seen at once even if a program that it left behind lives on', async () => {
    const grandchild = (await started('leavesAGrandchild').joinAsync({ timeoutMs: 20_000 })) as number
    assert.equal(isGone(grandchild), false)
    process.kill(grandchild, 'SIGKILL')
  })

  it('leaves nothing open in its parent, however it ended', slow, async () => {
    await started('add', [1, 2]).joinAsync()
    const before = readdirSync('/proc/self/fd').length
    for (const functionName of ['fails', 'exits', 'neverSettles', 'spins']) {
      const one = started(functionName, [3])
      if (functionName === 'spins') one.kill()
      await one.joinAsync().catch(() => undefined)
    }
    await until(() => readdirSync('/proc/self/fd').length <= before, 'the sockets are closed')
  })
})

describe('arguments of a process', () => {
  class Point {
    readonly x = 1
  }
  const cases: readonly (readonly [string, unknown, RegExp])[] = [
    ['a function', { run: () => 1 }, /argument 1 \(of echo\)\.run is a function/],
    ['a symbol', [Symbol('s')], /argument 1 \(of echo\)\[0\] is a symbol/],
    ['a promise', Promise.resolve(1), /is a promise/],
    ['an instance of a class', { deep: [new Point()] }, /\.deep\[0\] is an instance of Point/],
    ['memory of threads', new SharedArrayBuffer(8), /is a SharedArrayBuffer/],
    ['a view of memory of threads', new Int32Array(new SharedArrayBuffer(8)), /is a view of a SharedArrayBuffer/],
    ['a function in a map', new Map([['key', () => 1]]), /value 0 is a function/],
    ['a function in a set', new Set([() => 1]), /\[0\] is a function/],
    ['a proxy', new Proxy({}, {}), /is a proxy/],
    ['a weak map', new WeakMap(), /an instance of WeakMap/],
  ]
  for (const [what, value, text] of cases) {
    it(`are refused when the process is made, with the path of ${what}`, () => {
      refuses(() => new Process(work, 'echo', { args: [value] }), 'cannot-travel', text)
    })
  }

  it('are refused if they are nested without end', () => {
    let deep: unknown = 1
    for (let level = 0; level < 1_000; level++) deep = [deep]
    refuses(() => new Process(work, 'echo', { args: [deep] }), 'cannot-travel', /nested more than 256 deep/)
  })
})

describe('a module that fails while it loads', () => {
  it('is told to the joiner with its own error', async () => {
    const folder = temporaryFolder().path
    try {
      writeFileSync(join(folder, 'broken.mjs'), 'throw new RangeError("not today")\n')
      const one = new Process(join(folder, 'broken.mjs'), 'run')
      one.start()
      const error = await failsWith(one.joinAsync(), 'module-failed', /not today/)
      assert.match(String(error.cause), /RangeError: not today/)
    } finally {
      rmSync(folder, { recursive: true })
    }
  })
})
