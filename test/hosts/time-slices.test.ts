/** Two gangs that share the only cores of two hosts. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import process from 'node:process'
import { it } from 'node:test'
import { join } from '../../src/cardumen.ts'
import { findDetached } from '../../src/compute/detached/inspect.ts'
import { procFile } from '../../src/os/process-life.ts'
import { isAlive } from '../cli/fixtures/sandbox.ts'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { eventually } from '../support/eventually.ts'
import { until } from '../support/until.ts'
import { Machines } from './enrolment/fixtures/machines.ts'

const isStopped = (pid: number): boolean => /^State:\s+T/m.test(procFile(pid, 'status') ?? '')

function childrenOf(parent: number, named: string): number[] {
  const { stdout } = spawnSync('ps', ['-ww', '-o', 'pid=,args=', '--ppid', String(parent)], { encoding: 'utf8' })
  return stdout.split('\n').flatMap((line) => (line.includes(named) ? Number.parseInt(line, 10) : []))
}

it('gangs take turns on two hosts, and no rank stays stopped without its daemon', slowWithEtcd, async () => {
  await using machines = new Machines()
  const a = await machines.init()
  const b = await machines.join('b')
  await using system = await join({ home: a.home })
  await Promise.all([a, b].map((host) => host.output(['up', '--members', '1', '--cores', '1'])))
  const submit = async (name: string): Promise<number[]> => {
    await a.output(['exec', '-d', '--name', name, '--gang', '2', '--time-slices', 'sh', '-c', 'setsid sleep 600; exit'])
    return await eventually(async () => {
      const { ranks = [] } = (await findDetached(system, name)) ?? {}
      const pids = ranks.flatMap(({ pid }) => (pid === undefined ? [] : [pid, ...childrenOf(pid, 'sleep')]))
      assert.equal(pids.length, 4)
      return pids
    })
  }
  const [red, blue] = [await submit('red'), await submit('blue')]
  await until(() => blue.every(isStopped) && !red.some(isStopped), 'only red runs')
  await until(() => red.every(isStopped) && !blue.some(isStopped), 'only blue runs')

  const daemonOf = (host: string): number =>
    system.members().find(({ id }) => id === `${host}.m1`)?.pid ?? assert.fail()
  const processesOf = (daemon: number) =>
    childrenOf(daemon, 'sleep').flatMap((pid) => [pid, ...childrenOf(pid, 'sleep')])
  const [paused, killed] = [daemonOf('a'), daemonOf('b')]
  const [waiting, orphans] = [processesOf(paused), processesOf(killed)]
  const guards = childrenOf(killed, 'cardumen-guard')
  assert.deepEqual([waiting.length, orphans.length, guards.length > 0], [4, 4, true])
  process.kill(paused, 'SIGSTOP')
  try {
    for (const pid of [...guards, killed]) process.kill(pid, 'SIGKILL')
    await until(() => !orphans.some(isAlive), 'the ranks of the killed daemon are gone')
    await eventually(() => assert.deepEqual(waiting.filter(isStopped), []), 60_000)
  } finally {
    process.kill(paused, 'SIGCONT')
  }
})
