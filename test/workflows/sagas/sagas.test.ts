/** `PROPERTY_SEED=7 SEEDS=1000 npm test -- sagas` plays so many other sagas. */
import assert from 'node:assert/strict'
import process from 'node:process'
import { describe, it } from 'node:test'
import { isThorough } from '../../support/effort.ts'
import { fc } from '../../support/seeded-properties.ts'
import { shown } from '../source.ts'
import { play, shrink } from './play.ts'
import { type Body, type Action, movedSagas, overdueBody, type Part, type Saga, sagas } from './programs.ts'
import { sourceOf } from './source.ts'

async function assertKeepsRules(saga: Saga): Promise<void> {
  const [violation] = (await play(saga)).violations
  if (violation === undefined) return
  const small = await shrink(saga, violation.claim)
  const { violations, history } = await play(small)
  const head = `A saga breaks "${violation.claim}": ${violations[0]?.text}`
  assert.fail([head, history.join('; '), shown(small), sourceOf(small.program)].join('\n\n'))
}

it('generated sagas keep the rules', async () => {
  const numRuns = Number(process.env['SEEDS'] ?? (isThorough ? 300 : 4))
  for (const saga of await fc.sample(fc.noBias(sagas), { numRuns })) await assertKeepsRules(saga)
})

it('generated sagas keep the rules across a backup and restore, or a migration', async () => {
  const numRuns = Number(process.env['SEEDS'] ?? (isThorough ? 60 : 2))
  for (const saga of await fc.sample(fc.noBias(movedSagas), { numRuns })) await assertKeepsRules(saga)
})

const act = (body?: Body): Part => ({ kind: 'step', ...body })
const book = (body?: Body): Part => act({ ...body, hasUndo: true })
const around = (kind: Part['kind'], ...inner: Part[]): Part => ({ kind, inner })
const after = (afterMs: number, kind: Action['kind']): Action => ({ kind, afterMs })
const retry: Action = { kind: 'retry' }
const flaky = act({ fails: 'once', durationMs: 100 })
const slowBooking = book({ answerMs: 3_000 })
const trip = [book(), book(), book(), flaky]

const rare: Record<string, Saga> = {
  'a crash during the undos': { program: trip, actions: [after(700, 'crash'), retry] },
  'a cancellation during the undos': { program: trip, actions: [after(700, 'cancel'), retry] },
  'a deadline during the undos': { program: trip, options: { deadlineMs: 700 }, actions: [retry] },
  'the timeout of an attempt during the undos': { program: trip, options: { attemptTimeoutMs: 700 }, actions: [retry] },
  'the undo of the winner of a race': { program: [around('step.race', book(), book()), flaky], actions: [retry] },
  'a swallowed cancellation that is ended at a wait': {
    program: [around('swallow', { kind: 'sleep' }), act({ durationMs: 300 }), act(), { kind: 'sleep' }],
    actions: [after(450, 'cancel')],
  },
  'a cancellation that undoes the winner of a race': {
    program: [around('step.race', book(), book()), { kind: 'sleep' }],
    actions: [after(900, 'cancel'), retry],
  },
  'a cancellation that comes too late, while the loser of a race is undone': {
    program: [around('step.race', book({ durationMs: 300 }), book({ answerMs: 700 }))],
    actions: [after(900, 'restart')],
  },
  'the retry of a run whose undone child is gone': {
    program: [around('child', book(), flaky)],
    actions: [{ kind: 'deleteChildren' }, retry],
  },
  'the retry of a cancelled run whose undone grandchild is gone': {
    program: [around('child', around('child', book(), { kind: 'sleep' }))],
    actions: [after(450, 'cancel'), { kind: 'deleteChildren' }, retry],
  },
  'the retry of a run whose undone child has just expired': {
    program: [around('child', book(), flaky)],
    actions: [after(33_000, 'retry')],
    expires: true,
  },
  'the retry of a run that has cleaned up with code that lacks its undos': {
    program: [around('rental', book(), { kind: 'sleep' }, act())],
    actions: [{ ...after(150, 'deploy'), edit: 'without undos' }, after(150, 'cancel'), retry],
    isDeclared: true,
  },
  'attempts after a plain await, with a sleep that has ended during the undos': {
    program: [
      { kind: 'fetch' },
      around('Promise.all', around('step.all', book({ losesAnswer: true }), act({ fails: 'once' })), { kind: 'sleep' }),
    ],
    actions: [retry],
    options: { attempts: 3 },
  },
  'a scope that fails in a release without undos, beside one that has them': {
    program: [
      around('rental', around('step.all', act({ durationMs: 6_200 }), { ...slowBooking, kind: 'map', fails: 'once' })),
    ],
    actions: [{ ...after(4_000, 'canary'), edit: 'without undos' }],
  },
  'a step that is asked for between the undos of a failed race': {
    program: [
      around(
        'step.race',
        around('step.race', book({ answerMs: 700 }), { kind: 'map', fails: 'once', hasUndo: true }),
        around('alert', { kind: 'message' }, slowBooking),
      ),
    ],
    actions: [after(450, 'crash'), retry],
    isDeclared: true,
    options: { deadlineMs: 2_000 },
  },
  'aborted steps that succeed in the next attempt, and lose its race': {
    program: [around('step.race', { ...slowBooking, kind: 'map', heedsSignal: true }, act({ fails: 'once' }))],
    isDeclared: true,
    options: { attempts: 3 },
  },
  'a second retry, before the first has called the void child again': {
    program: [book({ answerMs: 700 }), around('child', { kind: 'sleep' }, act())],
    actions: [after(900, 'cancel'), retry, after(150, 'cancel'), retry],
  },
  'a step that fails after the timeout of an attempt that had not begun it': {
    program: [slowBooking, flaky],
    actions: [retry],
    options: { attempts: 2, attemptTimeoutMs: 2_000 },
  },
  'a fork while a failed run that has cleaned up waits for a body': {
    program: [around('rental', around('Promise.all', act({ durationMs: 6_200 }), flaky))],
    actions: [{ ...after(4_000, 'fork'), stepsBack: 1 }],
  },
  'a retry of a repeatable step that was aborted after its effect': {
    program: [book(), act({ answerMs: 3_000, heedsSignal: true, repeatable: 'later' })],
    actions: [after(900, 'cancel'), { kind: 'deploy' }, retry],
  },
  'a retry by code that no longer has its repeatable step': {
    program: [book(), act({ repeatable: 'always' }), flaky],
    actions: [{ ...after(3_300, 'canary'), edit: 'rewritten' }, retry],
  },
  'a retry of steps that have followed an undone child without effects': {
    program: [
      { ...around('child', { kind: 'sleep' }), hasUndo: true },
      { kind: 'map', fails: 'always' },
    ],
    actions: [retry],
  },
  'a map that fails halfway': { program: [{ kind: 'map', fails: 'once', hasUndo: true }], actions: [retry] },
  'a crash while a failed function waits for a booking': {
    program: [around('Promise.all', slowBooking, around('cleanup', act()), flaky)],
    actions: [after(900, 'crash')],
  },
  'a crash while a cancelled function waits for a booking': {
    program: [around('Promise.all', slowBooking, { kind: 'sleep' })],
    actions: [after(450, 'cancel'), after(450, 'crash')],
  },
  'a cancellation and a crash while a failed function waits for a booking': {
    program: [around('Promise.all', slowBooking, flaky)],
    actions: [after(450, 'cancel'), after(450, 'crash')],
  },
  'a crash while a function waits for a booking after its catch': {
    program: [around('alert', around('Promise.all', slowBooking, flaky))],
    actions: [after(900, 'crash')],
  },
  'a crash while a lost branch waits for a booking': {
    program: [around('step.race', slowBooking, act({ durationMs: 300 }))],
    actions: [after(900, 'crash')],
  },
  'a shutdown while a lost map ends': {
    program: [
      act({ durationMs: 700 }),
      around('step.race', act({ durationMs: 300 }), { kind: 'map', durationMs: 300, hasUndo: true }),
    ],
    actions: [after(900, 'shutdown')],
  },
  'the timeout of an attempt while a lost map ends': {
    program: [around('step.race', { kind: 'sleep' }, { kind: 'map', durationMs: 3_000, fails: 'once', hasUndo: true })],
    options: { attempts: 2, attemptTimeoutMs: 2_000 },
  },
  'the timeout of a step after a swallowed cancellation': {
    program: [around('swallow', act({ answerMs: 3_000 })), act({ answerMs: 3_000, timeoutMs: 1_000 })],
    actions: [after(900, 'cancel')],
  },
}

describe('the rules hold after', () => {
  for (const [title, saga] of Object.entries(rare))
    it(title, async () => {
      for (const isDeclared of [false, true]) await assertKeepsRules({ ...saga, isDeclared })
    })
})

const message: Part = { kind: 'message' }
const fork = (afterMs: number): Action => ({ kind: 'fork', afterMs })
const loopWithFlakyUndo: Part[] = [
  book({ undoFails: 'once', undoAttempts: 2 }),
  around('swallow', act({ durationMs: 3_000 })),
  { kind: 'sleep' },
]
const canaryWithoutUndos: Action = { ...after(450, 'canary'), edit: 'without undos' }
const lostRefund = [book({ undoFails: 'always' }), flaky]

/** Each of these has broken a rule before. */
const found: Record<string, Saga> = {
  'a retry with the answer to an undone step': { program: [book(), message, flaky], actions: [retry] },
  'a retry with a sleep after an undone step': {
    program: [book(), { kind: 'sleep' }],
    actions: [after(150, 'cancel'), retry],
  },
  'a retry with a child after an undone step': { program: [book(), around('child', flaky)], actions: [retry] },
  'a retry of a cancelled run that has cleaned up': {
    program: [around('rental', { kind: 'sleep' }, act())],
    actions: [after(150, 'cancel'), retry],
  },
  'a retry of a step whose rental was released before the failure': {
    program: [around('rental', book()), flaky],
    actions: [retry],
  },
  'the failure of a run and its fork': {
    program: [book(), act(), act({ durationMs: 700, fails: 'always' })],
    actions: [fork(450)],
  },
  'a restore between a fork and the cancellation of its source': {
    program: [book(), { kind: 'sleep' }, act({ durationMs: 3_000 })],
    actions: [fork(150), after(150, 'restore'), after(150, 'cancel')],
  },
  'the cancellation of the fork of a success': {
    program: [book(), { kind: 'sleep' }],
    actions: [fork(3_300), { ...after(450, 'cancel'), isOnFork: true }],
  },
  'a failure that follows a child': { program: [around('child', book()), flaky] },
  'the failure of a fork that has kept a child': {
    program: [around('child', book()), act({ fails: 'always' })],
    actions: [fork(4_000)],
  },
  'a failure beside a child that is under way': {
    program: [book(), around('Promise.all', flaky, around('child', book({ durationMs: 300 })))],
  },
  'the success of a child whose parent is stopped': {
    program: [around('child', act({ durationMs: 300 }), slowBooking)],
    actions: [{ ...after(3_300, 'deploy'), edit: 'rewritten' }],
  },
  'a retry of an aborted step that had followed an undone one': {
    program: [book(), act({ answerMs: 3_000, heedsSignal: true })],
    actions: [after(900, 'cancel'), retry],
  },
  'the cancellation of a child that has outlived its parent': {
    program: [book(), around('Promise.all', flaky, around('child', message))],
    actions: [after(450, 'replace')],
  },
  'the abort of a booking': {
    program: [book({ answerMs: 3_000, heedsSignal: true })],
    actions: [after(450, 'cancel')],
  },
  'a deployment that drops an undo': {
    program: [slowBooking, flaky],
    actions: [{ ...after(900, 'deploy'), edit: 'without undos' }],
  },
  'a retry after a repeated undo': { program: [book(), ...lostRefund], actions: [{ kind: 'retryUndos' }, retry] },
  'a crash in a repeated undo': { program: lostRefund, actions: [{ kind: 'retryUndos' }, after(150, 'crash'), retry] },
  'a retry after the undos that a forced cancellation has skipped': {
    program: [book(), { kind: 'sleep' }, act()],
    actions: [after(450, 'force'), { kind: 'retryUndos' }, retry],
  },
  'a retry after an undo that could not be repeated': {
    program: [book({ durationMs: 3_000, heedsSignal: true })],
    actions: [after(450, 'cancel'), { kind: 'retryUndos' }, retry],
  },
  'a retry of steps with cleanups': {
    program: [around('cleanup', book()), around('cleanup', book()), flaky],
    actions: [retry],
  },
  'a retry of a step that a forced cancellation has cut off': {
    program: [book(), act({ answerMs: 3_000 })],
    actions: [after(450, 'force'), { kind: 'retryUndos' }, retry],
  },
  'a retry of a step that a crash has cut off': {
    program: [book(), act({ answerMs: 3_000 })],
    actions: [after(450, 'cancel'), after(450, 'crash'), retry],
  },
  'a fork of a run that has cleaned up': {
    program: [around('rental', flaky)],
    actions: [{ kind: 'fork', stepsBack: 1 }],
  },
  'a failure beside a child that outlasts the grace': {
    program: [
      book(),
      around('Promise.all', flaky, around('child', act({ durationMs: 3_000 }), act({ durationMs: 3_000 }))),
    ],
  },
  'the removal of a child whose sibling has run an undo': {
    program: [around('swallow', around('child', book(), flaky)), act(), around('child', flaky)],
    actions: [{ kind: 'deleteChildren' }, retry],
  },
  'the removal of a child that had nothing to undo yet': {
    program: [around('child', book({ fails: 'once' }))],
    actions: [{ kind: 'deleteChildren' }, retry],
  },
  'a fork at a cleanup that has overtaken a body': {
    program: [around('rental', around('Promise.all', act({ durationMs: 6_200 }), flaky))],
    actions: [{ kind: 'fork' }],
  },
  'a scope that only a release without undos has run': {
    program: [book(), message, around('rental', around('step.all', book(), flaky))],
    actions: [canaryWithoutUndos],
  },
  'a swallowed deadline that is ended beside a body': {
    program: [around('swallow', act({ answerMs: 3_000 })), { kind: 'fetch' }],
    actions: [retry],
    options: { deadlineMs: 2_000 },
  },
  'a fork of a step that a release without undos has completed': {
    program: [slowBooking, act({ fails: 'always' })],
    actions: [canaryWithoutUndos, after(900, 'crash'), fork(150)],
  },
  'a late result that a release without undos has delivered': {
    program: [
      book(),
      around('step.race', act({ fails: 'once' }), around('block', book(), act())),
      act({ fails: 'always' }),
    ],
    actions: [canaryWithoutUndos],
    options: { attempts: 2 },
  },
  'a booking that succeeds while a cancelled run waits for its child': {
    program: [
      around(
        'step.race',
        book({ durationMs: 3_000, heedsSignal: true, attempts: 2 }),
        book({ durationMs: 3_000 }),
        around('child', act({ answerMs: 3_000 })),
      ),
    ],
    options: { deadlineMs: 2_000 },
  },
  'a child that succeeds while its parent commits a failure': {
    program: [
      around(
        'Promise.all',
        act({ durationMs: 3_000, heedsSignal: true }),
        book({ fails: 'once', hasUndoUnknown: true }),
        around('child', book()),
      ),
    ],
  },
  'a retry of the work that has followed a swallowed deadline': {
    program: [around('swallow', slowBooking), around('rental', book())],
    actions: [retry],
    options: { deadlineMs: 2_000 },
  },
  'a retry that swallows another cancellation, and gets to the same work': {
    program: [around('swallow', { kind: 'sleep' }, { kind: 'message' }), book(), act(), flaky],
    actions: [retry, after(150, 'cancel')],
    options: { deadlineMs: 2_000 },
  },
  'the retry of a cleanup that was cut off after its effect': {
    program: [around('cleanup', book({ durationMs: 300 }))],
    actions: [after(450, 'force'), { kind: 'retryUndos' }, retry],
  },
  'the second attempt of an undo, after a swallowed cancellation was ended at a wait': {
    program: loopWithFlakyUndo,
    options: { deadlineMs: 2_000 },
  },
  'the same in a release without undos': {
    program: loopWithFlakyUndo,
    actions: [canaryWithoutUndos, after(150, 'cancel')],
  },
  'the undo of a call that has succeeded after its cancellation': {
    program: [book(), { ...around('child', around('step.race', book({ answerMs: 700 }), book())), hasUndo: true }],
    actions: [after(900, 'cancel')],
  },
  'the undos of a child that already owes one': {
    program: [
      around('child', around('step.race', { ...book({ undoFails: 'always' }), kind: 'map' }, act()), book()),
      flaky,
    ],
    actions: [canaryWithoutUndos],
  },
  'a child that is left when a swallowed cancellation is ended at a wait': {
    program: [
      book(),
      around('swallow', { kind: 'sleep' }),
      around('Promise.all', around('child', act()), { kind: 'sleep' }),
    ],
    actions: [after(450, 'cancel')],
  },
  'a fork that would keep a loser whose undo is owed': {
    program: [around('step.race', { kind: 'sleep' }, around('Promise.all', book(), { kind: 'map', answerMs: 700 }))],
    actions: [canaryWithoutUndos, { kind: 'fork', stepsBack: 1 }],
  },
  'a fork of steps of which only some have recorded an undo': {
    program: [book(), { kind: 'sleep' }, book(), act(), act({ durationMs: 3_000, fails: 'always' })],
    actions: [canaryWithoutUndos, fork(1_500)],
  },
  'a retry of a loser that has outlived its undo': {
    program: [around('swallow', act({ durationMs: 3_000 })), around('step.race', { kind: 'sleep' }, act(overdueBody))],
    actions: [retry],
    options: { deadlineMs: 2_000 },
  },
  'a failure beside a child, after a swallowed deadline': {
    program: [
      around('swallow', book(), act({ durationMs: 3_000 })),
      around('Promise.all', act({ fails: 'always' }), around('child', { kind: 'map' })),
    ],
    options: { deadlineMs: 2_000 },
  },
  'a crash in the first undo, after bookings were aborted': {
    program: [book(), around('Promise.all', { ...slowBooking, kind: 'map', heedsSignal: true }, flaky)],
    actions: [after(300, 'crash')],
  },
  'the deletion of a run that owes an undo': { program: lostRefund, actions: [{ kind: 'delete' }] },
  'the replacement of a run that owes an undo': { program: lostRefund, actions: [{ kind: 'replace' }] },
  'the retention of a run that owes an undo': { program: lostRefund, expires: true },
}

describe('no undo is lost or built on after', () => {
  for (const [title, saga] of Object.entries(found))
    it(title, async () => {
      for (const isDeclared of [false, true]) await assertKeepsRules({ ...saga, isDeclared })
    })
})

for (const kind of ['cancel', 'force'] as const)
  it(`a child that succeeds at the moment of its parent's ${kind} is reported`, async () => {
    const program = [
      around('Promise.all', act({ durationMs: 3_000, heedsSignal: true }), around('child', book({ durationMs: 300 }))),
    ]
    for (let afterMs = 300; afterMs < 312; afterMs += 0.5)
      await assertKeepsRules({ program, actions: [after(afterMs, kind)] })
  })
