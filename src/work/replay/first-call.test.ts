/** A queued job's function, called without a replayer. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { decode, encode } from '../../base/codec/codec.ts'
import { hostClock } from '../../os/host-clock.ts'
import type { FromReplayer } from '../model/execution-messages.ts'
import type { ReplayEnd } from '../model/journal.ts'
import { executionOf, type ThreadExecution } from './first-call.ts'
import type { ReplayThread } from './replayer.ts'

/** Resolves to its end, or to its request for a claim, and to whether it ended with a replayer. */
function execute(
  work: (execution: ThreadExecution) => unknown,
  outputKinds: string[] = [],
): Promise<[ReplayEnd | FromReplayer, boolean]> {
  const { promise, resolve } = Promise.withResolvers<[ReplayEnd | FromReplayer, boolean]>()
  const history = { key: 'k', input: encode([]), journal: [], inbox: [], code: 'same' as const, valueBytesMax: 100 }
  const thread: Partial<ReplayThread> = {
    clock: hostClock,
    exportNameOf: () => undefined,
    send(message) {
      if (message.kind === 'claim') resolve([message, true])
      if (message.kind === 'output') outputKinds.push(message.item.kind)
    },
    onEnd: (end, replayer) => resolve([end, replayer !== undefined]),
  }
  const execution = executionOf({ ...history, isUntouched: true }, thread as ReplayThread)
  execution.start(() => work(execution))
  return promise
}

it('ends a job that only returns without a replayer', async () => {
  const [end, hadReplayer] = await execute(() => 7)
  assert.deepEqual([end.kind === 'done' && decode(end.value), hadReplayer], [7, false])
})

for (const throws of [false, true])
  it(`sends all output of a job that ${throws ? 'throws, and so gets a replayer' : 'needs no replayer'}`, async () => {
    const kinds: string[] = []
    const [, hadReplayer] = await execute(({ output }) => {
      output.print('log', 'hello', undefined)
      output.emit(1, undefined)
      output.report(1)
      output.report(2)
      if (throws) throw new Error('failed')
    }, kinds)
    assert.deepEqual([kinds, hadReplayer], [['line', 'event', 'progress', 'progress'], throws])
  })

it('fails a job whose result is too large', async () => {
  const [end] = await execute(() => 'x'.repeat(200))
  assert.ok(end.kind === 'failed' && isCardumenError(decode(end.value), 'too-large'))
})

it('does not drop a step that is asked for just after the function has returned', async () => {
  const askLate = async (execution: ThreadExecution): Promise<void> => {
    for (let tick = 0; tick < 10; tick++) await Promise.resolve()
    await execution.step('late', () => 1)
  }
  const [event] = await execute((execution) => void askLate(execution))
  assert.equal(event.kind, 'claim')
})
