/** Which of two daemons with one name stays. This process is one, and a forged record is the other. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { it } from 'node:test'
import { temporaryFolder } from '../../../../test/support/temporary-folder.ts'
import { runningDaemons, setDaemonState, writeDaemonRecord } from '../../../core/node/local/daemon-records.ts'
import { staysBesideTwins } from './keep-running.ts'

for (const [isOlder, hasServed, twinHasServed, stays] of [
  [true, false, false, true],
  [false, false, false, false],
  [true, false, true, false],
  [false, true, false, true],
  [true, true, true, true],
  [false, true, true, false],
])
  it(`a daemon ${stays ? 'stays' : 'ends'} with ${JSON.stringify({ isOlder, hasServed, twinHasServed })}`, () => {
    using folder = temporaryFolder()
    const remove = writeDaemonRecord(folder.path, 'm1')
    using _record = { [Symbol.dispose]: remove }
    const own = runningDaemons(folder.path)[0] ?? assert.fail()
    if (hasServed) for (const state of ['serving', undefined] as const) setDaemonState(folder.path, 'm1', state)
    const twin = { ...own, pid: own.pid + 1, startedMs: own.startedMs + (isOlder ? 1 : -1), hasServed: twinHasServed }
    writeFileSync(`${own.stem}-twin.json`, JSON.stringify(twin))
    assert.equal(staysBesideTwins(folder.path, 'm1'), stays)
  })
