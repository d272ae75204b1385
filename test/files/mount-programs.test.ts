/** The rules that hold for each program on a shared mount, also when that mount is lost. `PROPERTY_SEED` draws other programs. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs/promises'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { waitsOfMembers } from '../../src/admin/member-waits.ts'
import { conflictProblems } from '../../src/admin/problems/mounts.ts'
import { seededRandom } from '../../src/base/random.ts'
import { type FileStat, join, type System } from '../../src/cardumen.ts'
import { lineageAfter } from '../../src/files/mount/version-lineage.ts'
import { Mount } from '../../src/files/node/mount/mount.ts'
import { supervisorVariable } from '../../src/platform/processes.ts'
import { breakCycles } from '../../src/core/members/waits/client.ts'
import { eventually } from '../support/eventually.ts'
import { slowWithFuse } from '../support/fuse.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { until } from '../support/until.ts'
import { pythonProgram } from './fixtures/python-program.ts'
import { writingProgram } from './fixtures/writing-program.ts'

const firstSeed = Number(process.env['PROPERTY_SEED'] ?? 1)

describe('programs on a mount', slowWithFuse, () => {
  const stack = new AsyncDisposableStack()
  let scratch: string
  let system: System
  let a: Mount
  let b: Mount

  async function mount(name: string, env = {}): Promise<Mount> {
    return stack.use(await Mount.at(`${scratch}/${name}`, { home: `${scratch}/home`, env }))
  }

  async function kill(victim: Mount): Promise<void> {
    process.kill(victim.pid as number, 'SIGKILL')
    await victim.close()
  }

  const programIn = ({ folder }: Mount) => pythonProgram(stack, folder)

  /** The text of a file, and then those of its conflicts. */
  async function versionsOf(path: string): Promise<string[]> {
    const conflicts = (await conflictProblems(system)).filter(({ subject }) => subject === path)
    const paths = [path, ...conflicts.map(({ why }) => why.slice(why.indexOf('/'), -1))]
    return await Promise.all(paths.map((each) => system.files.text(each)))
  }

  before(async () => {
    scratch = stack.use(temporaryFolder()).path
    system = stack.use(await join({ home: `${scratch}/home` }))
    await system.offerDirectory()
    a = await mount('a')
    b = await mount('b')
  })
  after(() => stack.disposeAsync())

  it('leave a prefix of their writes at every moment, and all of them after a recovery', async () => {
    const logs = ['one', 'two', 'below/three']
    const programs = [0, 1, 2].map((at) => ({ seed: firstSeed + at, ask: writingProgram(stack), stepsDone: 0 }))
    /** Each step writes its number into a log, or creates a file of that name. */
    const storedSteps = async (seed: number): Promise<number> => {
      const names = await Array.fromAsync(system.files.list(`/${seed}`), ({ name }) => name)
      const texts = await Promise.all(logs.map((name) => system.files.text(`/${seed}/${name}`)))
      const steps = ([...names, ...texts].join(' ').match(/\d+/g) ?? []).map(Number).sort((left, right) => left - right)
      assert.deepEqual(steps, [...steps.keys()], `seed ${seed} has stored ${steps.join()}`)
      return steps.length
    }
    const running = programs.map(async (program) => {
      const { seed, ask } = program
      const random = seededRandom(seed)
      for (const name of logs) await system.files.put(`/${seed}/${name}`, '', { parents: true })
      for (const name of logs) await ask(`${a.folder}/${seed}/${name}`, { kind: 'open', flags: 'a' })
      for (let step = 0; ; step++) {
        const log = `${a.folder}/${seed}/${logs[random.below(logs.length)]}`
        const hasSucceeded = await (random.below(8) === 0
          ? ask(`${a.folder}/${seed}/${step}`, { kind: 'open', flags: 'wx' })
          : ask(log, { kind: 'write', text: `${step} `, position: null }))
        if (!hasSucceeded) return
        program.stepsDone++
        if (random.below(6) === 0) await ask(log, { kind: 'sync' })
        if (step < 20) await storedSteps(seed)
      }
    })
    await Promise.race([...running, until(() => programs.every(({ stepsDone }) => stepsDone > 40))])
    process.kill(a.pid as number, 'SIGKILL')
    await Promise.all(running)
    // A last transaction may commit between two reads.
    for (const { seed } of programs) await eventually(() => storedSteps(seed))
    await a.close()
    a = await mount('a')
    for (const { seed, stepsDone } of programs)
      await eventually(async () => assert.ok((await storedSteps(seed)) >= stepsDone))
  })

  it("store their own writes before each change of a name, but not their neighbours'", async () => {
    const [program, neighbour] = [programIn(b), programIn(b)]
    await neighbour('log = open("neighbour", "ab", 0); log.write(b"x")')
    await program('log = open("rows", "ab", 0)')
    const changes = [
      'mkdir("d")',
      'chmod("d", 0o700)',
      'utime("d")',
      'rename("d", "e")',
      'rmdir("e")',
      'symlink("e", "l")',
      'unlink("l")',
    ]
    for (const [at, change] of changes.entries()) {
      assert.equal(await program(`log.write(b"x"); os.${change}`), 'ok')
      assert.equal((await system.files.text('/rows')).length, at + 1, change)
    }
    assert.equal(await system.files.text('/neighbour'), '')
    await neighbour('log.close()')
  })

  it('store no checkpoint behind a conflict, until they have closed it', async () => {
    const program = programIn(b)
    const names = ['earlier', 'data', 'pending', 'later', 'messages']
    for (const name of names) await system.files.put(`/held/${name}`, 'old', { parents: true })
    await program(`os.chdir("held"); ${names.map((name) => `${name} = open("${name}", "r+b", 0)`).join('; ')}`)
    await program('for each in [earlier, data, pending]: each.write(b"new")')
    await system.files.put('/held/data', 'rival')
    for (const change of ['os.rename("earlier", "done")', 'open("done", "w")', 'later.write(b"new"); later.close()'])
      assert.equal(await program(change), 'ESTALE', change)
    assert.equal(await program('messages.seek(3); messages.write(b" failed"); messages.close()'), 'ok')
    assert.equal(await programIn(b)('os.mkdir("held/neighbour")'), 'ok')
    assert.deepEqual(await Promise.all(names.map((name) => versionsOf(`/held/${name}`))), [
      ['new'],
      ['rival', 'new'],
      ['old', 'new'],
      ['old', 'new'],
      ['old failed'],
    ])
    for (const name of ['data', 'pending']) assert.equal(await program(`${name}.close()`), 'ESTALE')
    assert.equal(await program('os.rename("earlier", "done")'), 'ok')
  })

  it('continue after another host has removed their log', async () => {
    const program = programIn(b)
    await program('log = open("removed", "ab", 0); log.write(b"x")')
    await system.files.remove('/removed')
    assert.equal(await program('os.mkdir("after-removal")'), 'ok')
  })

  it('change nothing with a lost lock, while their neighbours go on', async () => {
    const [holder, neighbour] = [programIn(a), programIn(a)]
    await holder('log = open("guarded", "ab", 0); log.write(b"before"); held = lock("lost"); log.write(b" under")')
    process.kill(a.pid as number, 'SIGSTOP')
    try {
      assert.equal(await programIn(b)('os.close(lock("lost"))'), 'ok')
    } finally {
      process.kill(a.pid as number, 'SIGCONT')
    }
    await eventually(async () => assert.equal(await neighbour('open("free", "w").close()'), 'ok'))
    const changes = [
      'log.write(b"late")',
      'open("free", "w")',
      'open("new", "w")',
      'os.rename("free", "new")',
      'os.unlink("free")',
      'os.mkdir("new")',
      'os.chmod("free", 0o600)',
    ]
    for (const change of changes) assert.equal(await holder(change), 'EIO', change)
    assert.equal(await holder('fcntl.lockf(held, fcntl.LOCK_UN)'), 'ESTALE')
    assert.deepEqual(await versionsOf('/guarded'), ['before', 'before under'])
    assert.equal(await holder('os.unlink("free")'), 'ok')
  })

  it('leave their last bytes in a conflict if they have started elsewhere', async () => {
    const supervised = await mount('supervised', { [supervisorVariable]: system.internals.member.address })
    await programIn(supervised)('log = open("results", "ab", 0); log.write(b"1"); os.fsync(log); log.write(b" old")')
    await kill(supervised)
    await fs.appendFile(`${b.folder}/results`, ' new')
    await using _next = await mount('supervised')
    await eventually(async () => assert.deepEqual(await versionsOf('/results'), ['1 new', '1 old']))
  })

  it('repeat no append after a kill, however many writers come between', async () => {
    const program = programIn(a)
    await program('log = open("busy", "ab", 0); log.write(b"once")')
    // A second name keeps the journal, as if the mount were killed just before it removes it.
    const [journal = ''] = await Array.fromAsync(fs.glob(`${system.stateFolder}/spool-*/*/*.+([0-9])`))
    await fs.link(journal, `${scratch}/journal`)
    await program('log.close()')
    await kill(a)
    await fs.rename(`${scratch}/journal`, journal)
    for (let writer = 0; writer < 20; writer++) {
      const lineage = lineageAfter((await system.files.stat('/busy')) as FileStat, [`writer-${writer}`, 1], true)
      await system.files.put('/busy', `${await system.files.text('/busy')}.`, { lineage })
    }
    a = await mount('a')
    await fs.appendFile(`${a.folder}/busy`, '!')
    assert.deepEqual(await versionsOf('/busy'), [`once${'.'.repeat(20)}!`])
  })

  it('form a cycle of waits only if the holders themselves wait', async () => {
    const [left, right] = [programIn(a), programIn(b)]
    const cyclesOf = async (waitCount: number) => {
      const waitsNow = async () =>
        (await waitsOfMembers(system, 20_000)).waits.filter(({ kind, on }) => kind === 'lock' && on.length > 0)
      await eventually(async () => assert.equal((await waitsNow()).length, waitCount))
      return (await waitsOfMembers(system, 20_000)).cycles
    }
    await left('held = lock("left")')
    await right('held = lock("right")')
    const others = [programIn(a)('os.close(lock("right"))'), programIn(b)('os.close(lock("left"))')]
    assert.deepEqual(await cyclesOf(2), [])
    const older = left('os.close(lock("right")); os.close(held)')
    assert.deepEqual(await cyclesOf(3), [])
    const younger = right('lock("left")')
    const cycles = await cyclesOf(4)
    assert.deepEqual(
      cycles.map((cycle) => new Set(cycle.map(({ holds }) => holds))),
      [new Set(['/left', '/right'])],
    )
    await breakCycles(system.internals.member, cycles, 20_000)
    assert.match(String(await younger), /^EDEADL/)
    await right('os.close(held)')
    assert.deepEqual(await Promise.all([older, ...others]), ['ok', 'ok', 'ok'])
  })

  it("see a folder's time advance with its names, on every mount", async () => {
    const folder = `${a.folder}/timed`
    const time = async (): Promise<bigint> => {
      const { mtimeNs } = await fs.stat(folder, { bigint: true })
      assert.equal((await fs.stat(`${b.folder}/timed`, { bigint: true })).mtimeNs, mtimeNs)
      return mtimeNs
    }
    await fs.mkdir(folder)
    await fs.writeFile(`${a.folder}/outside`, '')
    const changes = [
      () => fs.writeFile(`${folder}/one`, ''),
      () => system.files.put('/timed/two', ''),
      () => fs.rename(`${a.folder}/outside`, `${folder}/one`),
      () => fs.utimes(folder, 4e9, 4e9).then(() => eventually(time)),
      () => fs.unlink(`${b.folder}/timed/two`),
    ]
    for (const change of changes) {
      const earlier = await time()
      await change()
      assert.ok((await time()) > earlier, String(change))
    }
    const last = await time()
    await fs.appendFile(`${folder}/one`, 'contents')
    assert.equal(await time(), last)
  })
})
