/** The log of a kept service in a simulated world, where the test plays the copies. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { CardumenError } from '../../base/cardumen-error.ts'
import { toUtf8 } from '../../base/text.ts'
import type { Engine, Transaction } from '../../platform/engine.ts'
import { simulate, type World } from '../../simulate.ts'
import type { System } from '../../system/system.ts'
import { burstBytesMax, CopyLog, logBytesPerSecondMax } from './copy-log.ts'
import type { ServiceLogsOptions } from './interface.ts'
import { logPrefix, removeOrphanedLogs } from './log-rows.ts'
import { rowPrefix, View } from './rows.ts'

const path = '/services/web'

interface Stage {
  readonly world: World
  readonly system: System
  readonly engine: Engine
  /** @param transact - replaces that of the engine. */
  readonly start: (copy: number, transact?: Engine['transact']) => CopyLog
  readonly texts: (options?: ServiceLogsOptions) => Promise<string[]>
}

function play(name: string, director: (stage: Stage) => Promise<void>): void {
  const direct = async (world: World, system: System): Promise<void> => {
    const { engine, clock } = system.internals.member
    await system.keep(path, '/web.ts')
    const [log = assert.fail()] = (await View.read(engine)).services.values()
    const reads = { get: engine.get.bind(engine), list: engine.list.bind(engine) }
    const start: Stage['start'] = (copy, transact) => {
      const own = transact === undefined ? engine : ({ ...reads, background: engine.background, transact } as Engine)
      return new CopyLog({ engine: own, clock, log, copy, version: 1, host: 'a', copies: () => 1 })
    }
    const texts: Stage['texts'] = (options) => Array.fromAsync(system.services.logs(path, options), ({ text }) => text)
    await director({ world, system, engine, start, texts })
  }
  it(name, async () => {
    await simulate({ members: 1, seeds: 1, faults: [], shrink: false, program: () => undefined }, (world) =>
      world.on('m1', (system) => direct(world, system)),
    )
  })
}

function writes({ then }: Transaction): boolean {
  return then.some(({ kind }) => kind === 'put')
}

describe('the log of a service', () => {
  play('has whole lines, however the bytes arrive', async ({ system, start, texts }) => {
    const log = start(7)
    for (const byte of toUtf8('año \u001B[32mok\u001B[0m\r\n\nredis://:secret@a\nno end')) {
      log.onOutput('stdout', Uint8Array.of(byte))
      if (byte === 0xc3) log.onOutput('stderr', toUtf8('between\n'))
    }
    await log.end('ended')
    assert.deepEqual(await texts(), ['between', 'año ok', '', 'redis://:…@a', 'no end', 'ended'])
    assert.deepEqual(
      await texts({ after: 1, tail: 100, colours: true }).then(([first]) => first),
      'año \u001B[32mok\u001B[0m',
    )
    assert.deepEqual([await texts({ tail: 2 }), await texts({ tail: 0 })], [['no end', 'ended'], []])
    const [first] = await Array.fromAsync(system.services.logs(path))
    assert.partialDeepStrictEqual(first, { offset: 1, copy: 7, version: 1, host: 'a', stream: 'stderr' })
    for (const options of [{ after: 7 }, { after: -1 }, { tail: 1.5 }, { follow: 'yes' }, { tial: 1 }])
      await assert.rejects(texts(options as ServiceLogsOptions), { code: 'option-invalid' })
  })

  play('continues a long line in the next, between two characters', async ({ start, texts }) => {
    const [log, long] = [start(1), '€'.repeat(10_000)]
    log.onOutput('stdout', toUtf8(`${long}\n`))
    await log.end('')
    const lines = await texts()
    assert.deepEqual([lines.length, lines.join('')], [3, long])
  })

  play(
    'takes a flood at its rate, counts the rest, and has the last lines',
    async ({ world, system, engine, start, texts }) => {
      const [seconds, linesAtOnce] = [10, 200]
      const written = { commits: 0, sizeBytes: 0 }
      const log = start(1, (transaction) => {
        written.commits += Number(writes(transaction))
        for (const each of transaction.then) written.sizeBytes += 'value' in each ? each.value.length : 0
        return engine.transact(transaction)
      })
      const flood = toUtf8(`${'x'.repeat(199)}\n`.repeat(linesAtOnce))
      for (let tenth = 0; tenth < 10 * seconds; tenth++) {
        await world.sleep(100)
        log.onOutput('stdout', flood)
      }
      log.onOutput('stderr', toUtf8('Error: boom\n    at main\n'))
      await log.end('exited')
      const lines = await texts()
      assert.deepEqual(lines.slice(-3), ['Error: boom', '    at main', 'exited'])
      const counts = lines.map((text) =>
        text.startsWith('x') ? 1 : Number(/^(\d+) lines were dropped/.exec(text)?.[1] ?? 0),
      )
      assert.equal(
        counts.reduce((sum, count) => sum + count),
        10 * seconds * linesAtOnce,
      )
      const [last] = await Array.fromAsync(system.services.logs(path, { tail: 1 }))
      assert.equal(last?.linesBefore, 10 * seconds * linesAtOnce + 2)
      assert.ok(written.commits <= 2 * seconds + 2, `${written.commits} commits`)
      assert.ok(written.sizeBytes <= burstBytesMax + (seconds + 1) * logBytesPerSecondMax, `${written.sizeBytes} bytes`)
    },
  )

  play('has each line once, when writes and their answers are lost', async ({ world, engine, start, texts }) => {
    const unreliable: Engine['transact'] = async (transaction) => {
      const luck = writes(transaction) ? world.random.below(3) : 2
      const result = luck === 0 ? undefined : await engine.transact(transaction)
      if (luck === 2 && result !== undefined) return result
      throw new CardumenError('engine-failed', 'The connection broke.', { executed: 'unknown' })
    }
    const numbers = Array.from({ length: 30 }, (_, number) => number)
    const print = async (copy: number): Promise<void> => {
      const log = start(copy, unreliable)
      for (const number of numbers) {
        log.onOutput('stdout', toUtf8(`${copy}: ${number}\n`))
        await world.sleep(300)
      }
      await log.end('ended')
    }
    await Promise.all([1, 2, 3].map(print))
    const lines = await texts()
    for (const copy of [1, 2, 3])
      assert.deepEqual(
        lines.filter((text) => text.startsWith(`${copy}:`)),
        numbers.map((number) => `${copy}: ${number}`),
      )
  })

  play('goes on after its rows were damaged', async ({ engine, start, texts }) => {
    for (const text of ['one', 'two']) await start(1).end(text)
    const [head, first] = (await engine.list(logPrefix)).entries
    for (const row of [head, first]) await engine.put(row?.key ?? assert.fail(), Uint8Array.of(0xc1))
    await start(1).end('three')
    assert.deepEqual(await texts({ tail: 3 }), ['two', 'three'])
  })

  play(
    'is followed until the service is removed, and goes with it',
    async ({ world, system, engine, start, texts }) => {
      const followed = texts({ follow: true })
      for (const text of ['one', 'two']) {
        await start(1).end(text)
        await world.sleep(1_000)
      }
      await system.services.remove(path)
      await start(1).end('too late')
      assert.deepEqual(await followed, ['one', 'two'])
      assert.deepEqual((await engine.list(logPrefix)).entries, [])
    },
  )

  play('is removed later if its service was removed without it', async ({ system, engine, start, texts }) => {
    for (let row = 0; row < 150; row++) await start(1).end('old')
    await removeOrphanedLogs(engine)
    assert.equal((await texts()).length, 150)
    await engine.delete((await engine.list(rowPrefix)).entries[0]?.key ?? assert.fail())
    await system.keep(path, '/web.ts')
    assert.deepEqual(await texts(), [])
    await removeOrphanedLogs(engine)
    assert.deepEqual((await engine.list(logPrefix)).entries, [])
  })
})
