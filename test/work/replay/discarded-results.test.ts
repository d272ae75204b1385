/** Attempts of one step that return different results: see docs/guides/durable/undo.md. */
import assert from 'node:assert/strict'
import process from 'node:process'
import { it } from 'node:test'
import { step } from '../../../src/work/node/imported-step.ts'
import { fc } from '../../support/seeded-properties.ts'
import { VirtualRun } from './virtual-run.ts'

const options = { timeoutMs: 500, attempts: 3, backoff: { initialMs: 100 } }

it('a run reports a step exactly if its attempts have returned different results, also after a replay', async (t) => {
  t.mock.method(process, 'emitWarning', () => undefined)
  const answer = fc.record({ afterMs: fc.constantFrom(10, 550, 900, 2_500, 8_000), id: fc.constantFrom('a', 'b') })
  const kinds = fc.constantFrom<object>({}, { undo: () => 0 }, { repeatable: true })
  await fc.assert(
    fc.property(fc.tuple(answer, answer, answer), kinds, async (answers, kind) => {
      const left = [...answers]
      const returned = new Set<string>()
      const run = new VirtualRun(async (work) => {
        const rent = async (): Promise<string> => {
          const { afterMs, id } = left.shift() ?? assert.fail()
          returned.add(await work(afterMs, id))
          return id
        }
        const branch = async (): Promise<void> => {
          await step('rent', rent, { ...options, ...kind })
          throw new Error('The mirror is down.')
        }
        await step.all('all', { branch }).catch(() => undefined)
        await step('install', () => work(10_000, 0))
        await step.sleep('replay', 1_000)
      })
      assert.equal((await run.executeFor(30_000))?.kind, 'suspended')
      const end = await run.finish()
      assert.equal(end?.kind, 'done')
      assert.equal(
        /Attempts of step "all.branch.rent/.test(end.unfinished ?? ''),
        returned.size > 1 && !('repeatable' in kind),
      )
    }),
    { numRuns: 25 },
  )
})

for (const [attempts, fact] of [
  [2, /"lease" differs from that of another attempt/],
  [1, /"lease" came too late for its undo/],
] as const)
  it(`a result after the end of its run is a warning, with ${attempts} attempts`, async (t) => {
    const { mock } = t.mock.method(process, 'emitWarning', () => undefined)
    const run = new VirtualRun((work) =>
      step('lease', ({ attempt }) => work(attempt === 1 ? 9_000 : 10, attempt), {
        ...options,
        attempts,
        undo: () => 0,
      }),
    )
    assert.ok(await run.executeFor(8_000))
    assert.equal(mock.callCount(), 0)
    await run.pass(2_000)
    assert.match(String(mock.calls[0]?.arguments[0]), fact)
  })

for (const [title, installMs, hasFailed, isNamed] of [
  ['is a problem if the run fails after a replay', 10, true, true],
  ['is no problem if the run succeeds', 10, false, false],
  ['is no problem once it has returned the same result', 10_000, true, false],
] as const)
  it(`an attempt that outlasts its grace ${title}`, async () => {
    const run = new VirtualRun(async (work) => {
      await step('rent', ({ attempt }) => work(attempt === 1 ? 9_000 : 10, 'a'), { ...options, undo: () => 0 })
      await step('install', () => work(installMs, 0))
      await step.sleep('replay', 60_000)
      if (hasFailed) throw new Error('The mirror is down.')
    })
    assert.equal((await run.executeFor(30_000))?.kind, 'suspended')
    const end = await run.finish()
    assert.ok(end?.kind === 'done' || end?.kind === 'failed')
    assert.match(end.unfinished ?? '', isNamed ? /^An attempt of step "rent" ignored its signal/ : /^$/)
  })
