/** Trials that the gate's seeds do not draw. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { Trial } from './trials.ts'
import { judge } from './verdict.ts'

const s = (kind: string, name: string, more = {}, ...inner: object[]): object => ({ kind, name, inner, ...more })
const fails = 'in the first attempt'

const slowAndFailing = [s('step', 'stepC', { durationMs: 7000 }), s('step', 'stepD', { fails })]

const trials: Record<string, [program: object[], incidents: [kind: string, afterMs: number][], attempts: number]> = {
  'a map is renamed during a further attempt': [
    [s('map', 'mapA', { edit: 'rename', durationMs: 3000, fails: 'always' })],
    [['shutdown', 4000]],
    2,
  ],
  'an undo waits for a straggler across a crash': [
    [s('catch', 'catchA', {}, s('all', 'allB', {}, ...slowAndFailing))],
    [['crash', 6000]],
    1,
  ],
  'a straggler is awaited before a further attempt': [
    [s('allThenSettled', 'allB', {}, ...slowAndFailing)],
    [['crash', 6000]],
    2,
  ],
  'a map grows during a further attempt': [
    [s('map', 'mapA', { edit: 'grow', durationMs: 7000, fails })],
    [['crash', 9000]],
    2,
  ],
  'the winner of a step.race fails once': [
    [
      s(
        'step.race',
        'raceA',
        {},
        s('branch', 'b', {}, s('sleep', 'sleepC', { durationMs: 8000 })),
        s('branch', 'd', {}, s('step', 'stepE', { fails })),
      ),
    ],
    [],
    2,
  ],
  'the loser of a step.race has a cleanup': [
    [
      s(
        'step.race',
        'race0',
        {},
        s('branch', 'b', {}, s('finally', 'finally1', {}, s('step', 'step2', { durationMs: 3000 }))),
        s('branch', 'd', {}, s('sleep', 'sleep3', { durationMs: 600 })),
      ),
    ],
    [],
    1,
  ],
  'a cancelled body times out': [
    [s('finally', 'finallyA', {}, s('step', 'stepB', { durationMs: 3000, ignoresSignal: true, timeoutMs: 1000 }))],
    [['cancel', 150]],
    1,
  ],
  'a map fails beside a body': [
    [
      s(
        'rethrow',
        'rethrowA',
        {},
        s(
          'all',
          'allB',
          {},
          s('step', 'stepC', { durationMs: 3000, ignoresSignal: true }),
          s('map', 'mapD', { fails: 'always' }),
        ),
      ),
    ],
    [],
    1,
  ],
  'a forgotten map fails': [
    [s('forget', 'forgetA', {}, s('map', 'mapB', { fails: 'always' })), s('step', 'stepC', { durationMs: 300 })],
    [],
    1,
  ],
  'a run is cancelled after a step was inserted': [
    [
      s('catch', 'catchA', {}, s('step', 'stepB', { edit: 'insert' })),
      s('finally', 'finallyC', {}, s('sleep', 'sleepD', { durationMs: 8000 })),
    ],
    [
      ['crash', 1500],
      ['cancel', 1500],
    ],
    1,
  ],
}

for (const [when, [program, incidents, attempts]] of Object.entries(trials))
  it(`a workflow keeps the rules when ${when}`, async () => {
    const trial = { program, attempts, incidents: incidents.map(([kind, afterMs]) => ({ kind, afterMs })) }
    assert.deepEqual((await judge(trial as unknown as Trial, 'by name')).ledger.violations, [])
  })
