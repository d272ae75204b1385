/** Detached programs that state their needs, and gangs, on one host with two daemons. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import process from 'node:process'
import { after, afterEach, before, describe, it } from 'node:test'
import { join, type System } from '../../src/cardumen.ts'
import { type Detached, findDetached } from '../../src/compute/detached/inspect.ts'
import { queuePath } from '../../src/compute/detached/interface.ts'
import { programs } from '../../src/compute/detached/client.ts'
import { readLedger } from '../../src/compute/pool/client.ts'
import { isAlive, Sandbox } from '../cli/fixtures/sandbox.ts'
import { slow } from '../support/effort.ts'
import { eventually } from '../support/eventually.ts'
import { until } from '../support/until.ts'

describe('the processor pool', slow, () => {
  let sandbox: Sandbox
  let system: System
  const started: string[] = []
  const isStopped = (pid: number) => /^State:\s+T/m.test(readFileSync(`/proc/${pid}/status`, 'latin1'))
  const pidsOf = ({ ranks = [] }: Detached) => ranks.flatMap(({ pid }) => pid ?? [])
  const logOf = async (name: string) => (await Array.fromAsync(system.runs.get(name).logs())).map(({ text }) => text)

  async function cardumen(line: string, ...more: string[]): Promise<string> {
    const { code, stdout, stderr } = await sandbox.run([...line.split(' '), ...more])
    assert.equal(code, 0, stderr)
    return stdout + stderr
  }

  function submit(name: string, flags: string, script = 'exec sleep 600', ...more: string[]): Promise<string> {
    started.push(name)
    return cardumen(`exec -d --name ${name} ${flags} -- sh -c`, script, ...more)
  }

  function reach(name: string, state: string): Promise<Detached> {
    return eventually(async () => {
      const found = await findDetached(system, name)
      assert.ok(found?.state === state, `${name} is ${found?.state}: ${found?.reason}`)
      return found
    })
  }

  before(async () => {
    sandbox = new Sandbox()
    await cardumen('up --members 2 --cores 4 --memory 1G --resource gpu=2')
    system = await join({ home: sandbox.home })
    sandbox.use(system)
  })
  afterEach(async () => {
    const runs = started.splice(0).map((name) => system.runs.get(name))
    await Promise.all(runs.map((run) => run.cancel()))
    await Promise.allSettled(runs.map((run) => run.result()))
    const { reservations, tickets } = await readLedger(system.internals.member.engine)
    assert.deepEqual(
      [...reservations, ...tickets, ...(await Array.fromAsync(system.runs.list({ owesUndos: true })))],
      [],
    )
  })
  after(() => sandbox[Symbol.asyncDispose]())

  it('refuses what no host could meet', async () => {
    for (const [flags, code, message] of [
      ['-d --cores 5', 127, /needs 5 cores.* has 4 cores, 1024 MB, 2 gpu/s],
      ['-d --cores 1 --memory 2G', 127, /2048 MB/],
      ['-d --resource fpga', 127, /1 fpga/],
      ['-d --gang 5 --time-slices', 127, /each of 5 ranks/],
      ['-d --gang 2 --per-host 1', 127, /at most 1 on a host/],
      ['-d --gang 1,1 no-such-tool :', 127, /No host can run "no-such-tool"/],
      ['-d --gang 1,1', 2, /needs 2 commands/],
      ['-d --time-slices', 2, /need --gang/],
      ['-d --resource gpu=0', 2, /from 1/],
      ['--gang 2', 2, /need --detach/],
      ['--cores 1 -n 2', 2, /need --detach/],
      ['--after other', 2, /need --detach/],
      ['--cores 5', 127, /needs 5 cores/],
    ] as const) {
      const ended = await sandbox.run(['exec', ...flags.split(' '), 'true'])
      assert.match(ended.stderr, message)
      assert.equal(ended.code, code)
    }
  })

  it('gives each GPU to one program, and lets programs without one pass', async () => {
    await submit('g0', '--resource gpu')
    await submit('g1', '--resource gpu')
    const script = 'echo "$CARDUMEN_CORES $CARDUMEN_RESOURCE_GPU $CUDA_VISIBLE_DEVICES"'
    assert.match(
      await submit('g2', '--resource gpu', script),
      /waiting. Other programs use what this program needs: 1 gpu\./,
    )
    assert.match(await submit('g3', '--resource gpu'), /behind g2/)
    assert.match(await submit('cpu', '--cores 1'), /running/)
    assert.match(await submit('plain', '--memory 2G'), /reserves nothing.*running/s)
    assert.match(await cardumen('ps --hosts'), /1 core, 1024 MB, 0 gpu +4 cores, 1024 MB, 2 gpu/)
    await cardumen('kill g1')
    await reach('g3', 'running')
    await reach('g2', 'done')
    assert.ok((await logOf('g2')).includes('1 1 1'))
  })

  it('keeps room for a large request, until that is frozen', async () => {
    await submit('first', '--cores 1')
    await submit('large', '--cores 4')
    assert.match(await submit('small', '--resource gpu'), /kept for an earlier request/)
    await cardumen('freeze large')
    await reach('small', 'running')
    assert.match(await cardumen('freeze large --undo'), /waiting/)
    await cardumen('kill first')
    await system.runs.get('small').cancel({ force: true })
    await reach('large', 'running')
    await cardumen('work undos small --waive')
  })

  it('lets people take turns', async () => {
    await submit('busy', '--cores 4')
    const { program } = await reach('busy', 'running')
    for (const key of ['ana1', 'ana2', 'ana3', 'bob1', 'bob2']) {
      // Ana gains nothing by a second kind of request, or by another laptop.
      const needs = { cores: 4, ...(key === 'ana2' && { gpu: 1 }) }
      const own = { ...program, needs, submitter: `${key.slice(0, 3)}@${key}` }
      await system.open(programs).exec.with({ key }).start(own, { kind: 'run', commands: [] })
      await reach(key, 'waiting')
      started.push(key)
    }
    for (const key of ['busy', 'ana1', 'bob1', 'ana2', 'bob2', 'ana3']) {
      await reach(key, 'running')
      await system.runs.get(key).cancel()
    }
  })

  it('gives free cores to the person who holds least, also if several come free together', async () => {
    await submit('both', '--cores 2')
    const { program } = await reach('both', 'running')
    for (const [index, key] of ['eva1', 'eva2', 'eva3', 'ian1', 'ian2'].entries()) {
      const own = { ...program, needs: { cores: 1 }, submitter: `${key.slice(0, 3)}@a` }
      await system.open(programs).exec.with({ key }).start(own, { kind: 'run', commands: [] })
      started.push(key)
      await reach(key, index < 2 ? 'running' : 'waiting')
    }
    await cardumen('kill both')
    for (const key of ['ian1', 'ian2']) await reach(key, 'running')
  })

  it('starts nothing while its queue is paused', async () => {
    await system.queue(queuePath).pause()
    assert.match(await submit('held', '--cores 1', 'true'), /is paused/)
    await system.queue(queuePath).resume()
    await reach('held', 'done')
  })

  it('starts all ranks of a gang or none, and stops the others when one fails', async () => {
    await submit('half', '--cores 2')
    const worker = 'echo {} $CARDUMEN_RANK/$CARDUMEN_GANG_SIZE $CARDUMEN_GANG_ADDRESSES; [ {} = 1 ] || exec sleep 600'
    await submit('gang', '--gang 1,2', 'until [ -e fail ]; do sleep 0.1; done; exit 7', ':', 'sh', '-c', worker)
    assert.deepEqual(await logOf('gang'), [])
    await cardumen('kill half')
    await eventually(async () => assert.ok((await logOf('gang')).includes('[2] 2 2/3 127.0.0.1,127.0.0.1,127.0.0.1')))
    await eventually(async () => assert.equal((await reach('gang', 'running')).ranks?.length, 2))
    const pids = pidsOf(await reach('gang', 'running'))
    writeFileSync(`${sandbox.folder}/fail`, '')
    await assert.rejects(system.runs.get('gang').result(), /exited with 7/)
    assert.deepEqual(pids.filter(isAlive), [])
  })

  it('runs gangs in turns, and leaves no rank stopped when its supervisor is killed', async () => {
    await submit('red', '--gang 2 --cores 2 --time-slices')
    await submit('blue', '--gang 2 --cores 2 --time-slices')
    const first = await reach('red', 'running')
    const [red, blue] = [pidsOf(first), pidsOf(await reach('blue', 'running'))]
    const supervisor = await sandbox.pidOf(first.member ?? '')
    await until(() => blue.every(isStopped) && !red.some(isStopped), 'only red runs')
    await until(() => red.every(isStopped) && !blue.some(isStopped), 'only blue runs')
    process.kill(supervisor, 'SIGKILL')
    await until(() => !red.some(isAlive), 'the stopped ranks are gone')
    await eventually(async () => assert.equal(pidsOf(await reach('red', 'running')).filter(isAlive).length, 2))
  })
})
