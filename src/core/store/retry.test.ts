/** The retry loops, on a clock that is moved by hand. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BackgroundErrors } from '../../base/background-errors.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import type { ErrorCode } from '../../base/error-codes.ts'
import { signalSource } from '../../base/signal.ts'
import { HandClock } from '../../kernel/fixtures/hand-clock.ts'
import type { Engine } from '../../platform/engine.ts'
import { request } from './engine-request.ts'
import { retryCall, retryInBackground, retryWhile } from './retry.ts'

type Loop = (clock: HandClock, work: () => Promise<void>) => Promise<unknown>

const call: Loop = (clock, work) =>
  retryCall({ clock, hasLeft: () => false }, { mayRunTwice: true, timeoutMs: 100 }, work)
const background: Loop = (clock, work) => retryInBackground(clock, signalSource().signal, work)
const whileWanted: Loop = (clock, work) =>
  retryWhile({ clock, background: new BackgroundErrors(assert.fail) }, 'work', 30, () => clock.now() < 1_080, work)
const away: ErrorCode = 'engine-failed'

const cases: [fact: string, loop: Loop, errors: ErrorCode[], attemptsAtMs: number[], outcome: string][] = [
  ['a call is retried until its deadline', call, [away, away, away], [0, 20, 60], away],
  ['a call is not retried after state-newer', call, ['state-newer'], [0], 'state-newer'],
  ['background work waits longer each time', background, [away, away], [0, 10, 30], 'resolved'],
  ['background work is not retried after state-newer', background, ['state-newer'], [0], 'state-newer'],
  ['work is retried only while it is wanted', whileWanted, [away, 'closed', away, away], [0, 30, 60], 'resolved'],
]

for (const [fact, loop, errors, attemptsAtMs, outcome] of cases)
  test(fact, async () => {
    const clock = new HandClock()
    const startMs = clock.now()
    const attempts: number[] = []
    const work = (): Promise<void> => {
      const code = errors[attempts.push(clock.now() - startMs) - 1]
      return code === undefined ? Promise.resolve() : Promise.reject(new CardumenError(code, 'It failed.'))
    }
    const ended = loop(clock, work).then(
      () => 'resolved',
      (error: unknown) => (error as CardumenError).code,
    )
    await new Promise(setImmediate)
    await clock.advance(1_000)
    assert.deepEqual([attempts, await ended], [attemptsAtMs, outcome])
  })

test('a timeout has the error of the attempt before it as its cause', async () => {
  const clock = new HandClock()
  const first = new CardumenError(away, 'It is read-only.')
  const thenDo = (second: () => Promise<void>): (() => Promise<void>) => {
    let count = 0
    return () => (count++ === 0 ? Promise.reject(first) : second())
  }
  const member = { clock, engine: {} as Engine, endError: undefined }
  const late = new CardumenError('timed-out', 'It is late.')
  const asker = { clock, hasLeft: () => false }
  const ended = Promise.all(
    [
      request(
        member,
        { subject: 'start', timeoutMs: 100 },
        thenDo(() => new Promise(() => undefined)),
      ),
      retryCall(
        asker,
        { mayRunTwice: true, timeoutMs: 50 },
        thenDo(() => Promise.reject(late)),
      ),
    ].map((asked) => assert.rejects(asked, { code: 'timed-out', cause: first, message: /It is read-only/ })),
  )
  await new Promise(setImmediate)
  await clock.advance(1_000)
  await ended
})
