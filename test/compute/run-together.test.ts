/** `system.runTogether` with real processes. */
import assert from 'node:assert/strict'
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { Surveyor } from '../../src/admin/problems/problem-survey.ts'
import { join as joinSystem, type System, type TogetherProgram } from '../../src/cardumen.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { until } from '../support/until.ts'

describe('programs that start together', () => {
  const box = new Sandbox()
  const patient = { timeoutMs: Number.POSITIVE_INFINITY }
  let caller: System
  /** Creates the file that its argument names, and copies its input to its output. */
  let module: string
  before(async () => {
    caller = await member('caller')
    for (const name of ['a', 'b']) await box.member(name)
    module = join(caller.stateFolder, 'copy.cjs')
    const source = `if (process.argv[2]) require('node:fs').writeFileSync(process.argv[2], '')
      process.stdin.pipe(process.stdout)`
    writeFileSync(module, source)
  })
  after(() => box[Symbol.asyncDispose]())

  /** Unlike those of the sandbox, it does not offer to run programs. */
  async function member(name: string): Promise<System> {
    const system = await joinSystem({ home: box.home, name })
    box.use(system)
    return system
  }

  async function waits(): Promise<string[]> {
    await using surveyor = new Surveyor(caller.stateFolder, caller)
    const { problems } = await surveyor.survey(undefined, Date.now() + 60_000)
    return problems.filter(({ kind }) => kind === 'programs-waiting').map(({ summary }) => summary)
  }

  it('run on different members, in the given order and with their own input', async () => {
    const programs = await caller.runTogether([
      { module, stdin: 'one' },
      { module, stdin: 'two', on: 'a' },
    ])
    const results = programs.map(async (each) => [each.memberId, await each.stdout.text(), (await each.exit).code])
    assert.deepEqual(await Promise.all(results), [
      ['b', 'one', 0],
      ['a', 'two', 0],
    ])
  })

  it('do not load their module while they are only reserved', async () => {
    const mark = join(caller.stateFolder, 'reserved')
    const reserved = await caller.run(module, { args: [mark], stdin: '', startsSuspended: true })
    await (await caller.run(module, { stdin: '' })).exit
    assert.deepEqual([(await reserved.info()).state, existsSync(mark)], ['suspended', false])
    await reserved.resume()
    assert.deepEqual([(await reserved.exit).code, existsSync(mark)], [0, true])
  })

  it('can be modules that were sent, and user processes', async () => {
    const sent = new URL('./fixtures/echo-program.ts', import.meta.url)
    const program = {
      module: sent,
      stdin: 'sent',
      bundle: await caller.internals.compute.bundles.storeBriefly(sent.href),
    }
    for (const { stdout } of await caller.runTogether([program, { ...program, kind: 'user' }]))
      assert.match(await stdout.text(), /SENT/)
  })

  it('neither run nor take their input if one cannot start', async () => {
    const mark = join(caller.stateFolder, 'refused')
    let isRead = false
    async function* stdin(): AsyncGenerator<string> {
      isRead = true
      yield 'one'
    }
    const starting = caller.runTogether([{ module, args: [mark], stdin: stdin() }, { module: `${module}.missing` }])
    await assert.rejects(starting, { code: 'process-failed', executed: 'no' })
    assert.deepEqual([existsSync(mark), isRead], [false, false])
  })

  it('outlive one that exits, but not one that is killed', async () => {
    const [first, second] = await caller.runTogether([{ module, stdin: '' }, { module }])
    await first.exit
    await second.endInput()
    assert.equal((await second.exit).code, 0)
    const [killed, other] = await caller.runTogether([{ module }, { module }])
    await killed.kill()
    assert.equal((await other.exit).signal, 'SIGKILL')
  })

  it('say how many members are missing, and can be cancelled', async () => {
    const three = [{ module }, { module }, { module }]
    await assert.rejects(caller.runTogether(three, { timeoutMs: 0 }), { code: 'timed-out', message: /only 2 of 3/ })
    const stopper = new AbortController()
    const starting = caller.runTogether(three, { ...patient, signal: stopper.signal })
    stopper.abort()
    await assert.rejects(starting, { code: 'cancelled', executed: 'no' })
  })

  it('wait for a member as a listed problem, and end when it goes', async () => {
    const starting = caller.runTogether([{ module }, { module }, { module }], patient)
    await until(async () => (await waits()).includes('Waiting to start together: 3 programs of caller'))
    const offer = await (await member('c')).offerRun({ threads: 1 })
    const programs = await starting
    await until(async () => (await waits()).length === 0)
    await offer.close()
    for (const { memberId, exit } of programs) if (memberId !== 'c') assert.equal((await exit).signal, 'SIGKILL')
  })

  it('are refused if the list is malformed', async () => {
    const lists: unknown[] = [
      undefined,
      [],
      [module],
      [null],
      Array.from({ length: 65 }, () => ({ module })),
      [{ module, detached: true }],
      [{ module, signal: AbortSignal.abort() }],
      [
        { module, on: 'a' },
        { module, on: 'a' },
      ],
    ]
    for (const list of lists)
      await assert.rejects(caller.runTogether(list as TogetherProgram[]), { code: 'option-invalid' })
    await assert.rejects(caller.runTogether([{ module }], { timeoutMs: -1 }), { code: 'option-invalid' })
  })
})
