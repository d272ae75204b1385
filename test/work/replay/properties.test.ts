/** Generated functions, cut off after generated prefixes of their journals and continued with other timings. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { decode } from '../../../src/base/codec/codec.ts'
import { seededRandom } from '../../../src/base/random.ts'
import { stepKey } from '../../../src/work/replay/step-requests.ts'
import { step } from '../../../src/work/node/imported-step.ts'
import { isThorough } from '../../support/effort.ts'
import { fc } from '../../support/seeded-properties.ts'
import { resultOf } from './owned-run.ts'
import { type Main, VirtualRun } from './virtual-run.ts'

type Program =
  'step' | 'flaky' | 'sleep' | { readonly kind: 'sequence' | 'all' | 'race'; readonly parts: readonly Program[] }

function programs(depth: number): fc.Arbitrary<Program> {
  const leaf = fc.constantFrom<Program>('step', 'flaky', 'sleep')
  if (depth === 0) return leaf
  const parts = fc.array(fc.oneof(leaf, programs(depth - 1), programs(depth - 1)), { minLength: 2, maxLength: 3 })
  return fc.record({ kind: fc.constantFrom('sequence', 'all', 'race'), parts })
}

/** All steps have one name, and each returns its position in the program. */
function mainOf(
  whole: Program,
  seed: number,
  onBody: (position: string) => void,
  onSwap: (position: string) => void,
  insertedAt?: string,
): Main {
  const random = seededRandom(seed)
  return (work) => {
    const play = async (program: Program, position: string): Promise<unknown> => {
      if (position === insertedAt) await step('inserted', () => work(random.below(10), 0))
      if (program === 'sleep') return await step.sleep('same', random.below(10))
      if (typeof program === 'string') {
        const body = async ({ attempt }: { attempt: number }): Promise<string> => {
          onBody(position)
          await work(random.below(10), 0)
          if (program === 'flaky' && attempt === 1) throw new Error('not yet')
          return position
        }
        if ((await step('same', body, { attempts: 2, backoff: { initialMs: 3 } })) !== position) onSwap(position)
        return position
      }
      const parts = program.parts.map((part, index) => () => play(part, `${position}.${index}`))
      if (program.kind === 'all') return await Promise.all(parts.map((part) => part()))
      if (program.kind === 'race') return await Promise.race(parts.map((part) => part()))
      const results = []
      for (const part of parts) results.push(await part())
      return results
    }
    return play(whole, 'root')
  }
}

it('no recorded step runs again, no results swap, and a whole journal gives the same result', async () => {
  const cuts = fc.array(fc.nat(), { minLength: 1, maxLength: 3 })
  const property = fc.property(
    programs(3),
    cuts,
    fc.nat(),
    fc.boolean(),
    async (program, lengths, seed, isCodeChanged) => {
      const violations: string[] = []
      const onBody = (position: string): void => {
        if (run.journal.some((entry) => entry.kind === 'done' && decode(entry.value) === position))
          violations.push(`${position} ran again`)
      }
      const run = new VirtualRun(
        mainOf(program, seed, onBody, (position) => violations.push(`${position} got another's result`)),
        seed,
      )
      run.onBatch = () => {
        const { execution } = run
        run.time.clock.after(seed % 4, () => execution?.recorded())
      }
      let result = resultOf(await run.finish())
      for (const length of lengths) {
        run.journal.length = length % (run.journal.length + 1)
        result = resultOf(await run.finish({ code: isCodeChanged ? 'changed' : 'same' }))
      }
      const { length } = run.journal
      assert.deepEqual(resultOf(await run.finish({ code: isCodeChanged ? 'changed' : 'same' })), result)
      assert.equal(run.journal.length, length)
      assert.deepEqual(violations, [])
    },
  )
  await fc.assert(property, { numRuns: isThorough ? 40 : 15 })
})

it('a step that is inserted anywhere lets the run stop or continue, and no results swap', async () => {
  const property = fc.property(
    programs(2),
    fc.array(fc.nat(1), { maxLength: 2 }),
    fc.nat(),
    async (program, path, seed) => {
      let hasSwapped = false
      const onSwap = (): void => void (hasSwapped = true)
      const run = new VirtualRun(
        mainOf(program, seed, () => undefined, onSwap),
        seed,
      )
      await run.finish()
      let hasActed = false
      run.main = mainOf(program, seed, () => void (hasActed ||= hasSwapped), onSwap, ['root', ...path].join('.'))
      const end = await run.finish({ code: 'changed' as const })
      assert.ok(end?.kind === 'stopped' ? !hasActed : end?.kind === 'done' && !hasSwapped)
    },
  )
  await fc.assert(property, { numRuns: isThorough ? 40 : 15 })
})

it('different steps have different keys, of at most 255 ASCII characters', async () => {
  const text = fc.string({
    unit: fc.constantFrom('a', '/', '#2', '%2F', 'ñ', 'x'.repeat(250)),
    minLength: 1,
    maxLength: 3,
  })
  const owners = new Map<string, string>()
  const property = fc.property(text, text, fc.nat(1), (runKey, name, occurrence) => {
    const key = stepKey(runKey, { type: 'step', name, occurrence })
    const owner = JSON.stringify([runKey, name, occurrence])
    assert.match(key, /^[!-~]{1,255}$/)
    assert.equal(owners.get(key) ?? owner, owner)
    owners.set(key, owner)
  })
  await fc.assert(property, { numRuns: 1_000 })
})
