/** `PROPERTY_SEED=7 SEEDS=1000 npm test -- sagas` plays so many other sagas. */
import assert from 'node:assert/strict'
import process from 'node:process'
import { describe, it } from 'node:test'
import { isThorough } from '../../support/effort.ts'
import { fc } from '../../support/seeded-properties.ts'
import { shown } from '../source.ts'
import { play, shrink } from './play.ts'
import { type Body, type Incident, type Part, type Saga, sagas, sourceOf } from './programs.ts'

async function assertKeepsRules(saga: Saga): Promise<void> {
  const [violation] = (await play(saga)).violations
  if (violation === undefined) return
  const small = await shrink(saga, violation.claim)
  const { violations, history } = await play(small)
  const head = `A saga breaks "${violation.claim}": ${violations[0]?.text}`
  assert.fail([head, history.join('; '), shown(small), sourceOf(small.program)].join('\n\n'))
}

it('generated sagas keep the rules', async () => {
  const numRuns = Number(process.env['SEEDS'] ?? (isThorough ? 400 : 4))
  for (const saga of fc.sample(sagas, { numRuns, unbiased: true })) await assertKeepsRules(saga)
})

const act = (body?: Body): Part => ({ kind: 'step', ...body })
const book = (body?: Body): Part => act({ ...body, hasUndo: true })
const around = (kind: Part['kind'], ...inner: Part[]): Part => ({ kind, inner })
const after = (afterMs: number, kind: Incident['kind']): Incident => ({ kind, afterMs })
const flaky = act({ fails: 'once', durationMs: 100 })
const slowBooking = book({ answerMs: 3_000 })
const trip = [book(), book(), book(), flaky]

const rare: Record<string, Saga> = {
  'a crash during the undos': { program: trip, incidents: [after(700, 'crash')], isRetried: true },
  'a cancellation during the undos': { program: trip, incidents: [after(700, 'cancel')], isRetried: true },
  'a deadline during the undos': { program: trip, options: { deadlineMs: 700 }, isRetried: true },
  'the timeout of an attempt during the undos': { program: trip, options: { attemptTimeoutMs: 700 }, isRetried: true },
  'the undo of the winner of a race': { program: [around('step.race', book(), book()), flaky], isRetried: true },
  'a swallowed cancellation that is ended at a wait': {
    program: [around('swallow', { kind: 'sleep' }), act({ durationMs: 300 }), act(), { kind: 'sleep' }],
    incidents: [after(450, 'cancel')],
  },
  'a cancellation that undoes the winner of a race': {
    program: [around('step.race', book(), book()), { kind: 'sleep' }],
    incidents: [after(900, 'cancel')],
    isRetried: true,
  },
  'a map that fails halfway': { program: [{ kind: 'map', fails: 'once', hasUndo: true }], isRetried: true },
  'a crash while a failed function waits for a booking': {
    program: [around('Promise.all', slowBooking, around('cleanup', act()), flaky)],
    incidents: [after(900, 'crash')],
  },
  'a crash while a cancelled function waits for a booking': {
    program: [around('Promise.all', slowBooking, { kind: 'sleep' })],
    incidents: [after(450, 'cancel'), after(450, 'crash')],
  },
  'a cancellation and a crash while a failed function waits for a booking': {
    program: [around('Promise.all', slowBooking, flaky)],
    incidents: [after(450, 'cancel'), after(450, 'crash')],
  },
  'a crash while a function waits for a booking after its catch': {
    program: [around('alert', around('Promise.all', slowBooking, flaky))],
    incidents: [after(900, 'crash')],
  },
  'a crash while a lost branch waits for a booking': {
    program: [around('step.race', slowBooking, act({ durationMs: 300 }))],
    incidents: [after(900, 'crash')],
  },
  'a shutdown while a lost map ends': {
    program: [
      act({ durationMs: 700 }),
      around('step.race', act({ durationMs: 300 }), { kind: 'map', durationMs: 300, hasUndo: true }),
    ],
    incidents: [after(900, 'shutdown')],
  },
  'the timeout of an attempt while a lost map ends': {
    program: [around('step.race', { kind: 'sleep' }, { kind: 'map', durationMs: 3_000, fails: 'once', hasUndo: true })],
    options: { attempts: 2, attemptTimeoutMs: 2_000 },
  },
  'the timeout of a step after a swallowed cancellation': {
    program: [around('swallow', act({ answerMs: 3_000 })), act({ answerMs: 3_000, timeoutMs: 1_000 })],
    incidents: [after(900, 'cancel')],
  },
}

describe('the rules hold after', () => {
  for (const [title, saga] of Object.entries(rare))
    it(title, async () => {
      for (const isDeclared of [false, true]) await assertKeepsRules({ ...saga, isDeclared })
    })
})
