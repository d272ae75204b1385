/** `npm run campaign`: a short campaign finds no violation, and finds the bugs that are planted for it. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { readHistory } from '../../src/simulator/checkers/history.ts'
import { checkLinearizable } from '../../src/simulator/checkers/linearizable.ts'
import { kv } from '../../src/simulator/checkers/models/kv.ts'
import { isThorough, slow } from '../support/effort.ts'
import { slowWithFaults } from '../hosts/bed/needs.ts'
import { needsPooler } from '../support/postgres.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { workloads } from './clients.ts'
import { hostFaultKinds as faultKinds, roundsOf } from './schedule.ts'

const script = fileURLToPath(new URL('./main.ts', import.meta.url))

function campaign(list: readonly string[], signal: AbortSignal): Promise<{ code: unknown; output: string }> {
  return new Promise((resolve) => {
    execFile(process.execPath, [script, ...list], { signal }, (error, stdout, stderr) =>
      resolve({ code: error === null ? 0 : error.code, output: stderr + stdout }),
    )
  })
}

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
    ['on one machine', slow, ['--minutes', isThorough ? '0.3' : '0.1']],
    ['on PostgreSQL', needsPooler, ['--postgres', '--minutes', isThorough ? '0.3' : '0.15']],
    ['over hosts', slowWithFaults(), ['--hosts', '--minutes', isThorough ? '0.75' : '0.15']],
  ] as const)
    it(`finds no violation ${where}`, { ...needs, timeout: 600_000 }, async (test) => {
      const { code, output } = await campaign([...list, '--seed', '1'], test.signal)
      assert.equal(code, 0, output)
      for (const workload of workloads) assert.match(output, new RegExp(`${workload} +[1-9]`))
      assert.match(output, /faults: [1-9][\s\S]*violations: 0\n$/)
      test.diagnostic(output.slice(output.indexOf('operations:')))
    })

  const overHosts = { ...slowWithFaults(), timeout: 600_000 }
  it('finds a planted bug with each checker, and saves the histories', overHosts, async ({ signal }) => {
    using out = temporaryFolder()
    const { code, output } = await campaign(['--hosts', '--plant', '--seed', '2', '--out', out.path], signal)
    assert.equal(code, 1, output)
    assert.deepEqual(
      [...new Set(output.match(/(?<=^VIOLATED: ).+(?= \()/gm))],
      [
        ...['registers', 'directory', 'order of watches', 'writes in watches', 'calls', 'one owner', 'fencing'],
        ...['starts', 'steps', 'one holder', 'tokens', 'bank', 'jobs', 'instants', 'messages'],
      ],
      output,
    )
    const saved = readFileSync(join(out.path, '2', 'registers.jsonl'), 'utf8')
    assert.equal(checkLinearizable(readHistory(saved, kv), kv).holds, false)
  })
})
