/** The table of transitions is checked at each write, and is what the README shows. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { describe, it } from 'node:test'
import { makeInvariantWarningsFatal } from '../../../base/assert.ts'
import type { Address } from '../../../base/identifiers.ts'
import { encodeRow } from '../../../run-store/keyed-runs/keyed-rows.ts'
import type { RunWrite } from '../../../platform/run-store.ts'
import { firstRow, retryOf, writeOf } from './run-transactions.ts'
import { afterExecution } from '../decide/owner-decisions.ts'
import { runOf, type StoredRun, type StoredState } from './rows.ts'
import { enter, transitions } from './transitions.ts'

const value = new Uint8Array(0)
const spec = { module: 'm', functionName: 'f', input: value, startedAtMs: 0, retentionMs: 0 }
const running = enter.running('claim', 'm1@1' as Address)
const done = enter.ended('end', 0, { kind: 'done', value })

function write(before: StoredState, after: StoredState): unknown {
  return writeOf(
    { key: 'k', version: 1, row: { ...firstRow(spec), state: before } },
    { ...firstRow(spec), state: after },
  )
}

function diagram(): string {
  const labels = new Map<string, string[]>()
  for (const [name, { from, to }] of Object.entries(transitions))
    for (const edge of from.flatMap((source) =>
      to.map((target) => `${source === 'new' ? '[*]' : source} --> ${target}`),
    ))
      labels.getOrInsert(edge, []).push(name)
  const lines = [...labels].map(([edge, names]) => `  ${edge}: ${names.join(', ')}`)
  return ['```mermaid', 'stateDiagram-v2', ...lines.toSorted(), '```'].join('\n')
}

makeInvariantWarningsFatal()

describe('a write of a run', () => {
  const wrong: Record<string, readonly [StoredState, StoredState]> = {
    'retries a run that is done': [done, enter.ready('retry', 0)],
    'wakes a run that has an owner': [running, enter.ready('wake', 0)],
    'starts a run over one that has an owner': [running, firstRow(spec).state],
    'changes the state without a transition': [running, { kind: 'ready', sinceMs: 0 }],
  }
  for (const [what, [before, after]] of Object.entries(wrong))
    it(`fails a test if it ${what}`, () => assert.throws(() => write(before, after), { name: 'BrokenInvariant' }))

  it('takes place in production although its transition is wrong, with a warning', () => {
    const program = `
      import { firstRow, writeOf } from ${JSON.stringify(import.meta.resolve('./run-transactions.ts'))}
      process.on('warning', ({ message }) => console.log(message))
      const row = firstRow({ module: 'm', functionName: 'f', input: new Uint8Array(0), startedAtMs: 0, retentionMs: 0 })
      console.log(writeOf({ key: 'k', version: 1, row }, { ...row, state: { kind: 'stopped', atMs: 0, message: '' } }).key)`
    const output = execFileSync(process.execPath, ['--no-warnings', '--input-type=module', '-e', program])
    assert.match(String(output), /^k\n.*from ready to stopped/)
  })

  it('stores with a failure that its steps may be undone, until a retry', () => {
    const stored = (write: RunWrite | undefined): StoredRun =>
      runOf({ key: 'k', version: 1, ...(write?.put ?? assert.fail()), input: encodeRow([value]) })
    const row = { ...firstRow(spec), state: running }
    const { fields } = afterExecution('run', row, { kind: 'failed', entries: [], value, mayBeUndone: true }, false, 5)
    const failed = stored(writeOf({ key: 'k', version: 1, row }, { ...row, ...fields }))
    assert.partialDeepStrictEqual(failed.row.state, { kind: 'failed', atMs: 5, mayBeUndone: true })
    assert.deepEqual(stored(retryOf(failed, 6).runs?.[0]).row.state, { kind: 'ready', sinceMs: 6 })
  })
})

it('the README has the diagram of the table', () => {
  const readme = readFileSync(new URL('../../README.md', import.meta.url), 'utf8')
  assert.ok(readme.includes(diagram()), `Put this diagram into src/work/README.md:\n${diagram()}`)
})
