/** What a real member tells its logger. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { defineWork, join, type Logger } from 'cardumen'
import { slow } from '../support/effort.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { until } from '../support/until.ts'

const queue = '/queues/mails'
const mails = defineWork('mails', { send: (cause: string) => Promise.reject(new Error(cause)) })

function loggerInto(lines: string[], prefix = ''): Logger {
  const add = (text: string): number => lines.push(prefix + text)
  return { warn: add, error: add, child: ({ state }) => loggerInto(lines, `[${state}] `) }
}

describe('the logger of a member', () => {
  it('gets a line for each run that fails or stops, and the sum of a flood', slow, async () => {
    using folder = temporaryFolder()
    const lines: string[] = []
    await using system = await join({ home: folder.path, logger: loggerInto(lines) })
    await system.serve(mails)
    const module = system.import<typeof import('./fixtures/failing.ts') & { gone(): void }>(
      new URL('./fixtures/failing.ts', import.meta.url),
    )
    await assert.rejects((await module.fail.with({ key: 'a', queue, attempts: 2 }).start()).result())
    await assert.rejects((await module.gone.with({ key: 'b' }).start()).result())
    const { send } = system.open(mails)
    await assert.rejects(send.with({ key: 'c' })('two\nlines '.repeat(20_000)))
    await until(() => lines.length === 3)
    await Promise.allSettled(Array.from({ length: 99 }, () => send.with({ queue })('down')))
    await system.close()
    assert.match(lines[0] ?? '', /^\[failed\] The run "a" of fail in .*failing.* failed: attempt 2 of 2$/)
    assert.match(lines[1] ?? '', /^\[stopped\] The run "b" of gone in .* stopped: /)
    assert.match(lines[2] ?? '', /"c" of send in work:mails failed: two lines two.*…$/)
    assert.match(lines.slice(22).join('\n'), /^\[failed\] 80 more runs of send in work:mails failed .*: down$/)
  })

  it('leaves its line to stderr if it throws', async ({ mock }) => {
    using folder = temporaryFolder()
    const printed = mock.method(console, 'error', () => undefined)
    await using system = await join({ home: folder.path, logger: { warn: assert.fail, error: assert.fail } })
    await system.serve(mails)
    await assert.rejects(system.open(mails).send.with({ key: 'a' })('down'), /down/)
    await system.close()
    assert.deepEqual(
      printed.mock.calls.map((call) => call.arguments),
      [['cardumen: The run "a" of send in work:mails failed: down']],
    )
  })

  it('is told of root causes, of a new end in the past, and of a hook that ends during the closing', slow, async () => {
    using folder = temporaryFolder()
    const lines: string[] = []
    await using system = await join({ home: folder.path, logger: loggerInto(lines) })
    const cause = new AggregateError([new Error('connect ECONNREFUSED')])
    const pages = defineWork('pages', { load: () => Promise.reject(new TypeError('fetch failed', { cause })) })
    await system.serve(pages, { onFailed: () => setTimeout(200).then(() => assert.fail('late')) })
    const { load } = system.open(pages)
    for (const endAtMs of [60_000, 60_000]) await system.schedule('/schedules/a', { every: 1_000 }, load, { endAtMs })
    await assert.rejects(load())
    await system.close()
    assert.match(lines[0] ?? '', /The schedule of load has already ended, at 1970/)
    assert.match(lines[1] ?? '', /failed: fetch failed \(connect ECONNREFUSED\)$/)
    assert.match(lines[2] ?? '', /The hook onFailed .*: late$/)
  })

  it('is warned of a call that waits for a paused queue', slow, async () => {
    using folder = temporaryFolder()
    const lines: string[] = []
    await using system = await join({ home: folder.path, logger: loggerInto(lines) })
    await system.serve(mails)
    await system.queue(queue).pause()
    const call = assert.rejects(system.open(mails).send.with({ queue })('down'), /down/)
    await until(() => lines.some((line) => line.includes(`the queue ${queue} is paused`)))
    await system.queue(queue).resume()
    await call
  })
})
