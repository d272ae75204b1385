/** `exec --detach` on three hosts. The host c has no FUSE. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync, renameSync } from 'node:fs'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { join, type System } from '../../src/cardumen.ts'
import { findDetached } from '../../src/compute/detached/inspect.ts'
import { ended } from '../cli/fixtures/sandbox.ts'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { onlyIf } from '../support/effort.ts'
import { eventually } from '../support/eventually.ts'
import { slowWithFuse } from '../support/fuse.ts'
import { assertFails, type Machine, Machines } from './enrolment/fixtures/machines.ts'

const hasMpich = existsSync('/usr/bin/mpiexec.hydra')
/** Notes each start and SIGTERM in a file, and then dies of the signal. */
const noting = `trap 'echo "-$HOST" >> notes; trap - TERM; kill $$' TERM
echo "+$HOST" >> notes; echo "$$ is ready"; while :; do sleep 600 & wait; done`
/** Overwrites the notes at SIGUSR2. */
const lateWriting = `const fs = require('fs')
fs.appendFileSync('notes', '+' + process.env.HOST + '\\n')
process.on('SIGUSR2', () => { try { fs.writeFileSync('notes', 'late') } finally { process.exit() } })
setInterval(() => {}, 1000)
console.log(process.pid + ' is ready')`

describe('a detached program', slowWithEtcd.skip === false ? slowWithFuse : slowWithEtcd, () => {
  let machines: Machines
  let a: Machine
  let b: Machine
  let c: Machine
  let system: System
  const envOf = (host: Machine) => ({
    env: { HOST: host.name, CARDUMEN_SHARED_VARIABLES: 'HOST', ...(host === c && { CARDUMEN_FUSE: 'no' }) },
  })
  const up = (host: Machine) => host.output(['up', '--members', '1'], envOf(host))
  const notesOf = async (name: string) => (await system.files.text(`/${name}/notes`)).trim().replaceAll('\n', ' ')
  const untilGone = (pid: number) => eventually(() => assert.ok(!existsSync(`/proc/${pid}/fd/1`)))

  before(async () => {
    machines = new Machines()
    a = await machines.init()
    // Its programs start elsewhere soon after it is paused.
    b = await machines.join('b', 0, '--lease', '10s')
    c = await machines.join('c')
    system = await join({ home: a.home, leaseTtlMs: 120_000 })
    a.use(system)
    await system.offerDirectory()
    await assertFails(a.run(['exec', '-d', 'true']), /needs a daemon/)
    await Promise.all([a, b, c].map(up))
  })
  after(() => machines[Symbol.asyncDispose]())

  function untilReady(name: string, formerPid?: number): Promise<{ pid: number; host: string | undefined }> {
    return eventually(async () => {
      const { pid, host } = (await findDetached(system, name)) ?? {}
      const log = (await Array.fromAsync(system.runs.get(name).logs())).map(({ text }) => text)
      assert.ok(pid !== undefined && pid !== formerPid && log.includes(`${pid} is ready`), log.join('\n'))
      return { pid, host }
    })
  }

  async function start(name: string, on: string, line = ['sh', '-c', noting]): Promise<number> {
    await system.files.mkdir(`/${name}`)
    assert.equal(await a.output(['exec', '-d', '--name', name, '--on', on, '--in', `/${name}`, ...line]), name)
    return (await untilReady(name)).pid
  }

  it('outlives its terminal, and is listed, followed and stopped', async () => {
    const line = `cardumen exec -d --name first sh -c 'echo "$$ is ready"; exec sleep 600'; sleep 600`
    const main = `${import.meta.dirname}/../../src/cli/main.ts`
    const options = { args: [main, 'shell', '-c', line], env: { CARDUMEN_HOME: a.home, SHELL: '/bin/sh' } }
    const terminal = await system.exec(process.execPath, { ...options, on: 'a', terminal: { columns: 80, rows: 24 } })
    const { pid } = await untilReady('first')
    await terminal.kill('SIGHUP')
    await terminal.kill('SIGKILL')
    await terminal.exit
    assert.match(await b.output(['ps']), new RegExp(`^first +${pid} +\\w.m1 +running`, 'm'))
    await assertFails(a.run(['exec', '-d', '--name', 'first', 'true']), /has the name "first"/)
    const followed = ended(c.start(['logs', 'first', '--follow']))
    assert.equal(await b.output(['kill', 'first']), 'first is cancelled.')
    assert.match((await followed).stdout, /is ready.*Stopped on request/s)
    await untilGone(pid)
  })

  it('ends with its exit, and says why it cannot start', async () => {
    const name = await a.output(['exec', '-d', 'seq', '3000'])
    await system.runs.get(name).result()
    const lines = await Array.fromAsync(system.runs.get(name).logs())
    assert.equal(lines.filter(({ level }) => level === 'log').length, 3_000)
    await a.output(['exec', '-d', '--name', name, 'sh', '-c', 'exit 3'])
    await assert.rejects(system.runs.get(name).result(), /exited with 3/)
    await assertFails(a.run(['move', name]), /has failed/)
    await assertFails(a.run(['exec', '-d', 'no-such-tool']), /No host can run/)
    await assertFails(a.run(['exec', '-d', '--on', 'c', '--in', '/absent', 'true']), /No host can run.*absent/s)
  })

  it('takes its files along when it is moved, frozen and drained', async () => {
    await start('moved', 'b')
    await assertFails(a.run(['move', 'moved', '--to', 'z']), /No host or member named "z"/)
    assert.equal(await a.output(['move', 'moved', '--to', 'c']), 'moved is running on c.m1.')
    await untilReady('moved')
    assert.equal(await a.output(['freeze', 'moved']), 'moved is frozen.')
    assert.equal(await notesOf('moved'), '+b -b +c -c')
    await a.output(['move', 'moved', '--to', 'b'])
    const { pid } = await untilReady('moved')
    await a.output(['drain', 'b'])
    const { host } = await untilReady('moved', pid)
    await a.output(['kill', 'moved'])
    assert.equal(await notesOf('moved'), `+b -b +c -c +b -b +${host} -${host}`)
    await b.output(['drain', '--undo'])
  })

  it('runs the tasks of a script for Slurm on its nodes', onlyIf(hasMpich, 'with MPICH'), async () => {
    const script = `#SBATCH --nodes=2 --ntasks=3 --output=tasks
      cd / # The host without FUSE has the folder at another path.
      srun sh -c 'echo $SLURM_PROCID $SLURM_NODEID $SLURM_LOCALID' | sort
      srun -N1 -n1 -w \${SLURM_JOB_NODELIST#*,} printenv SLURM_NODEID`
    await system.files.put('/nodes/job.sh', script, { parents: true })
    await a.output(['exec', '-d', '--name', 'nodes', '--in', '/nodes', 'bash', '-eo', 'pipefail', 'job.sh'])
    assert.equal((await a.run(['wait', 'nodes'])).code, 0, await a.output(['logs', 'nodes']))
    assert.equal(await system.files.text('/nodes/tasks'), '0 0 0\n1 0 1\n2 1 0\n1\n')
  })

  it('runs as a gang on several hosts, which starts again as a whole when one leaves', async () => {
    const script = 'echo "$HOST of $CARDUMEN_GANG_HOSTS at $CARDUMEN_GANG_ADDRESSES"; exec sleep 600'
    await a.output(['exec', '-d', '--name', 'gang', '--gang', '3', '--per-host', '1', 'sh', '-c', script])
    const { ranks = [] } = (await findDetached(system, 'gang')) ?? {}
    const hosts = ranks.map(({ host }) => host)
    assert.deepEqual(hosts.toSorted(), ['a', 'b', 'c'])
    const line = `[2] ${hosts[2]} of ${hosts.join()} at 127.0.0.1,127.0.0.1,127.0.0.1`
    await eventually(async () => assert.ok((await a.output(['logs', 'gang'])).includes(line)))
    await a.output(['drain', 'b'])
    await Promise.all(ranks.map(({ pid = 0 }) => untilGone(pid)))
    await eventually(async () => assert.match((await findDetached(system, 'gang'))?.reason ?? '', /each of 3 ranks/))
    await b.output(['drain', '--undo'])
    await eventually(async () => assert.equal((await findDetached(system, 'gang'))?.ranks?.length, 3))
    await a.output(['kill', 'gang'])
  })

  it('is not disturbed when the owner of its run leaves, and ends if that run is cancelled by force', async () => {
    await start('deaf', 'c', ['--stop-timeout', '100ms', 'sh', '-c', 'trap "" TERM; echo "$$ is ready"; sleep 600'])
    const run = system.runs.get('deaf')
    const ownerOf = async () => (await run.describe()).member?.[0]
    if ((await ownerOf()) === 'c') await a.output(['move', 'deaf'])
    const { pid } = await untilReady('deaf')
    const owner = (await ownerOf()) ?? ''
    await a.output(['drain', owner])
    await eventually(async () => assert.notEqual((await ownerOf()) ?? owner, owner))
    assert.ok(existsSync(`/proc/${pid}`))
    await run.cancel({ force: true })
    await untilGone(pid)
    await [a, b, c].find(({ name }) => name === owner)?.output(['drain', '--undo'])
  })

  it('cannot write when its paused host wakes beside the new copy', async () => {
    const pid = await start('paused', 'b', [process.execPath, '-e', lateWriting])
    const mounts = system.members().filter(({ host, tags }) => host === 'b' && 'supervisor' in tags)
    const pids = [pid, ...mounts.map((mount) => mount.pid)]
    b.signal('SIGSTOP')
    for (const each of pids) process.kill(each, 'SIGSTOP')
    const { host } = await untilReady('paused', pid).finally(() => {
      process.kill(pid, 'SIGUSR2')
      for (const each of pids) process.kill(each, 'SIGCONT')
    })
    // The daemon wakes last, so that it cannot prevent the write.
    await Promise.all(pids.map(untilGone)).finally(() => b.signal('SIGCONT'))
    await eventually(() => a.output(['exec', '--on', 'b', '--in', '/paused', 'true']))
    await a.output(['kill', 'paused'])
    assert.equal(await notesOf('paused'), `+b +${host}`)
  })

  it('starts again from what was stored after kill -9 of its host', async () => {
    const pid = await start('killed', 'b')
    const mounts = system.members().filter(({ host, tags }) => host === 'b' && 'supervisor' in tags)
    b.signal('SIGSTOP')
    for (const mount of mounts) process.kill(mount.pid, 'SIGKILL')
    await b.switchOff()
    const { host } = await untilReady('killed', pid)
    await a.output(['kill', 'killed'])
    assert.equal(await notesOf('killed'), `+b +${host} -${host}`)
  })

  it('leaves a workstation whose owner returns', async () => {
    const idle = b.write('idle', '600000')
    const lender = b.start(['lend', '--members', '1', '--idle-command', `cat "${idle}"`], envOf(b))
    await eventually(() => system.exec('true', { on: 'b' }))
    const pid = await start('lent', 'b')
    renameSync(b.write('next', '0'), idle)
    const { host } = await untilReady('lent', pid)
    await a.output(['kill', 'lent'])
    // On a busy machine, its second may be too short for the note.
    assert.match(await notesOf('lent'), new RegExp(`^\\+b (-b )?\\+${host} -${host}$`))
    lender.kill('SIGTERM')
    await once(lender, 'exit')
  })
})
