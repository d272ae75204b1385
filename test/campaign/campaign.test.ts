/** `npm run campaign`: a short campaign finds no violation. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { furtherVariant, isThorough, slow } from '../support/effort.ts'
import { slowWithFaults } from '../hosts/bed/needs.ts'
import { needsPooler } from '../support/postgres.ts'
import { workloads } from './clients.ts'
import { campaign } from './command.ts'
import { hostFaultKinds as faultKinds, roundsOf } from './schedule.ts'

describe('a campaign', () => {
  it('draws its faults from the seed, and every kind before any comes twice', () => {
    const draw = (seed: number) =>
      roundsOf(seed, faultKinds, ['h1', 'h2', 'h3', 'h4']).take(faultKinds.length).toArray()
    assert.deepEqual(draw(1), draw(1))
    assert.notDeepEqual(draw(1), draw(2))
    const kinds = draw(3).flatMap(({ faults }) => faults.map(({ kind }) => kind))
    assert.deepEqual(new Set(kinds.slice(0, faultKinds.length)), new Set(faultKinds))
  })

  it('refuses wrong arguments', slow, async ({ signal }) => {
    for (const [list, says] of [
      [['--hosts', '--minutes', 'ten'], /--minutes is ten; use/],
      [['--hosts', '--seed', '1.5'], /--seed is 1.5; use/],
    ] as const) {
      const { code, output } = await campaign(list, signal)
      assert.equal(code, 2)
      assert.match(output, says)
    }
  })

  for (const [where, needs, list] of [
    ['on one machine', furtherVariant, ['--minutes', '0.3']],
    ['on PostgreSQL', needsPooler, ['--postgres', '--minutes', isThorough ? '0.3' : '0.15']],
    ['over hosts', isThorough ? slowWithFaults() : furtherVariant, ['--hosts', '--minutes', '0.75']],
  ] as const)
    it(`finds no violation ${where}`, { ...needs, timeout: 600_000 }, async (test) => {
      const { code, output } = await campaign([...list, '--seed', '1'], test.signal)
      // A report shows only the first lines of a failure.
      assert.equal(code, 0, `${/^(?:VIOLATED|\w*Error)\b.*\n.*/m.exec(output)?.[0] ?? ''}\n${output}`)
      for (const workload of workloads) assert.match(output, new RegExp(`${workload} +[1-9]`))
      assert.match(output, /faults: [1-9][\s\S]*violations: 0\n$/)
      test.diagnostic(output.slice(output.indexOf('operations:')))
    })
})
