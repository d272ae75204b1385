/** What the judge's objections mean for retries and forks of whole runs. */
import assert from 'node:assert/strict'
import process from 'node:process'
import { describe, it } from 'node:test'
import { step } from '../../src/cardumen.ts'
import type { RunHandle, StartOptions } from '../../src/services/durable/types.ts'
import { defineWork } from '../../src/services/durable/work/interface.ts'
import type { System } from '../../src/services/system.ts'
import { playOnHosts } from '../../src/simulator/members/fixtures/on-hosts.ts'

type Main = () => Promise<unknown>
type Functions = Record<string, Main> & { readonly main: Main }

interface Stage {
  readonly system: System
  readonly run: RunHandle
  /** Adds a worker with a newer release. */
  readonly deploy: (functions: Functions) => Promise<void>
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
          own.internals.versions.release = own.name.slice(1)
          return own.serve(workOf(functions))
        }
        await serve(system, first)
        const run = await system
          .open(workOf(first))
          .main.with({ key: 'k', ...options })
          .start()
        await system.sleep(2_000)
        isDown = false
        const deploy = async (functions: Functions): Promise<void> => {
          await world.on('m2', (own) => serve(own, functions))
          await system.sleep(500)
        }
        await direct({ system, run, deploy })
      }),
    { members: 2 },
  )
}

async function refusalOf(run: RunHandle): Promise<string> {
  let text = ''
  assert.equal(await run.retry({ onUnchanged: ({ message }) => (text = message) }), false)
  return text
}

describe('a refund in catch', () => {
  const doubt = /keeps the result of step "charge", which step "refund" may have undone/
  const refunding = (work: Main, ownError?: Error) => async () => {
    await step('charge', noted)
    try {
      await work()
    } catch (error) {
      await step('refund', noted)
      throw ownError ?? error
    }
  }
  async function warningOf(run: RunHandle): Promise<string> {
    await run.result().catch(() => undefined)
    return (await run.describe()).warning ?? ''
  }

  it('refuses a retry, and warns of exactly the forks that would ship unpaid', async (context) => {
    const { mock } = context.mock.method(process, 'emitWarning', () => undefined)
    await play({ main: refunding(ship) }, async ({ run }) => {
      assert.match(await refusalOf(run), /"refund"/)
      assert.match(await warningOf(await run.fork('ship')), doubt)
      assert.equal(await warningOf(await run.fork('ship', { force: true })), '')
      for (const name of ['charge', 'refund']) assert.equal(await warningOf(await run.fork(name)), '')
    })
    assert.equal(mock.calls.filter((call) => doubt.test(String(call.arguments[0]))).length, 1)
  })

  it('warns of a fork if the catch throws an error of its own', () =>
    play({ main: refunding(ship, new Error('Refunded.')) }, async ({ run }) => {
      assert.match(await warningOf(await run.fork('ship')), doubt)
    }))

  it('is an ordinary step if cleanups are declared', () =>
    play(
      { main: refunding(ship) },
      async ({ run }) => assert.equal(await warningOf(await run.fork('ship')), ''),
      {},
      true,
    ))

  for (const [event, options] of Object.entries({ cancellation: {}, deadline: { deadlineMs: 1_000 } }))
    it(`warns of a fork and a retry after a ${event}`, () =>
      play(
        { main: refunding(pack) },
        async ({ run }) => {
          await run.cancel()
          assert.equal(await warningOf(run), '')
          assert.match(await warningOf(await run.fork('pack')), new RegExp(`undone after a ${event}`))
          assert.equal(await run.retry(), true)
          assert.match(await warningOf(run), doubt)
        },
        options,
      ))

  it('of a cancelled child warns of the retry of its parent', () => {
    const child = refunding(pack)
    return play({ child, main: () => step.call('child', child) }, async ({ run }) => {
      await run.cancel()
      await assert.rejects(run.result())
      assert.equal(await run.retry(), true)
      assert.match(await warningOf(run), /"k\/child" keeps the result/)
    })
  })
})
