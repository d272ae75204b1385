/** The formats of a daemon's log. Those of the agent and of `host serve` are in `enrolment/lives-of-hosts.test.ts`. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { join as joinPath } from 'node:path'
import { describe, it } from 'node:test'
import { join, up } from '../../../../src/cardumen.ts'
import { isAlive, Sandbox } from '../../../cli/fixtures/sandbox.ts'
import { slow } from '../../../support/effort.ts'
import { until } from '../../../support/until.ts'
import type * as Noise from './fixtures/noise.ts'
import { hostile } from './fixtures/noise.ts'

type LogRecord = Readonly<Record<string, string | number>>

const logPathOf = ({ home }: Sandbox): string => joinPath(home, 'main', 'logs', 'm1.log')
const logOf = (sandbox: Sandbox): string => readFileSync(logPathOf(sandbox), 'utf8')

function recordsOf(sandbox: Sandbox): LogRecord[] {
  return logOf(sandbox)
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as LogRecord)
}

describe("a daemon's log", () => {
  it('has one JSON object for each line with --log-format json, also for the output of jobs', async () => {
    await using sandbox = new Sandbox()
    const [daemon] = await sandbox.json<{ pid: number }[]>(['up', '--members', '1', '--log-format', 'json'])
    await using system = await join({ home: sandbox.home })
    await system.import<typeof Noise>(new URL('fixtures/noise.ts', import.meta.url), { on: 'm1' }).print()
    await until(() => ['last line', 'two'].every((text) => logOf(sandbox).includes(text)), 'the output')
    await sandbox.run(['down'])
    const records = recordsOf(sandbox)
    for (const { time, member, pid } of records)
      assert.deepEqual([new Date(time ?? '').toISOString(), member, pid], [time, 'm1', daemon?.pid])
    const told = (stream: string | undefined): string[] =>
      records.filter((each) => each['stream'] === stream).map(({ level, message }) => `${level} ${message}`)
    assert.deepEqual(
      told('stdout'),
      [hostile, 'año', 'x'.repeat(70_000), 'last line', 'without an end'].map((text) => `info ${text}`),
    )
    assert.ok(told('stderr').includes('warn two\nlines'))
    assert.ok(records.some(({ message, address }) => message === `joined as ${address}, pid ${daemon?.pid}`))
    assert.ok(told(undefined).includes('info left'))
  })

  it('is JSON with CARDUMEN_LOG_FORMAT, and ends with the uncaught error that ends the daemon', slow, async () => {
    await using sandbox = new Sandbox()
    const preload = new URL('fixtures/crash-on-signal.ts', import.meta.url)
    const env = { CARDUMEN_LOG_FORMAT: 'json', NODE_OPTIONS: `--import ${preload.href}` }
    const { code, stderr } = await sandbox.shell('cardumen up --members 1', { env })
    assert.equal(code, 0, stderr)
    const pid = await sandbox.pidOf('m1')
    process.kill(pid, 'SIGUSR2')
    await until(() => !isAlive(pid), 'the daemon has ended')
    const { level, message, stack } = recordsOf(sandbox).at(-1) ?? {}
    assert.deepEqual([level, message], ['error', 'ended by an uncaught error: RangeError: planted'])
    assert.match(String(stack), /crash-on-signal/)
  })

  it('is text if the flag says so, whatever the variable says', slow, async () => {
    await using sandbox = new Sandbox()
    await sandbox.run(['up', '--members', '1', '--log-format', 'text'], { env: { CARDUMEN_LOG_FORMAT: 'json' } })
    await until(() => /^\d{4}-\S+Z m1 joined as m1#\d+, pid \d+$/m.test(logOf(sandbox)), 'the first line')
  })

  it('has no other format, and no daemon is started for one', async () => {
    await using sandbox = new Sandbox()
    assert.match((await sandbox.run(['up', '--log-format', 'xml'])).stderr, /text, json/)
    const { code, stderr } = await sandbox.run(['up'], { env: { CARDUMEN_LOG_FORMAT: 'xml' } })
    assert.notEqual(code, 0)
    assert.match(stderr, /CARDUMEN_LOG_FORMAT.*"text" or "json"/)
    await assert.rejects(up({ home: sandbox.home, logFormat: 'xml' as never }), { code: 'option-invalid' })
    assert.ok(!existsSync(logPathOf(sandbox)))
  })
})
