/** The stack of a failed call shows the function of the program that awaits it, whatever was called. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { inspect } from 'node:util'
import { type CardumenError, defineService, type System } from '../../src/cardumen.ts'
import type { RemoteModule } from '../../src/compute/jobs/remote-module.ts'
import type * as Jobs from './fixtures/jobs.ts'
import { newSystem, type RunningSystem } from './fixtures/members.ts'

const Shop = defineService('shop', { order: {}, orders: { stream: true } })
const handlers = {
  order: () => {
    throw new Error('sold out')
  },
  async *orders() {
    yield
    throw new Error('closed for today')
  },
}

describe('the stack of a failed call', () => {
  let running: RunningSystem
  let system: System
  let jobs: RemoteModule<typeof Jobs>

  before(async () => {
    running = await newSystem(true)
    system = running.caller
    jobs = running.client.importModule<typeof Jobs>(new URL('./fixtures/jobs.ts', import.meta.url))
    await system.serve(Shop, handlers, { name: 'shop' })
  })
  after(() => running[Symbol.asyncDispose]())

  const calls: Readonly<Record<string, () => Promise<unknown>>> = {
    'an operation': async () => await system.open(Shop, 'shop').order(),
    'an operation of a name that nobody serves': async () => await system.open(Shop, 'nobody').order(),
    'an operation by a path': async () => await system.open(Shop, '/nothing/there').order(),
    'a stream': async () => await all(system.open(Shop, 'shop').orders()),
    'a function elsewhere': async () => await jobs.failWith('no'),
    'a function elsewhere whose argument cannot travel': async () => await jobs.echo(() => 1),
    'a function over many items': async () => await jobs.failWith.map(['no']),
    'an iteration over many items': async () => await all(jobs.failWith.map(['no'])),
    'a look-up in the directory': async () => await system.directory.lookup('/nothing/there'),
    'a program that cannot be started': async () => await running.client.runProgram('file:///nothing/there.ts'),
  }
  for (const [what, call] of Object.entries(calls)) {
    it(`shows who called ${what}`, async () => {
      const error = await failureOf(call)
      assert.match(error.stack ?? '', /^CardumenError: .+\n(.*\n)*.*call-sites\.test\.ts:\d+:\d+/)
      assert.doesNotMatch(inspect(error), /undefined/)
    })
  }

  it('is shown even if the error is caught without await', async () => {
    const error: unknown = await system
      .open(Shop, 'shop')
      .order()
      .catch((thrown: unknown) => thrown)
    assert.match((error as Error).stack ?? '', /call-sites\.test\.ts/)
  })
})

async function all(items: AsyncIterable<unknown>): Promise<void> {
  for await (const item of items) void item
}

async function failureOf(call: () => Promise<unknown>): Promise<CardumenError> {
  try {
    await call()
  } catch (error) {
    return error as CardumenError
  }
  return assert.fail('the call did not fail')
}
