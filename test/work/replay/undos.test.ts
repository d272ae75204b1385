/** Undos together with forks, deployments and limits. `test/workflows/sagas` has the faults and the cancellations. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { step } from '../../../src/work/node/imported-step.ts'
import type { RunHandle, StartOptions } from '../../../src/work/run-types.ts'
import { defineWork } from '../../../src/work/functions/interface.ts'
import { playOnHosts } from '../../../src/simulator/members/fixtures/on-hosts.ts'

type Main = () => Promise<unknown>
/** Replaces the worker by one with this code, during the second undo. */
type Deploy = (main: Main) => Promise<void>

const log: string[] = []
const book = (name: string): Promise<unknown> =>
  step(name, () => log.push(name), { undo: (_, { system }) => system.sleep(1_000).then(() => log.push(`-${name}`)) })
const pay = (): Promise<unknown> =>
  step('pay', () => {
    if (log.includes('pay')) return
    log.push('pay')
    throw new Error('The first payment is declined.')
  })
const trip: Main = async () => [await book('a'), await book('b'), await pay()]

function play(first: Main, direct: (run: RunHandle, deploy: Deploy) => Promise<void>, options: StartOptions = {}) {
  const workOf = (main: Main) => defineWork('trips', { main }, { cleanups: 'declared' })
  log.length = 0
  return playOnHosts(
    (world) =>
      world.on('m3', async (system) => {
        const serve = (name: string, main: Main, release: string) =>
          world.on(name, (own) => {
            own.internals.work.versions.release = release
            return own.serve(workOf(main))
          })
        await serve('m1', first, '1')
        await direct(await system.open(workOf(first)).main.with(options).start(), async (main) => {
          await system.sleep(1_500)
          world.crash('m1')
          await serve('m2', main, '2')
        })
      }),
    { members: 3 },
  )
}

async function assertEnd(run: RunHandle, expected: string, expectedProblem = /^$/): Promise<void> {
  await run.result({ timeoutMs: 60_000 }).catch(() => undefined)
  const { state, problem = '' } = await run.describe()
  assert.equal([...log, state].join(' '), expected)
  assert.match(problem, expectedProblem)
}

it('a fork does not build on a step that has been undone', () =>
  play(trip, async (run) => {
    await assertEnd(run, 'a b pay -b -a failed')
    await assert.rejects(run.fork('pay'), { code: 'option-invalid', message: /step "a", which has been undone/ })
    await assertEnd(await run.fork('a'), 'a b pay -b -a a b done')
  }))

it('a new release finishes the undos', () =>
  play(trip, async (run, deploy) => {
    await deploy(() => trip())
    await assertEnd(run, 'a b pay -b -a failed')
  }))

it('a release that would go on after some undos is stopped', () =>
  play(trip, async (run, deploy) => {
    await deploy(() => trip().catch(() => book('c')))
    await assertEnd(run, 'a b pay -b stopped', /b\.undo/)
  }))

it('a run that fails without an error of its function says that it was not undone', () => {
  let calls = 0
  return play(
    async () => [await book('a'), await step.sleep(`pause ${calls++}`, 5_000)],
    (run) => assertEnd(run, 'a failed', /The undos of step "a" and earlier steps have not run/),
  )
})

it('a step that gets the record of its namesake in catch is reported', () => {
  const notify = (text: string): Promise<unknown> => step('notify', () => log.push(text))
  async function main(): Promise<void> {
    try {
      await pay()
    } catch (error) {
      await notify('sorry')
      throw error
    }
    await notify('thanks')
  }
  return play(main, (run) => assertEnd(run, 'pay sorry done', /did not repeat step "notify"/), { attempts: 2 })
})

it('a failed run owes the undos of a child that succeeds later, until a retry takes its result', () => {
  log.length = 0
  const work = defineWork('trips', {
    stay: async () => [await step.sleep('pause', 5_000), await book('a')],
    main: (): Promise<unknown> => Promise.all([step.call('stay', work.stay), pay()]),
  })
  return playOnHosts(
    (world) =>
      world.on('m1', async (system) => {
        await system.serve(work)
        const run = await system.open(work).main.with({ key: 'trip' }).start()
        await assertEnd(run, 'pay failed')
        await system.runs.get('trip/stay').result()
        await assertEnd(run, 'pay a failed', /call "stay" was not undone/)
        assert.equal(await run.retry(), true)
        await assertEnd(run, 'pay a done')
      }),
    { members: 1 },
  )
})
