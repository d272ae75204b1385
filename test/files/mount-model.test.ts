/**
 * Three mounts write the same files at once, while one is killed or cut off, or the database is away. `PROPERTY_SEED` draws other rounds.
 *
 * The rule: the bytes of every `write` that has succeeded are in the file, or in a conflict that `status` names.
 *
 * A second model loses a lock at each commit of its holder. A prefix of the writes is stored, and that never grows afterwards.
 */
import assert from 'node:assert/strict'
import { globSync, rmSync } from 'node:fs'
import process from 'node:process'
import { it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { conflictProblems, spoolProblems } from '../../src/admin/problems/mounts.ts'
import { join } from '../../src/cardumen.ts'
import { Mount } from '../../src/files/node/mount/mount.ts'
import { stateFolderOf } from '../../src/core/node/local/state-folder.ts'
import { seededRandom } from '../../src/base/random.ts'
import { judgeAdditions, judgeRewrites, tokenBytes, tokenOf } from '../../src/scenarios/mount/written-tokens.ts'
import { isThorough } from '../support/effort.ts'
import { eventually } from '../support/eventually.ts'
import { slowWithFuse } from '../support/fuse.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { PostgresProxy } from '../support/postgres-proxy.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { pythonProgram } from './fixtures/python-program.ts'
import { writingProgram } from './fixtures/writing-program.ts'

const faults = ['none', 'cut off', 'kill', 'outage', 'stop', 'kill while closing', 'kill in an outage'] as const
/** Appends, writes to slots of their own, and whole new texts. */
const flags = { log: 'a', table: 'r+', text: 'w' } as const
const names = Object.keys(flags) as (keyof typeof flags)[]
const usualSeeds = isThorough ? [1, 2, 3] : [1]
const seeds = process.env['PROPERTY_SEED'] === undefined ? usualSeeds : [Number(process.env['PROPERTY_SEED'])]

for (const seed of seeds)
  it(`no write is lost or repeated, with seed ${seed}`, slowWithFuse.skip ? slowWithFuse : needsPostgres, () =>
    check(seed),
  )

async function check(seed: number): Promise<void> {
  const random = seededRandom(seed)
  using scratch = temporaryFolder()
  await using postgres = await TestPostgres.start()
  await using stack = new AsyncDisposableStack()
  const place = { home: `${scratch.path}/home`, engine: postgres.newSystem() }
  const system = stack.use(await join(place))
  const cables = await Promise.all([0, 1, 2].map(async () => stack.use(await PostgresProxy.start(postgres.port))))
  const mount = async (host: number) => stack.use(await Mount.at(`${scratch.path}/${host}`, placeOf(host)))
  const placeOf = (host: number) => ({
    ...place,
    engine: place.engine.replace(`:${postgres.port}/`, `:${cables[host]?.port}/`),
  })
  await system.offerDirectory()
  const mounts = await Promise.all([0, 1, 2].map(mount))
  // A conflict holds back the other files of its program, so the texts have a program of their own.
  const [rewriter, extender] = [writingProgram(stack), writingProgram(stack)]
  const ask: typeof rewriter = (path, order) => (path.endsWith('/text') ? rewriter : extender)(path, order)

  for (const fault of faults) {
    for (const name of names)
      await system.files.put(`/${fault}/${name}`, name === 'text' ? 'old' : '', { parents: true })
    const writers = mounts.flatMap(({ folder }) =>
      names.map((name) => ({ name, path: `${folder}/${fault}/${name}`, tokens: [] as string[] })),
    )
    for (const { name, path } of writers) assert.ok(await ask(path, { kind: 'open', flags: flags[name] }))
    const unanswered: Promise<unknown>[] = []
    let count = 0
    let isAway = false
    const write = async (): Promise<void> => {
      for (let step = 0; step < 40; step++) {
        const { name, path, tokens } = writers[random.below(writers.length)] as (typeof writers)[number]
        const text = tokenOf(count)
        const position = name === 'table' ? tokenBytes * count : null
        count++
        if (await ask(path, { kind: 'write', text, position })) tokens.push(text)
        else assert.equal(name, 'text')
        // The kernel holds writes back during an `fsync`.
        if (!isAway && random.below(4) === 0) unanswered.push(ask(path, { kind: 'sync' }))
      }
    }
    const closeAll = () => Promise.all(writers.map(({ path }) => ask(path, { kind: 'close' })))
    const host = random.below(mounts.length)
    const victim = mounts[host] as Mount
    await write()
    await Promise.all(unanswered.splice(0))
    const cable = cables[host] as PostgresProxy
    isAway = fault.includes('outage') || fault === 'cut off'
    if (fault === 'cut off') {
      cable.isAsleep = true
      cable.silence()
    } else if (isAway) await postgres.stop('immediate')
    await write()
    if (isAway || fault === 'kill while closing') unanswered.push(closeAll())
    await delay(random.below(60))
    if (fault.includes('kill')) process.kill(victim.pid as number, 'SIGKILL')
    if (fault === 'cut off') {
      await eventually(() => assert.ok(system.members().every(({ pid }) => pid !== victim.pid)), 60_000)
      cable.isAsleep = false
      cable.breakAll()
    } else if (isAway) await postgres.resume()
    if (fault.includes('kill') || fault === 'stop') {
      await victim.close()
      mounts[host] = await mount(host)
    }
    await Promise.all([closeAll(), ...unanswered])

    await eventually(async () => {
      const conflicts = await conflictProblems(system)
      for (const name of names) {
        const path = `/${fault}/${name}`
        const others = conflicts
          .filter(({ subject }) => subject === path)
          .map(({ why }) => why.slice(why.indexOf('/'), -1))
        const texts = await Promise.all([path, ...others].map((each) => system.files.text(each)))
        const written = writers.filter((each) => each.name === name).map(({ tokens }) => tokens)
        const complaints = name === 'text' ? judgeRewrites(written, texts) : judgeAdditions(written, texts)
        assert.deepEqual([path, complaints], [path, []])
        if (name !== 'text') assert.deepEqual(others, [])
      }
      for (const each of mounts.keys()) assert.deepEqual(spoolProblems(stateFolderOf(placeOf(each))), [])
    }, 60_000)
  }
}

it('a lock that is lost during a commit leaves a prefix of the writes, and no later change', slowWithFuse, async () => {
  const random = seededRandom(seeds[0] as number)
  await using stack = new AsyncDisposableStack()
  const scratch = stack.use(temporaryFolder()).path
  const system = stack.use(await join({ home: `${scratch}/home` }))
  await system.offerDirectory()
  const { engine } = system.internals.member
  const transact = engine.transact.bind(engine)
  // Each has the number of files, the last call, and the key of the transaction that is held until the lock is lost.
  const rounds = [
    [1, 'os.fsync(logs[0])', /^row\//],
    [5, 'os.fsync(logs[0])', /^row\//],
    [70, 'os.fsync(logs[0])', /^replacement\/\w+\/$/],
    [70, 'os.fsync(logs[0])', /^row\//],
    [40, 'os.rename("lock", "done")', /^row\/.*done$/],
    [2, 'os.rmdir("empty")', /^sole\//],
  ] as const
  for (const [round, [fileCount, lastCall, heldKey]] of rounds.entries()) {
    const logs = Array.from({ length: fileCount }, (_, at) => `${at % 2 === 0 ? 'below/' : ''}log${at}`)
    await system.files.mkdir(`/${round}/empty`, { parents: true })
    const files = system.files.at(await system.directory.open(`/${round}`))
    await Promise.all(logs.map((name) => files.put(name, '', { parents: true })))
    const mount = stack.use(await Mount.at(`${scratch}/${round}`, { home: `${scratch}/home` }))
    const program = pythonProgram(stack, `${mount.folder}/${round}`)
    const order = Array.from({ length: 4 * fileCount }, (_, step) =>
      step < fileCount ? step : random.below(fileCount),
    )
    await program(`held = lock("lock"); logs = [open(name, "ab", 0) for name in ${JSON.stringify(logs)}]`)
    assert.equal(await program(`for step, at in enumerate([${order.join()}]): logs[at].write(b"%d " % step)`), 'ok')
    await files.move('below', 'moved')
    const state = async () => {
      const texts = await Promise.all(logs.map((name) => files.text(name.replace('below', 'moved'))))
      const steps = (texts.join('').match(/\d+/g) ?? []).map(Number).sort((left, right) => left - right)
      assert.deepEqual(steps, [...steps.keys()])
      await system.directory.sequence(`/${round}/empty`)
      return { stepCount: steps.length, names: await Array.fromAsync(files.list(), ({ name }) => name) }
    }
    const [reached, lost] = [Promise.withResolvers<boolean>(), Promise.withResolvers<void>()]
    engine.transact = async (transaction) => {
      if (transaction.then.some(({ key }) => heldKey.test(key))) {
        reached.resolve(transaction.then.some(({ kind, key }) => kind === 'delete' && key.startsWith('replacement/')))
        await lost.promise
      }
      return await transact(transaction)
    }
    const answer = program(lastCall)
    const isCommitted = await reached.promise
    process.kill(mount.pid as number, 'SIGKILL')
    await eventually(() => assert.ok(system.members().every(({ pid }) => pid !== mount.pid)))
    // The next holder waits for rows whose replacement is committed.
    const before = isCommitted ? undefined : await state()
    lost.resolve()
    // These changes queue behind the one that was held.
    for (const name of ['last', 'moved/last']) await files.put(name, '').then(() => files.remove(name))
    if (isCommitted) assert.equal((await state()).stepCount, order.length)
    else assert.deepEqual(await state(), before)
    await answer
    for (const spool of globSync(`${system.stateFolder}/spool-*`)) rmSync(spool, { recursive: true })
  }
})
