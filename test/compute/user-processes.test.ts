/** Real user processes, which another member runs. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { after, before, describe, it } from 'node:test'
import { whenAborted } from '../../src/base/signal.ts'
import {
  type Capability,
  FaultHandler,
  join,
  type ProgramOptions,
  type System,
  userSystem,
} from '../../src/cardumen.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { slow } from '../support/effort.ts'
import { until } from '../support/until.ts'
import { projectIn } from './fixtures/kept.ts'
import { Desk } from './fixtures/user-desk.ts'

describe('a user process', () => {
  const sandbox = new Sandbox()
  const write = projectIn(sandbox.folder)
  const copy = (name: string): string => write(name, readFileSync(new URL(`fixtures/${name}`, import.meta.url), 'utf8'))
  copy('user-desk.ts')
  const module = copy('user-program.ts')
  let system: System
  before(async () => {
    await sandbox.member('m1')
    system = await join({ home: sandbox.home })
    sandbox.use(system)
    await until(() => system.internals.member.servers('run').length === 1, 'the member is seen')
  })
  after(() => sandbox[Symbol.asyncDispose]())

  async function outcomesOf(act: string, options: ProgramOptions = {}): Promise<Record<string, unknown>> {
    const args = [act, system.stateFolder, write('.env', 'SECRET=1')]
    const program = await system.run(module, { kind: 'user', args, ...options })
    const [output, errors, { code }] = await Promise.all([program.stdout.text(), program.stderr.text(), program.exit])
    assert.equal(code, 0, errors)
    return JSON.parse(output) as Record<string, unknown>
  }

  async function serveDesk(): Promise<{ desk: Capability; cancelled: Promise<void> }> {
    const [arrived, cancelled] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const { capability }: { capability: Capability } = await system.serve(Desk, {
      echo: (value) => value,
      async *count() {
        for (let item = 0; ; item++) yield item
      },
      fail: () => Promise.reject(new Error('on purpose')),
      wait: async (_, { signal }) => {
        arrived.resolve()
        await new Promise<void>((resolve) => whenAborted(signal, resolve))
        cancelled.resolve()
        // An answer could overtake the caller's own timeout.
        await new Promise(() => undefined)
      },
      awaited: () => arrived.promise,
      upgrade: (): Capability => capability,
      change: () => undefined,
    })
    return { desk: capability.restrict({ rights: 'read' }), cancelled: cancelled.promise }
  }

  it('calls with the capabilities that it has, and within their rights', slow, async () => {
    const { desk } = await serveDesk()
    assert.deepEqual(await outcomesOf('call', { capabilities: { desk } }), {
      many: [1, 2, 3],
      large: 999_999,
      huge: 'too-large',
      stream: 100,
      fail: 'handler-failed',
      change: 'right-missing',
      upgraded: 'done',
      standard: 'string',
      name: 'option-invalid',
      late: 'timed-out',
      cancelled: 'cancelled',
    })
  })

  it('inherits neither capabilities nor variables', slow, async () => {
    process.env['SECRET_OF_THE_MEMBER'] = 'secret'
    const { capabilities, variables } = await outcomesOf('inherit', { env: { GIVEN: 'yes' } })
    const { GIVEN, SECRET_OF_THE_MEMBER, CARDUMEN_HOME, CARDUMEN_ENGINE } = variables as Record<string, string>
    assert.deepEqual([capabilities, GIVEN], [[], 'yes'])
    assert.deepEqual([SECRET_OF_THE_MEMBER, CARDUMEN_HOME, CARDUMEN_ENGINE], [undefined, undefined, undefined])
  })

  it('cannot join, open the engine, or leave its folders', async () => {
    const denied = ['state', 'project', 'link', 'write', 'thread', 'process'].map((name) => [name, 'ERR_ACCESS_DENIED'])
    assert.deepEqual(await outcomesOf('reach'), {
      join: 'right-missing',
      sqlite: 'ERR_UNKNOWN_BUILTIN_MODULE',
      ...Object.fromEntries(denied),
      temporary: 'done',
    })
  })

  it(
    'has its faults reported to a handler that it cannot see, and its calls cancelled when it ends',
    slow,
    async () => {
      const { desk, cancelled } = await serveDesk()
      const fault = Promise.withResolvers<string | undefined>()
      const handler = await system.serve(FaultHandler, {
        handle: ({ error }) => {
          fault.resolve(error?.message)
          return 'end'
        },
      })
      await system.run(module, { kind: 'user', args: ['crash'], capabilities: { desk }, faultsTo: handler.capability })
      assert.equal(await fault.promise, 'the handler is ""')
      await cancelled
    },
  )

  it('can be a CommonJS module', slow, async () => {
    const text = "require('cardumen').userSystem().then(({ environment }) => console.log(Object.keys(environment)))"
    const program = await system.run(write('plugin.cjs', text), { kind: 'user' })
    const [output, errors] = await Promise.all([program.stdout.text(), program.stderr.text()])
    assert.equal(output, '[]\n', errors)
  })

  it('is not started with options that would give it more', async () => {
    const invalid = { code: 'option-invalid' }
    await assert.rejects(system.run(module, { kind: 'User' as never }), invalid)
    await assert.rejects(system.run(module, { kind: 'user', workingFolder: sandbox.folder }), invalid)
    await assert.rejects(system.run(module, { kind: 'user', sendCode: false }), invalid)
    await assert.rejects(userSystem(), invalid)
  })
})
