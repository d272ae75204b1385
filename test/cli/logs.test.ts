/** `cardumen logs`, with a real daemon, a service that crashes, and runs. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { defineWork, join, step, type System } from '../../src/cardumen.ts'
import { logPrefix } from '../../src/compute/keeper/log-rows.ts'
import { rowPrefix } from '../../src/compute/keeper/rows.ts'
import { longTimeout, projectIn } from '../compute/fixtures/kept.ts'
import { slow } from '../support/effort.ts'
import { until } from '../support/until.ts'
import { ended, Sandbox } from './fixtures/sandbox.ts'

const crashing = `console.log('\\u001b[32mready\\u001b[0m\\u001b[2J'); process.exitCode = 3`
const quiet = new console.Console({ write: () => true } as never, undefined, false)
const work = defineWork('shop', {
  async order(): Promise<void> {
    await step('reserve', () => quiet.log('\u001B[1mreserved\u001B[22m\nall of it'))
    await step('charge', () => quiet.error('declined'))
    throw new Error('The card was declined.')
  },
})

describe('cardumen logs', slow, () => {
  let sandbox: Sandbox
  let system: System
  let write: (file: string, text: string) => string

  async function logs(...args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await sandbox.run(['logs', ...args])
    assert.equal(code, 0, stderr)
    return stdout
  }

  async function crash(path: string, text: string, failuresMax: number): Promise<void> {
    await system.keep(path, write(`${path.replaceAll('/', '')}.js`, text), { ...longTimeout, failuresMax })
    await assert.rejects(system.services.whenRunning(path), { code: 'service-failed' })
    const ends = async (): Promise<number> => (await logs(path)).split('the copy exited').length - 1
    await until(async () => (await ends()) === failuresMax, 'the last lines are stored')
  }

  before(async () => {
    sandbox = new Sandbox()
    write = projectIn(sandbox.folder)
    assert.equal((await sandbox.run(['up', '--members', '1', '--threads', '1'])).code, 0)
    system = await join({ home: sandbox.home, leaseTtlMs: 120_000 })
    sandbox.use(system)
    await system.serve(work)
    await assert.rejects((await system.open(work).order.with({ key: 'order-1' }).start()).result())
    await crash('/s/web', crashing, 2)
  })
  after(() => sandbox[Symbol.asyncDispose]())

  it('prints all copies of a service, with colours only where they are wanted', async () => {
    const copy = (number: number): string =>
      ['system  version 1 starts under \\S+', 'stdout  ready', 'system  the copy exited with code 3']
        .map((line) => `\\S+Z  \\S+#${number}  ${line}\n`)
        .join('')
    assert.match(await logs('/s/web'), new RegExp(`^${copy(1)}${copy(2)}$`))
    assert.match(await logs('/s/web/', '--copy', '1', '--since', '2000-01-01'), new RegExp(`^${copy(1)}$`))
    assert.equal(await logs('/s/web', '--since', '2999-01-01T00:00Z'), '')
    assert.equal(await logs('/s/web', '--raw', '-n', '2', '--since', '1h'), 'ready\nthe copy exited with code 3\n')
    const coloured = await sandbox.run(['logs', '/s/web', '--raw', '-n', '2'], { env: { FORCE_COLOR: '1' } })
    assert.equal(coloured.stdout.split('\n')[0], '\u001B[32mready\u001B[0m')
    const line = await sandbox.json(['logs', '/s/web', '--tail', '1'])
    assert.partialDeepStrictEqual(line, { service: '/s/web', offset: 6, copy: 2, version: 1, stream: 'system' })
    assert.equal((await sandbox.run(['service', 'logs', '/s/web'])).stdout, await logs('/s/web'))
    assert.partialDeepStrictEqual(await sandbox.json(['service', 'logs', '/s/web']), { failure: 'exited with code 3' })
  })

  it('prints a run, or one of its steps', async () => {
    assert.match(
      await logs('order-1', '-f'),
      /^\S+ +log +reserve +reserved\n.* all of it\n\S+ +error +charge +declined\n$/,
    )
    assert.equal(await logs('order-1', '--raw', '--tail', '1'), 'declined\n')
    const coloured = await sandbox.run(['logs', 'order-1', '--raw', '--step', 'reserve'], { env: { FORCE_COLOR: '1' } })
    assert.equal(coloured.stdout, '\u001B[1mreserved\u001B[0m\nall of it\n')
    assert.match(
      (await sandbox.run(['logs', 'order-1', '--step', 'ship'])).stderr,
      /Other steps have some: reserve, charge/,
    )
  })

  it('without an argument, prints every service and names the runs that have failed', async () => {
    const { stdout, stderr } = await sandbox.run(['logs'])
    assert.match(stdout, /^\S+ +\/s\/web +\S+#2 +stdout +ready$/m)
    assert.match(stderr, /A run has failed: cardumen logs order-1/)
  })

  it('says what is wrong with its arguments', async () => {
    for (const [args, code, message] of [
      [['web'], 1, /no run or kept service "web"[^]*cardumen logs \/s\/web/],
      [['/s/none'], 1, /name-unknown[^]*cardumen service ls/],
      [['/s/web', '--step', 'a'], 2, /is a service/],
      [['order-1', '--copy', '1'], 2, /is a run/],
      [['--step', 'a'], 2, /needs the key of a run/],
      [['/s/web', '--since', 'monday'], 2, /Give an age/],
    ] as const) {
      const result = await sandbox.run(['logs', ...args])
      assert.equal(result.code, code, result.stderr)
      assert.match(result.stderr, message)
    }
  })

  it('completes services and runs', async () => {
    const words = async (): Promise<string> => (await sandbox.run(['completion', '--words', '--', 'logs', ''])).stdout
    await until(async () => (await words()) === 'words\n/s/web\norder-1\n', 'both are offered')
  })

  it('follows a service through a flood and a crash, until it is removed', async () => {
    const flood = `console.error(('x'.repeat(99) + '\\n').repeat(50_000) + 'the last words'); process.exitCode = 1`
    await crash('/s/loud', flood, 1)
    const follower = sandbox.start(['logs', '/s/loud', '--follow', '--tail', '2', '--raw'])
    const end = ended(follower)
    let printed = ''
    follower.stdout?.on('data', (chunk) => (printed += chunk))
    const lastLines = 'the last words\nthe copy exited with code 1\n'
    await until(() => printed === lastLines, 'it has printed what is stored')
    await assert.rejects(system.services.restart('/s/loud'), { code: 'service-failed' })
    await until(() => printed.split(lastLines).length === 3, 'it has printed the second crash')
    await system.services.remove('/s/loud')
    assert.partialDeepStrictEqual(await end, { code: 0 })
    assert.match(printed, /^\d+ lines were dropped/m)
  })

  it('leaves no log behind when only the rows of the service are removed', async () => {
    const { engine } = system.internals.member
    assert.notDeepEqual((await engine.list(logPrefix)).entries, [])
    for (const { key } of (await engine.list(rowPrefix)).entries) await engine.delete(key)
    await until(async () => (await engine.list(logPrefix)).entries.length === 0, 'the daemon has removed the log')
  })
})
