/** Malformed reports of threads from another process. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { fc } from '../../../test/support/seeded-properties.ts'
import type { ThreadsReport } from './threads-report.ts'
import { describeThreads } from './threads-text.ts'
import { asThreadsReport } from './received-report.ts'

const report: ThreadsReport = {
  pid: 1,
  command: 'node main.ts',
  threads: [
    {
      name: 'A',
      kind: 'thread',
      pid: 1,
      state: 'blocked',
      holds: [{ kind: 'lock', name: 'L1', units: 1 }],
      waits: [
        { waitsFor: 'lock "L2"', heldBy: ['B'], isAwaited: false, hasDeadline: true, lastsMs: 3, stack: 'at work' },
      ],
    },
  ],
  deadlocks: [{ certainty: 'certain', text: 'text', summary: 'summary', cycle: [] }],
  stopped: ['C'],
}

/** Every path in the value, as a list of keys. */
function pathsOf(value: unknown, path: readonly string[] = []): readonly (readonly string[])[] {
  if (typeof value !== 'object' || value === null) return [path]
  return [path, ...Object.entries(value).flatMap(([key, inner]) => pathsOf(inner, [...path, key]))]
}

function replaced(value: unknown, [key, ...rest]: readonly string[], by: unknown): unknown {
  if (key === undefined) return by
  const copy = structuredClone(value) as Record<string, unknown>
  copy[key] = replaced(copy[key], rest, by)
  return copy
}

describe('a report from another process', () => {
  it('is accepted if valid, even with unknown fields', () => {
    assert.equal(asThreadsReport(report), report)
    assert.ok(asThreadsReport({ ...report, more: 1 }) !== undefined)
  })

  it('is refused if any of its parts has the wrong type', () => {
    const nothing = [null, undefined, Symbol('no value of any field')]
    for (const fieldPath of pathsOf(report))
      for (const by of nothing)
        assert.equal(asThreadsReport(replaced(report, fieldPath, by)), undefined, fieldPath.join('.'))
  })

  it('can be printed whenever it is accepted', async () => {
    const fieldPath = fc.constantFrom(...pathsOf(report))
    await fc.assert(
      fc.property(fieldPath, fc.anything(), (at, by) => {
        const taken = asThreadsReport(replaced(report, at, by))
        if (taken !== undefined) assert.equal(typeof describeThreads(taken), 'string')
      }),
    )
  })
})
