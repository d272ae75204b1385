/** The combinations of options that `files.open` refuses. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { OpenFileOptions } from './interface.ts'
import { policyOf } from './policy.ts'

for (const [options, weaker] of [
  [{ writes: 'delayed' }, 'late-writes'],
  [{ writes: 'on-close' }, 'late-writes'],
  [{ maxAgeMs: 1 }, 'stale-reads'],
  [{ semantics: 'session', writes: 'write-through' }, 'early-writes'],
  [{ semantics: 'session', writes: 'delayed' }, 'early-writes'],
] as const)
  it(`${JSON.stringify(options)} is refused unless the caller accepts ${weaker}`, () => {
    const others = (['late-writes', 'stale-reads', 'early-writes'] as const).filter((name) => name !== weaker)
    assert.throws(() => policyOf({ mode: 'write', ...options, accept: others }), { hint: new RegExp(weaker) })
    policyOf({ mode: 'write', ...options, accept: [weaker] })
  })

for (const [options, message] of [
  [{ mode: 'write', semantics: 'immutable', writes: 'delayed', accept: ['early-writes'] }, /would change/],
  [{ writes: 'central', maxAgeMs: 1, accept: ['stale-reads'] }, /cannot apply/],
  [{ semantics: 'session', maxAgeMs: 1, accept: ['stale-reads'] }, /cannot apply/],
  [{ semantics: 'transaction' }, /files.transaction/],
  [{ cache: 'disk' }, /client-disk/],
  [{ accept: 'stale-reads' }, /a list/],
  [{ accept: ['anything'] }, /late-writes/],
  [{ blockBytes: 0 }, /blockBytes/],
  [{ delayMs: Infinity }, /delayMs/],
  [{ write: true }, /no option "write"/],
] as const)
  it(`${JSON.stringify(options)} is refused`, () =>
    assert.throws(() => policyOf(options as OpenFileOptions), { code: 'option-invalid', message }))
