/** What a fault script may say, and what is refused of it. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { describe, it } from 'node:test'
import { fc } from '../../../test/support/seeded-properties.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { allFaultKinds, checkScript } from './check-script.ts'
import { faultsMax } from './fault.ts'
import { swarmFaults } from './swarm.ts'

const names = ['m1', 'm2', 'm3']
const places = ['h1', 'h2', 's1']
const bounds = { names, places, kinds: allFaultKinds }

describe('a fault script', () => {
  const wrong: readonly (readonly [unknown, RegExp])[] = [
    [null, /it is not an object/],
    ['loss', /it is not an object/],
    [{ atMs: 0 }, /its kind is missing/],
    [{ kind: 'fire', atMs: 0 }, /there is no kind "fire"/],
    [{ kind: 'constructor', atMs: 0 }, /there is no kind "constructor"/],
    [{ kind: 'loss', atMs: 0, rate: 2 }, /the rate of "loss" is 2, but must be a rate from 0 to 1/],
    [{ kind: 'loss', atMs: 0, rate: Number.NaN }, /must be a rate/],
    [{ kind: 'loss', atMs: -1, rate: 0.1 }, /atMs is -1, but must be a time/],
    [{ kind: 'loss', atMs: Number.POSITIVE_INFINITY, rate: 0.1 }, /must be a time/],
    [{ kind: 'loss', atMs: 5, untilMs: 5, rate: 0.1 }, /ends at 5 ms, but begins at 5 ms/],
    [{ kind: 'loss', atMs: 0, rate: 0.1, from: 'm9' }, /from is "m9", but must be a member/],
    [{ kind: 'pause', atMs: 0, member: 'm4' }, /the member of "pause" is "m4", but must be a member/],
    [{ kind: 'crash', atMs: 0, member: 'm1', how: 'softly' }, /must be one of process, machine/],
    [{ kind: 'partition', atMs: 0, shape: 'both-ways', sides: [['m1']] }, /must be two lists of members/],
    [{ kind: 'delay', atMs: 0, delay: { kind: 'uniform', minMs: 5, maxMs: 1 } }, /must be a distribution/],
    [{ kind: 'clock-drift', atMs: 0, member: 'm1', rate: -1 }, /must be a drift/],
    [{ kind: 'bandwidth', atMs: 0, bytesPerMs: 0 }, /must be a number above 0/],
  ]
  for (const [fault, text] of wrong) {
    it(`is refused with ${JSON.stringify(fault)}, by the number of the fault`, () => {
      const right = { kind: 'pause', atMs: 0, member: 'm1' }
      assert.throws(
        () => checkScript([right, fault], bounds),
        (error) =>
          isCardumenError(error, 'option-invalid') && error.message.startsWith('Fault 1 ') && text.test(error.message),
      )
    })
  }

  it('without an end is refused at its bound', () => {
    let given = 0
    const endless = {
      *[Symbol.iterator]() {
        for (;;) {
          given++
          yield { kind: 'pause', atMs: given, member: 'm1' }
        }
      },
    }
    assert.throws(() => checkScript(endless, bounds), /at most 10000 faults/)
    assert.equal(given, faultsMax + 1)
  })

  it('that asks for what its world cannot do is refused', () => {
    const script = [{ kind: 'engine-crash', atMs: 0 }]
    assert.throws(
      () => checkScript(script, { names, kinds: ['loss'] }),
      /this scenario does not support "engine-crash"/,
    )
  })

  it('of any shape is either accepted or refused, and never crashes', async () => {
    await fc.assert(
      fc.property(fc.array(fc.anything()), (script) => {
        try {
          return checkScript(script, bounds).length === script.length
        } catch (error) {
          return isCardumenError(error, 'option-invalid')
        }
      }),
    )
  })
})

describe('a swarm', () => {
  const scripts = Array.from({ length: 300 }, (_, seed) =>
    swarmFaults({ seed, names, places, durationMs: 5_000, kinds: allFaultKinds }),
  )

  it('draws only valid scripts that end within the duration', () => {
    for (const script of scripts) {
      checkScript(script, bounds)
      for (const { untilMs = Number.POSITIVE_INFINITY } of script) assert.ok(untilMs <= 5_000)
    }
  })

  it('draws every kind, leaves every kind out, and has quiet runs', () => {
    for (const kind of allFaultKinds) {
      const having = scripts.filter((script) => script.some((fault) => fault.kind === kind)).length
      assert.ok(having > 60 && having < 240, `${kind} is in ${having} of 300 scripts`)
    }
    assert.ok(scripts.some((script) => script.length === 0))
  })

  it('draws the same from the same seed, and leaves the rest as it was if a kind is taken out', () => {
    const options = { places, seed: 7, names, durationMs: 5_000 }
    assert.deepEqual(
      swarmFaults({ ...options, kinds: allFaultKinds }),
      swarmFaults({ ...options, kinds: allFaultKinds }),
    )
    for (const kind of allFaultKinds) {
      const less = swarmFaults({ ...options, kinds: allFaultKinds.filter((each) => each !== kind) })
      assert.deepEqual(
        less,
        scripts[7]?.filter((fault) => fault.kind !== kind),
      )
    }
  })
})

it('docs/reference/simulator.md has a row for each kind of fault', () => {
  const page = readFileSync(new URL('../../../docs/reference/simulator.md', import.meta.url), 'utf8')
  for (const kind of allFaultKinds) assert.ok(page.includes(`| \`${kind}\` |`), `"${kind}" has no row`)
})
