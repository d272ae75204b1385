/** What `df` shows while the engine is away. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { play } from './fixtures/passes.ts'
import { setCapacity, Space } from './space.ts'

it('the space of files is the last measurement while the engine fails or is silent', (test) =>
  play(async (system) => {
    const { internals } = system
    assert.equal(await new Space(internals).figures(), undefined)
    const store = test.mock.method(internals.contents, 'currentStore', () => Promise.resolve('database'))
    await setCapacity(internals, 1_000)
    const space = new Space(internals)
    const answers: (() => Promise<string>)[] = [
      () => Promise.resolve('database'),
      () => Promise.reject(new CardumenError('engine-failed', 'The engine is away.')),
      () => new Promise(() => undefined),
    ]
    for (const answer of answers) {
      store.mock.mockImplementation(answer)
      await system.sleep(10_000)
      assert.equal((await space.figures())?.totalBytes, 1_000)
    }
  }))
