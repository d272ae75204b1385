/** Sequential, causal and PRAM consistency and convergence: histories by hand, trying every order, and mutations. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { isThorough, slow } from '../../../test/support/effort.ts'
import { fc } from '../../../test/support/seeded-properties.ts'
import { checkCausal } from './causal.ts'
import { checkConsistency, type ConsistencyName } from './check-consistency.ts'
import { checkEventual } from './eventual.ts'
import { isPram, isSequential } from './fixtures/brute-force.ts'
import { historyOf, modelOf } from './fixtures/histories.ts'
import { randomHistory } from './fixtures/random-history.ts'
import { type HistoryEvent, pairEvents } from './read-history.ts'
import { modelNames } from './models/model-named.ts'
import { checkPram } from './pram.ts'
import { checkSequential } from './sequential.ts'

const write = (process: number, key: string, value: number): string[] => [
  `${process} invoke write:${key} ${value}`,
  `${process} ok write:${key} ${value}`,
]
const read = (process: number, key: string, value: number | null): string[] => [
  `${process} invoke read:${key}`,
  `${process} ok read:${key} ${value}`,
]

type Row = readonly [fact: string, lines: readonly string[], holds: Readonly<Partial<Record<ConsistencyName, boolean>>>]

const rows: readonly Row[] = [
  [
    'a stale read of another process',
    [...write(0, 'x', 1), ...read(1, 'x', null)],
    { linearizable: false, sequential: true, causal: true, pram: true },
  ],
  [
    'a stale read of its own write',
    [...write(0, 'x', 1), ...read(0, 'x', null)],
    { sequential: false, causal: false, pram: false },
  ],
  [
    'both miss the other’s write (Dekker)',
    [...write(0, 'x', 1), ...write(1, 'y', 1), ...read(0, 'y', null), ...read(1, 'x', null)],
    { sequential: false, causal: true, pram: true },
  ],
  [
    'two see two writes in different orders',
    [
      ...write(0, 'x', 1),
      ...write(1, 'x', 2),
      ...read(2, 'x', 1),
      ...read(2, 'x', 2),
      ...read(3, 'x', 2),
      ...read(3, 'x', 1),
    ],
    { sequential: false, causal: true, pram: true },
  ],
  [
    'an answer is seen without its question',
    [...write(0, 'x', 1), ...read(1, 'x', 1), ...write(1, 'y', 2), ...read(2, 'y', 2), ...read(2, 'x', null)],
    { sequential: false, causal: false, pram: true },
  ],
  [
    'a replaced value is seen after its successor’s effect',
    [...write(0, 'x', 1), ...write(0, 'x', 2), ...write(0, 'y', 3), ...read(1, 'y', 3), ...read(1, 'x', 1)],
    { sequential: false, causal: false, pram: false },
  ],
  [
    'one process’s writes are seen backwards',
    [...write(0, 'x', 1), ...write(0, 'x', 2), ...read(1, 'x', 2), ...read(1, 'x', 1)],
    { sequential: false, causal: false, pram: false },
  ],
  [
    'a reader changes its mind about concurrent writes',
    [...write(0, 'x', 1), ...write(1, 'x', 2), ...read(2, 'x', 1), ...read(2, 'x', 2), ...read(2, 'x', 1)],
    { causal: false, pram: false },
  ],
  [
    'a later read orders a write before an earlier read of the initial value',
    [
      ...[...write(0, 'z', 1), ...write(0, 'x', 1), ...write(0, 'y', 1)],
      ...[...write(1, 'x', 2), ...read(1, 'z', null), ...read(1, 'y', 1), ...read(1, 'x', 2)],
    ],
    { causal: false, pram: false },
  ],
  ['a value out of thin air', read(0, 'x', 5), { sequential: false, causal: false, pram: false }],
  [
    'values that cause each other',
    [...read(0, 'x', 1), ...write(0, 'y', 1), ...read(1, 'y', 1), ...write(1, 'x', 1)],
    { sequential: false, causal: false, pram: true },
  ],
  [
    'a value read before it is written by another',
    [...read(0, 'x', 1), ...write(1, 'x', 1)],
    { linearizable: false, sequential: true, causal: true, pram: true },
  ],
  [
    'final reads that agree',
    [...write(0, 'x', 1), ...write(1, 'x', 2), ...read(0, 'x', 1), ...read(1, 'x', 1)],
    { eventual: true },
  ],
  [
    'final reads that differ',
    [...write(0, 'x', 1), ...write(1, 'x', 2), ...read(0, 'x', 1), ...read(1, 'x', 2)],
    { eventual: false },
  ],
  [
    'final reads of what nobody wrote',
    [...write(0, 'x', 1), ...read(0, 'x', 3), ...read(1, 'x', 3)],
    { eventual: false },
  ],
  ['a final read that sees no acknowledged write', [...write(0, 'x', 1), ...read(0, 'x', null)], { eventual: false }],
]

describe('what each consistency allows', () => {
  for (const [fact, lines, holds] of rows) {
    for (const [name, expected] of Object.entries(holds)) {
      it(`${fact}: ${expected ? 'holds' : 'is broken'} under ${name}`, () => {
        const verdict = checkConsistency(name as ConsistencyName, historyOf('register', lines), modelOf('register'))
        assert.equal(verdict.holds, expected, verdict.holds === true ? '' : verdict.text)
      })
    }
  }
})

function mutated(events: readonly HistoryEvent[], positions: readonly (readonly [number, number])[]): HistoryEvent[] {
  const copy = [...events]
  const results = copy.flatMap((each, index) =>
    each.type === 'ok' && ['read', 'get', 'dequeue'].includes(each.f) ? [index] : [],
  )
  for (const [one, other] of positions) {
    const [left, right] = [results[one % Math.max(1, results.length)], results[other % Math.max(1, results.length)]]
    if (left === undefined || right === undefined) continue
    const [first, second] = [copy[left], copy[right]] as [HistoryEvent, HistoryEvent]
    copy[left] = { ...first, value: second.value ?? null }
    copy[right] = { ...second, value: first.value ?? null }
  }
  return copy
}

const drawn = fc.record({
  model: fc.constantFrom(...modelNames),
  seed: fc.nat(1_000_000),
  swaps: fc.array(fc.tuple(fc.nat(20), fc.nat(20)), { minLength: 1, maxLength: 4 }),
})

describe('sequential and PRAM consistency', () => {
  it('agree with trying every order', slow, async () => {
    const seen = new Map<string, number>()
    await fc.assert(
      fc.property(drawn, ({ model: name, seed, swaps }) => {
        const model = modelOf(name)
        const history = pairEvents(
          mutated(randomHistory(name, { seed, operations: 7, processes: 3, keys: 2, unknown: 0.15, values: 3 }), swaps),
          model,
        )
        const expected = [isSequential(history, model), isPram(history, model)]
        assert.deepEqual([checkSequential(history, model).holds, checkPram(history, model).holds], expected)
        seen.set(String(expected), (seen.get(String(expected)) ?? 0) + 1)
      }),
      { numRuns: 1_000, seed: 11 },
    )
    assert.ok((seen.get('true,true') ?? 0) > 100 && (seen.get('false,false') ?? 0) > 80, JSON.stringify([...seen]))
  })
})

interface Access {
  readonly process: number
  readonly key: string
  readonly isWrite: boolean
  readonly value: number | null
}

/** The definition of Ahamad et al. A written value is the position of its write. */
function isCausalMemory(all: readonly Access[]): boolean {
  const causes = all.map(({ process, isWrite, value }, at) => {
    const direct = new Set(all.keys().filter((other) => other < at && all[other]?.process === process))
    return isWrite || value === null ? direct : direct.add(value)
  })
  for (const known of causes) for (const cause of known) for (const each of causes[cause] ?? []) known.add(each)
  if (causes.some((known, at) => known.has(at))) return false
  const fits = (left: readonly number[], memory: Readonly<Record<string, number | null>>): boolean =>
    left.length === 0 ||
    left.some((at) => {
      const { key, isWrite, value } = all[at] as Access
      if (left.some((other) => causes[at]?.has(other)) || (!isWrite && (memory[key] ?? null) !== value)) return false
      return fits(
        left.filter((other) => other !== at),
        { ...memory, [key]: value },
      )
    })
  return [0, 1, 2].every((own) =>
    fits([...all.keys().filter((at) => all[at]?.isWrite || all[at]?.process === own)], {}),
  )
}

describe('causal consistency', () => {
  it('holds wherever sequential consistency does, and is broken by some mutations', slow, async () => {
    let broken = 0
    await fc.assert(
      fc.property(drawn, ({ seed, swaps }) => {
        const register = modelOf('register')
        const history = pairEvents(
          mutated(randomHistory('register', { seed, operations: 9, processes: 3, keys: 2, unknown: 0.15 }), swaps),
          register,
        )
        const verdict = checkCausal(history, register)
        if (checkSequential(history, register).holds === true) assert.equal(verdict.holds, true)
        if (checkPram(history, register).holds === false) assert.equal(verdict.holds, false)
        if (!verdict.holds) {
          broken++
          assert.equal(checkCausal(verdict.part ?? [], register).holds, false)
        }
      }),
      { numRuns: 500, seed: 12 },
    )
    assert.ok(broken > 20, String(broken))
  })

  it('agrees with trying every order for each process, and so implies PRAM', slow, async () => {
    const accesses = fc.array(fc.tuple(fc.nat(2), fc.constantFrom('x', 'y'), fc.option(fc.nat(8), { freq: 2 })), {
      minLength: 5,
      maxLength: 9,
    })
    const verdicts = (await fc.sample(accesses, { numRuns: isThorough ? 20_000 : 2_000 })).map((drawn) => {
      const all = drawn.map(([process, key, pick], at) => {
        const values = drawn.flatMap(([, other, is], value) => (other === key && is === null ? [value] : []))
        return {
          process,
          key,
          isWrite: pick === null,
          value: pick === null ? at : (values[pick % (values.length + 1)] ?? null),
        }
      })
      const lines = all.flatMap(({ process, key, isWrite, value }) =>
        isWrite ? write(process, key, value ?? 0) : read(process, key, value),
      )
      const history = historyOf('register', lines)
      const { holds } = checkCausal(history, modelOf('register'))
      assert.equal(holds, isCausalMemory(all), lines.join('; '))
      assert.ok(!holds || checkPram(history, modelOf('register')).holds, lines.join('; '))
      return holds
    })
    assert.ok(verdicts.includes(true) && verdicts.includes(false))
  })

  it('cannot be judged if a value is written twice, or appended', () => {
    assert.throws(
      () => checkCausal(historyOf('register', [...write(0, 'x', 1), ...write(1, 'x', 1)]), modelOf('register')),
      /written twice/,
    )
    assert.throws(
      () => checkCausal(historyOf('kv', ['0 invoke append:x "a"']), modelOf('kv')),
      /append is not supported/,
    )
  })

  it('of 10,000 operations is decided without a search', slow, () => {
    const history = pairEvents(
      randomHistory('register', { seed: 2, operations: 10_000, processes: 10, keys: 50, unknown: 0.05 }),
      modelOf('register'),
    )
    assert.equal(checkCausal(history, modelOf('register')).holds, true)
  })
})

describe('convergence', () => {
  it('cannot be judged without a read after the last change', () => {
    assert.equal(
      checkEventual(historyOf('register', [...read(0, 'x', null), ...write(0, 'x', 1)]), modelOf('register')).holds,
      undefined,
    )
  })

  it('does not judge reads within the quiet time', () => {
    const history = historyOf('register', [
      ...write(0, 'x', 1),
      ...read(0, 'x', null),
      ...read(0, 'x', 1),
      ...read(1, 'x', 1),
    ])
    assert.equal(checkEventual(history, modelOf('register')).holds, true)
    const early = historyOf('register', [...write(0, 'x', 1), ...read(2, 'x', null), ...read(0, 'x', 1)])
    assert.equal(checkEventual(early, modelOf('register')).holds, false)
    assert.equal(checkEventual(early, modelOf('register'), 30).holds, true)
  })
})
