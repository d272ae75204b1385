/** Signals for a tree whose processes change their group meanwhile. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { it } from 'node:test'
import { statOf } from './process-life.ts'
import { signalTree } from './process-tree.ts'

const sleeper = () => spawn('/bin/sleep', ['30'], { detached: true, stdio: 'ignore' })

it("a process that leaves the root's group after the table was read gets the signal", async () => {
  const [root, leaver] = [sleeper(), sleeper()]
  const ends = [root, leaver].map(async (child) => (await once(child, 'exit'))[1] as unknown)
  const stat = statOf(leaver.pid ?? 0)
  assert.ok(stat !== undefined && root.pid !== undefined && leaver.pid !== undefined)
  const staleRow = { ...stat, pid: leaver.pid, group: root.pid, trees: ['0-tree'] }
  signalTree('0-tree', { pid: root.pid, isSessionLeader: true, endsItself: false }, 'SIGTERM', [staleRow])
  assert.deepEqual(await Promise.all(ends), ['SIGTERM', 'SIGTERM'])
})
