/** What the judge's objections mean for retries and forks of whole runs. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { join, step } from '../../src/cardumen.ts'
import { connect } from '../../src/system/node/client/connect.ts'
import type { RetryOptions, RunHandle, StartOptions } from '../../src/work/run-types.ts'
import { defineWork } from '../../src/work/functions/interface.ts'
import type { System } from '../../src/system/system.ts'
import { playOnHosts } from '../../src/simulator/members/fixtures/on-hosts.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'

type Main = () => Promise<unknown>
type Functions = Record<string, Main> & { readonly main: Main }

interface Stage {
  readonly system: System
  readonly run: RunHandle
  /** Replaces the worker by one with a newer release. */
  readonly deploy: (functions: Functions) => Promise<void>
  /** Stops that worker. */
  readonly pause: () => void
}

let keys: string[] = []
let isDown = true

const noted = ({ key }: { key: string }): number => keys.push(key.replace('k/', ''))
const ship: Main = () => step('ship', () => assert.ok(!isDown))
const pack: Main = () => step.sleep('pack', 5_000)

/** Starts `main` during an outage, which ends after 2 s. Then `direct` is called. */
function play(
  first: Functions,
  direct: (stage: Stage) => Promise<void>,
  options: StartOptions = {},
  isDeclared = false,
) {
  const workOf = (functions: Functions) => defineWork('shop', functions, isDeclared ? { cleanups: 'declared' } : {})
  keys = []
  isDown = true
  return playOnHosts(
    (world) =>
      world.on('m1', async (system) => {
        const serve = (own: System, functions: Functions) => {
          own.internals.work.versions.release = own.name.slice(1)
          return own.serve(workOf(functions))
        }
        const served = await serve(system, first)
        const run = await system
          .open(workOf(first))
          .main.with({ key: 'k', ...options })
          .start()
        await system.sleep(2_000)
        isDown = false
        const deploy = async (functions: Functions): Promise<void> => {
          await world.on('m2', (own) => serve(own, functions))
          await served.close()
          await system.sleep(500)
        }
        await direct({ system, run, deploy, pause: () => world.pause('m2') })
      }),
    { members: 2 },
  )
}

async function refusalOf(run: RunHandle, options?: RetryOptions): Promise<string> {
  let text = ''
  assert.equal(await run.retry({ ...options, onUnchanged: ({ message }) => (text = message) }), false)
  return text
}

describe('a refund in catch', () => {
  const doubt = /would keep the result of step "charge", which step "refund" may have undone/
  const refunding = (work: Main) => async () => {
    await step('charge', noted)
    try {
      await work()
    } catch (error) {
      await step('refund', noted)
      throw error
    }
  }

  it('refuses a retry, and exactly the forks that would ship unpaid', () =>
    play({ main: refunding(ship) }, async ({ run }) => {
      assert.match(await refusalOf(run), /"refund"/)
      await assert.rejects(run.fork('ship'), doubt)
      await run.fork('ship', { force: true })
      for (const name of ['charge', 'refund']) await run.fork(name)
    }))

  const sequels: Record<string, Main> = {
    'throws an error of its own': () => Promise.reject(new Error('Refunded.')),
    returns: () => Promise.resolve('refunded'),
    waits: pack,
    'fails at another step': () => step('mail', () => assert.fail()),
  }
  for (const [title, sequel] of Object.entries(sequels))
    it(`refuses a fork if the function then ${title}`, () =>
      play({ main: () => refunding(ship)().catch(sequel) }, async ({ run }) => {
        await assert.rejects(run.fork('ship'), doubt)
        await run.fork('refund')
      }))

  it('is not suspected in the step that follows a race', () => {
    async function main(): Promise<void> {
      await step('charge', noted)
      await step('label', noted)
      await step.race('race', { slow: pack, fast: () => step('quote', noted) })
      await step('mail', noted)
    }
    return play({ main }, async ({ run }) => assert.ok((await run.fork('label')).isNew))
  })

  it('is an ordinary step if cleanups are declared', () =>
    play({ main: refunding(ship) }, async ({ run }) => assert.ok((await run.fork('ship')).isNew), {}, true))

  it('of a cancelled child stops the retry of its parent, once it has been run by name', () => {
    const child = refunding(pack)
    return play({ child, main: () => step.call('child', child) }, async ({ system, run }) => {
      await run.cancel()
      await assert.rejects(run.result())
      assert.match((await run.describe()).problem ?? '', /owes an undo. A cancellation skipped "refund"/)
      const owing = system.runs.get('k/child')
      assert.equal(await owing.retryUndos({ step: 'refund' }), true)
      await assert.rejects(owing.result())
      assert.deepEqual(keys, ['child/charge', 'child/refund'])
      assert.match(await refusalOf(run), /"k\/child"\. The step "refund", which a cancellation had skipped, was run/)
    })
  })
})

it('every route of a retry leaves out a run that was forked, unless its caller says otherwise', () =>
  play(
    { main: ship },
    async ({ system, run }) => {
      await (await run.fork('ship')).result()
      assert.match(await refusalOf(run), /already started again as a fork/)
      const queue = system.queue('/queues/orders')
      assert.equal(await queue.retryFailed(), 0)
      assert.equal(await queue.retryFailed({ unless: [] }), 1)
    },
    { queue: '/queues/orders' },
  ))

const charge: Main = () => step('charge', noted, { undo: (_, context) => noted(context) })

describe('a repeatable step', () => {
  function read(context: { key: string }): void {
    noted(context)
    if (isDown) throw new DOMException('No answer.', 'TimeoutError')
  }
  const quoting = (repeatable: boolean) => () => charge().then(() => step('quote', read, { repeatable }))
  const tidy: Main = () => step.cleanup(() => step('quote', read), { repeatable: true })
  const twice = ['charge', 'quote', 'charge.undo', 'charge@2', 'quote@2']

  const programs: Record<string, Main> = {
    'has timed out': quoting(true),
    'has succeeded': () =>
      charge()
        .then(() => step('quote', noted, { repeatable: true }))
        .then(ship),
    'is a cleanup that has timed out': () => charge().then(tidy),
  }
  for (const [title, main] of Object.entries(programs))
    it(`that ${title} runs again in retryFailed, under a new key`, () =>
      play(
        { main },
        async ({ system, run }) => {
          assert.equal(await system.queue('/queues/orders').retryFailed(), 1)
          await run.result()
          assert.deepEqual(keys, twice)
        },
        { queue: '/queues/orders' },
      ))

  it('may still have released an earlier effect', () =>
    play({ main: () => step('rent', noted).then(charge).then(tidy) }, async ({ run }) => {
      assert.match(await refusalOf(run), /cleanup of the run includes step "quote"\.$/)
    }))

  it('is named by the refusal, and can be declared after the failure', () =>
    play(
      { main: quoting(false) },
      async ({ system, run, deploy }) => {
        assert.match(await refusalOf(run), /step "quote" .* repeatable: true/)
        await deploy({ main: quoting(true) })
        assert.equal(await system.queue('/queues/orders').retryFailed(), 1)
        await run.result()
        assert.deepEqual(keys, twice)
      },
      { queue: '/queues/orders' },
    ))

  it('can be declared later in a child', () => {
    const calling = (child: Main) => ({ child, main: () => step.call('child', child) })
    return play(calling(quoting(false)), async ({ run, deploy }) => {
      await deploy(calling(quoting(true)))
      assert.equal(await run.retry(), true)
      await run.result()
      assert.equal(keys.at(-1), 'child/quote@2')
    })
  })

  for (const [title, main] of Object.entries({
    'lacks the option': quoting(false),
    'does not fit': () => step('other', noted),
  }))
    it(`leaves the run as it was if newer code ${title}`, () =>
      play(
        { main: quoting(false) },
        async ({ system, run, deploy }) => {
          const queue = system.queue('/queues/orders')
          const before = [await refusalOf(run), await run.describe(), (await Array.fromAsync(queue.failed())).length]
          await deploy({ main })
          assert.deepEqual(
            [await refusalOf(run), await run.describe(), (await Array.fromAsync(queue.failed())).length],
            before,
          )
          assert.deepEqual(keys, twice.slice(0, 3))
        },
        { queue: '/queues/orders' },
      ))

  it('leaves the run to force if newer code does not answer in time', () =>
    play({ main: quoting(false) }, async ({ run, deploy, pause }) => {
      await deploy({ main: quoting(true) })
      pause()
      assert.match(await refusalOf(run), /may have taken effect/)
      assert.equal(await run.retry({ force: true }), true)
    }))

  it('leaves the run to force if the retry has given up before newer code answered', () =>
    play({ main: quoting(false) }, async ({ run, deploy, pause }) => {
      await deploy({ main: quoting(true) })
      pause()
      await assert.rejects(run.retry({ timeoutMs: 500 }), { code: 'timed-out' })
      assert.equal(await run.retry({ force: true }), true)
    }))

  it('cannot run once, or have an undo', () => {
    async function main(): Promise<void> {
      const refusal = { code: 'option-invalid', message: /repeatable/ }
      for (const options of [{ once: true }, { undo: String }, { repeatable: 1 as never }])
        await assert.rejects(step('a', noted, { repeatable: true, ...options }), refusal)
      await assert.rejects(step.cleanup(ship, { repeatable: 1 as never }), refusal)
    }
    return play({ main }, async ({ run }) => assert.equal(await run.result(), undefined))
  })
})

describe('a retry needs force for a removed child that was undone', () => {
  it('below a stopped run, whose earlier retry has not got to the call', () => {
    const child: Main = () => charge().then(ship)
    const main: Main = () => step('first', noted).then(() => step.call('child', child))
    return play({ main, child }, async ({ system, run, deploy }) => {
      await deploy({ main: () => step('renamed', noted), child })
      await run.retry()
      await assert.rejects(run.result(), { code: 'run-stopped' })
      assert.equal((await system.runs.delete('k/child')).deleted, 1)
      assert.match(await refusalOf(run), /"k\/child" has been removed/)
    })
  })

  it('below a child that is still cleaning up', () => {
    const leaf: Main = () => charge().then(pack)
    const child: Main = () => step.call('leaf', leaf).finally(() => step.cleanup(pack))
    const main: Main = () => Promise.all([step.call('child', child), ship()])
    return play({ main, child, leaf }, async ({ system, run }) => {
      await system.runs.get('k/child').cancel()
      await assert.rejects(system.runs.get('k/child/leaf').result(), { code: 'cancelled' })
      assert.equal((await system.runs.delete('k/child/leaf')).deleted, 1)
      assert.match(await refusalOf(run, { unless: [] }), /"k\/child\/leaf" has been removed/)
    })
  })
})

it('a retry waits for the verdict of a child that is still cleaning up', () => {
  const release: Main = () => step.cleanup(() => pack().then(() => step('release', noted)))
  const child: Main = () => step('rent', noted).then(pack).finally(release)
  return play({ child, main: () => Promise.all([step.call('child', child), ship()]) }, async ({ system, run }) => {
    await system.runs.get('k/child').cancel()
    assert.match(await refusalOf(run, { unless: [] }), /cleanup of the run includes step "release"/)
  })
})

it('a thin client is refused a fork, and has newer code judge a retry', needsPostgres, async () => {
  await using server = await TestPostgres.start()
  const engine = server.newSystem()
  await using client = connect({ engine })
  const shopOf = (repeatable: boolean) =>
    defineWork('shop', {
      order: () =>
        charge()
          .then(() => step('quote', noted, { repeatable }))
          .then(ship),
      rental: () =>
        step('rent', noted)
          .then(ship)
          .finally(() => step('release', noted)),
    })
  const options = { home: `${server.folder}/home`, engine, logger: { warn: String, error: String } }
  const { order, rental } = client.open(shopOf(false))
  isDown = true
  {
    await using first = await join(options)
    await first.serve(shopOf(false))
    await assert.rejects(order.with({ key: 'k' })())
    await assert.rejects(rental.with({ key: 'r' })())
    assert.match(await refusalOf(client.runs.get('k')), /repeatable: true/)
  }
  isDown = false
  await using second = await join(options)
  await second.serve(shopOf(true))
  assert.equal(await client.runs.get('k').retry(), true)
  await client.runs.get('k').result()
  assert.deepEqual(keys.slice(-2), ['charge@2', 'quote@2'])
  await assert.rejects(client.runs.get('r').fork('ship'), /step "rent", which step "release"/)
})
