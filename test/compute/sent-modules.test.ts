/** Modules that host `a` sends to host `b`, with real daemons and etcd. Only `b` offers to run anything. */
import assert from 'node:assert/strict'
import { existsSync, globSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join as joinPath } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { defineService, join, type System } from '../../src/cardumen.ts'
import type { ProgramOptions } from '../../src/compute/programs/remote-program.ts'
import { isAlive } from '../cli/fixtures/sandbox.ts'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { assertFails, type Machine, Machines } from '../hosts/enrolment/fixtures/machines.ts'
import { until } from '../support/until.ts'
import { withTimeToBegin } from '../support/eventually.ts'

interface Shop {
  rate(item?: unknown): string
  rates(): Generator<string>
  pid(): number
  attempts(outside: string): Record<string, string>
  fail(): void
  crash(): void
  loop(): void
  inThread(): number
  joins(): string[]
}

const shopText = `import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { value } from './rate.ts'
export function fail(): void { throw new Error('on purpose') }
export const rate = (): string => value + (process.permission ? ' confined' : ' free')
export function* rates() { yield rate(); yield rate() }
export const pid = () => process.pid
export const crash = () => process.kill(process.pid, 'SIGKILL')
export const loop = () => { for (;;); }
export async function inThread() {
  const { Thread } = await import('cardumen/threads')
  const thread = new Thread(new URL('./rate.ts', import.meta.url), 'twice', { args: [2] })
  thread.start()
  return await thread.join()
}
export async function joins() {
  const { jobSystem, join } = await import('cardumen')
  const uses = [join({ name: 'own' }), join(), jobSystem().lock('/lock').holdAsync()]
  return await Promise.all(uses.map((use) => use.then(() => 'done', (error) => error.code)))
}
const outcomeOf = (attempt) => { try { attempt(); return 'done' } catch (error) { return error.code } }
export const attempts = (outside) => ({
  read: outcomeOf(() => readFileSync(outside + '/package.json')),
  write: outcomeOf(() => writeFileSync(outside + '/written', '')),
  writeState: outcomeOf(() => writeFileSync(outside + '/.cardumen/main/host.json', '', { flag: 'a' })),
  writeOwn: outcomeOf(() => writeFileSync(import.meta.filename + '.new', '')),
  spawn: outcomeOf(() => execFileSync(process.execPath, ['--version'])),
  temporary: outcomeOf(() => writeFileSync(tmpdir() + '/written', '')),
  credentials: outcomeOf(() => readFileSync(outside + '/.cardumen/main/host.json')),
})
if (import.meta.main) console.log(process.argv[2] ? JSON.stringify(attempts(process.argv[2])) : rate())
`
const rateText = (rate: number): string => `export const value = ${rate}\nexport const twice = (n) => 2 * n`

describe('a module that is sent to another host', slowWithEtcd, () => {
  let machines: Machines
  let a: Machine
  let b: Machine
  let system: System
  let path: string

  const shop = (options = {}) => system.import<Shop>(path, options)
  const outputOf = async (module: string, options?: ProgramOptions): Promise<string> => {
    const program = await system.run(module, options)
    const [stdout, stderr] = await Promise.all([program.stdout.text(), program.stderr.text()])
    return (stdout + stderr).trim()
  }
  const ways: Record<string, (options?: { sendCode: boolean }) => Promise<unknown>> = {
    call: (options) => shop(options).rate(),
    map: async (options) => [...new Set(await shop(options).rate.map(Array.from({ length: 50 })))].join(),
    generator: async (options) => [...new Set(await Array.fromAsync(shop(options).rates()))].join(),
    program: (options) => outputOf(path, options),
  }
  const assertEveryWay = async (expected: string): Promise<void> => {
    for (const [way, run] of Object.entries(ways)) assert.equal(await run(), expected, way)
  }
  const filesOn = (machine: Machine, pattern: string): string[] => globSync(joinPath(machine.stateFolder, pattern))
  const runners = (): string[] => system.internals.member.servers('run').map(({ address }) => address)
  const restart = async (stop: () => Promise<unknown>, env = {}): Promise<void> => {
    const [old] = runners()
    await stop()
    await b.output(['up', '--members', '1', '--threads', '1'], { env })
    await until(() => runners().length === 1 && runners()[0] !== old, 'b is back')
  }

  before(async () => {
    machines = new Machines()
    a = await machines.init()
    b = await machines.join('b', 1)
    system = await join({ home: a.home, leaseTtlMs: 60_000 })
    path = a.write('shop.ts', shopText)
    a.write('rate.ts', rateText(1))
    await until(() => runners().length === 1, 'b offers to run jobs')
  })
  after(async () => {
    await system?.close()
    await machines[Symbol.asyncDispose]()
  })

  it('runs where it is missing, and is fetched once', async () => {
    assert.equal(await shop().rate(), '1 confined')
    const archives = (): number[] => filesOn(b, 'contents/*/[0-9a-f][0-9a-f]*').map((file) => statSync(file).ctimeMs)
    const unpacked = (): number[] => filesOn(b, 'bundles/*/head').map((file) => statSync(file).ctimeMs)
    const first = [archives(), unpacked()]
    await assertEveryWay('1 confined')
    assert.deepEqual([archives(), unpacked()], first)
    assert.equal(first.flat().length, 2)
  })

  it('cannot join as a job, not through the member of its thread either', async () => {
    assert.deepEqual(await shop().joins(), ['ERR_ACCESS_DENIED', 'ERR_ACCESS_DENIED', 'ERR_ACCESS_DENIED'])
  })

  it('is not sent if its caller says so', async () => {
    for (const [way, run] of Object.entries(ways))
      await assert.rejects(run({ sendCode: false }), { code: 'module-differs', executed: 'no' }, way)
  })

  it('cannot read or write outside its bundle, or start a process', async () => {
    const denied = 'ERR_ACCESS_DENIED'
    const both = { read: denied, write: denied, writeState: denied, writeOwn: denied, spawn: denied, temporary: 'done' }
    assert.deepEqual(await shop().attempts(b.folder), { ...both, credentials: denied })
    const env = { NODE_OPTIONS: '--allow-child-process' }
    assert.deepEqual(JSON.parse(await outputOf(path, { args: [b.folder], env })), { ...both, credentials: 'done' })
    const asUser = await outputOf(path, { kind: 'user', args: [b.folder], env })
    assert.deepEqual(JSON.parse(asUser), { ...both, credentials: denied })
    assert.equal(existsSync(joinPath(b.folder, 'written')), false)
  })

  it('keeps the lines of its stack traces, and can start threads', async () => {
    await assert.rejects(shop().fail(), ({ cause }: { cause: Error }) => /\/shop\.ts:5:/.test(cause.stack ?? ''))
    assert.equal(await shop().inThread(), 4)
  })

  it('fails the job whose process crashes or never returns, and runs the next in a new one', async () => {
    await assert.rejects(shop().crash(), { code: 'worker-exited', executed: 'unknown', message: /SIGKILL/ })
    const { pid, loop } = shop()
    const looping = await pid()
    await withTimeToBegin(async (timeoutMs) => {
      const call = loop.with({ timeoutMs })()
      await assert.rejects(call, { code: 'timed-out' })
      return await call.then(
        () => false,
        ({ executed }: { executed: string }) => executed !== 'no',
      )
    })
    await until(() => !isAlive(looping), 'the process has ended')
    assert.equal(await shop().rate(), '1 confined')
  })

  it('reports a syntax error, and says why a module cannot be sent', async () => {
    const broken = a.write('broken.ts', 'export const rate = (')
    await assert.rejects(system.import<Shop>(broken).rate(), { code: 'module-failed', executed: 'no' })
    assert.match(await outputOf(broken), /broken\.ts:1.*SyntaxError/s)
    a.write('broken.ts', 'export const rate = (name) => import(name)')
    const message =
      /broken\.ts does not exist on host b\. The module cannot be sent: broken\.ts imports a computed name/
    await assert.rejects(system.import<Shop>(broken).rate(), { code: 'module-differs', executed: 'no', message })
    await assert.rejects(outputOf(broken), { code: 'module-differs', executed: 'no', message })
    await assert.rejects(system.keep('/services/broken', broken), {
      code: 'module-differs',
      message: /cannot be stored with its imports: broken\.ts imports a computed name/,
      hint: /even on one machine/,
    })
  })

  it('joins and serves, stores large values and files, and has its own jobs confined', async () => {
    const server = a.write(
      'server.ts',
      `import { defineService, join } from 'cardumen'
      const system = await join({ leaseTtlMs: 600_000 })
      const { rate } = system.import(new URL('./shop.ts', import.meta.url))
      const stored = await system.internals.contents.store(new Uint8Array(100_000), 'holder')
      const size = (await system.internals.contents.load(stored)).length
      await system.serve(defineService('shop', { rate: { right: 'read' } }), { rate: () => {} }, { name: 'shop' })
      await system.files.put('/confined', [new Uint8Array(3_000_000)])
      await system.files.put('/cached', 'text')
      const handle = await system.files.open('/cached', { cache: 'client-disk' })
      await handle.read()
      await handle.close()
      if ((await system.internals.contents.cache.files.list()).length === 0) throw new Error('Nothing is cached.')
      console.log(size, (await system.files.read('/confined')).length, await rate())`,
    )
    const program = await system.run(server)
    const output = program.stdout[Symbol.asyncIterator]()
    const { value } = await output.next()
    assert.equal(value ? Buffer.from(value).toString() : await program.stderr.text(), '100000 3000000 1 confined\n')
    assert.equal((await system.files.read('/confined')).length, 3_000_000)
    await until(() => system.internals.member.servers('shop').length === 1, 'the service is seen')
    await system.open(defineService('shop', { rate: { right: 'read' } })).rate()
    await program.kill('SIGKILL')
    await until(
      () => system.internals.member.servers('shop').length === 0,
      'its death is noticed before its lease ends',
    )
  })

  it("runs in the stored version after an edit, and unconfined only on its sender's host", async () => {
    a.write('rate.ts', rateText(2))
    const bundle = await system.internals.compute.bundles.store(path, 'holder')
    a.write('rate.ts', rateText(3))
    assert.equal(await outputOf(path, { bundle }), '2 confined')
    assert.equal(await outputOf(path, { bundle, on: system.name }), '2 free')
  })

  it('is fetched again if its files are corrupt, and does not run if every copy is', async () => {
    const bundle = await system.internals.compute.bundles.store(path, 'holder')
    assert.equal(await outputOf(path, { bundle }), '3 confined')
    const corrupt = (machine: Machine): void => {
      const { digest } = bundle
      for (const file of [`contents/*/${digest}`, `bundles/${digest}*/files/rate.ts`].flatMap((each) =>
        filesOn(machine, each),
      ))
        writeFileSync(file, readFileSync(file, 'latin1').replace('value = 3', 'value = 9'), 'latin1')
    }
    corrupt(b)
    assert.equal(await outputOf(path, { bundle }), '3 confined')
    for (const machine of [a, b]) corrupt(machine)
    await assert.rejects(outputOf(path, { bundle }), { code: 'content-missing' })
  })

  it('stays with its version during a map, and follows edits between calls', async () => {
    a.write('rate.ts', rateText(4))
    const { rate } = shop()
    const onProgress = (): void => void a.write('rate.ts', rateText(5))
    assert.equal(await rate(), '4 confined')
    assert.deepEqual(await rate.map([1, 2], { concurrency: 1, onProgress }), ['4 confined', '4 confined'])
    assert.equal(await rate(), '5 confined')
  })

  it('replaces the old version of a host that comes back, until the host has the right one', async () => {
    const { rate, pid } = shop()
    const confined = await pid()
    b.write('shop.ts', shopText)
    b.write('rate.ts', rateText(1))
    await restart(() => b.switchOff())
    await until(() => !isAlive(confined), 'the confined process has ended with its member')
    await assertEveryWay('5 confined')
    assert.equal(await rate(), '5 confined')
    b.write('rate.ts', rateText(5))
    await until(async () => (await rate()) === '5 free', 'the own copy runs')
  })

  it('is refused by a host that accepts no code', async () => {
    rmSync(joinPath(b.folder, 'rate.ts'))
    await restart(() => b.output(['down']), { CARDUMEN_ACCEPT_CODE: 'no' })
    const message = /rate\.ts does not exist on host b\. The module cannot be sent: b\.m1 refuses code from other hosts/
    for (const [way, run] of Object.entries(ways))
      await assert.rejects(run(), { code: 'module-differs', executed: 'no', message }, way)
    await assertFails(a.run(['run', 'shop.ts']), message)
  })
})
