/** What 0.1.0 stored is whole: names, masks, capabilities, revocations, the audit, and the files that users keep. */
import assert from 'node:assert/strict'
import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import { Capability, isCardumenError, rights } from 'cardumen'
import { checkLinearizable, models, readHistory } from 'cardumen/simulate'
import { FileLock } from 'cardumen/threads'
import { itOpens, type StoredState } from '../stored-state.ts'
import { type Kept, Note, serveNotes } from './notes.ts'

itOpens('0.1.0', ['sqlite'], checkState, async (state) => {
  await state.unpack('state.tar.gz', state.folder)
  renameSync(join(state.folder, 'home'), state.home)
})

async function checkState(state: StoredState): Promise<void> {
  const { check, folder } = state
  const kept = JSON.parse(readFileSync(join(folder, 'kept.json'), 'utf8')) as Kept
  const given = (name: string): Capability => Capability.parse(kept.capabilities[name] ?? name)
  const codeOf = (call: Promise<unknown>): Promise<string> =>
    call.then(
      (value) => `it gave ${String(value)}`,
      (error: unknown) => (isCardumenError(error) ? error.code : String(error)),
    )

  const system = await state.join({ name: 'left-over' })
  const { directory } = system
  const third = new Capability(Buffer.from(kept.bytes, 'base64'))

  await check('the name and the identity of a killed member are free', async () => {
    const abandoned = await serveNotes(system, 'abandoned')
    assert.equal(await system.open(Note, '/services/abandoned').read(), 'note 0')
    await abandoned.close()
  })
  const served = await serveNotes(system, 'notes')
  await check('capabilities work as before, and revoked ones stay refused', async () => {
    const read = (name: string): Promise<string> => codeOf(system.open(Note, given(name)).read())
    const answers = Object.fromEntries(
      await Promise.all(Object.keys(kept.capabilities).map(async (name) => [name, await read(name)])),
    )
    assert.deepEqual(answers, {
      revokedGeneration: 'capability-revoked',
      freshGeneration: 'it gave note 1',
      whole: 'it gave note 2',
      revokedBranch: 'capability-revoked',
      belowRevoked: 'capability-revoked',
      sibling: 'it gave note 2',
      narrow: 'it gave note 3',
      expired: 'capability-expired',
      bound: 'capability-refused',
      service: 'it gave note 0',
    })
    assert.equal(await codeOf(system.open(Note, given('narrow')).write('x')), 'right-missing')
    assert.equal(given('sibling').rights, rights.read | rights.group)
    assert.equal(given('sibling').expiresAtMs, Date.UTC(2099, 0))
    assert.equal(await system.open(Note, third).read(), 'note 3')
    assert.ok(served.capabilityFor(3).equals(third), 'the same server gives the same capability')
  })

  await check('the directory has its names, versions and masks', async () => {
    const names = async (path: string): Promise<string> =>
      (await Array.fromAsync(directory.list(path))).map(({ name }) => name).join()
    assert.equal(await names('/'), 'deep,empty,many,named,services')
    assert.equal(await names('/services'), 'abandoned,notes,third')
    assert.equal(await names('/deep/er/up/deep'), 'er')
    assert.equal(await names('/named'), 'año nuevo,отчёт.pdf')
    assert.equal(await names('/empty'), '')
    assert.equal((await Array.fromAsync(directory.list('/many'))).length, 320)
    const row = await directory.lookup('/services/third')
    assert.equal(row.version, kept.version)
    assert.ok(row.capability.equals(third))
    assert.deepEqual(
      [...(await directory.getMasks('/services/third'))],
      [0xffff_ffff, rights.read | rights.modify, rights.read, 0x10000],
    )
    assert.equal((await directory.lookup('/services/notes')).capabilities.length, 2)
    const group = directory.restrict({ rights: ['group'] })
    assert.equal((await group.lookup('/services/third')).capability.rights, rights.read | rights.modify)
    assert.equal(await system.open(Note, '/services/notes').read(), 'note 3')
  })

  await check('versions, watches and the audit go on from where they were', async () => {
    const changes: string[] = []
    for await (const event of directory.watch('/services', { from: kept.sequence })) {
      changes.push(...event.changes.map(({ kind, name }) => `${kind} ${name}`))
      if (changes.length >= 3) break
    }
    assert.deepEqual(changes, ['entered late', 'removed late', 'entered abandoned'])
    const version = await directory.replace('/services/third', third, { expected: kept.version })
    assert.ok(version > kept.version)
    await directory.create('/new')
    const audit = await Array.fromAsync(system.audit.read())
    assert.ok(audit.length >= kept.audited + 3, `${audit.length} acts, ${kept.audited} were there`)
    const acts = new Set(audit.filter(({ who }) => who.startsWith('writer#')).map(({ what }) => what))
    assert.deepEqual([...acts].sort(), ['branch-revoked', 'entered', 'removed', 'revoked'])
  })

  await check('the capabilities that a program was started with are accepted', async () => {
    process.env['CARDUMEN_CAPABILITIES'] = kept.environment
    await using started = await state.join().finally(() => delete process.env['CARDUMEN_CAPABILITIES'])
    assert.deepEqual(Object.keys(started.environment).sort(), ['note', 'root'])
    assert.equal((await started.directory.lookup('/services/third')).name, 'third')
  })

  /** Resolves to the output of a command that must end with this code. */
  async function run(expected: number, ...args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await state.command(...args)
    assert.equal(code, expected, `cardumen ${args.join(' ')} ended with ${code}: ${stderr}`)
    return stdout
  }
  await check('saved traces can be exported', async () => {
    for (const trace of ['machines', 'members', 'broken', 'explored']) {
      const file = `${trace}.trace.jsonl`
      assert.ok(readFileSync(join(folder, file), 'utf8').startsWith('{"format":"cardumen-trace"'))
      for (const kind of trace === 'members' ? ['shiviz', 'perfetto', 'html'] : ['html'])
        assert.ok((await run(0, 'simulate', '--replay', file, '--export', kind)).length > 300, `${file} as ${kind}`)
    }
  })
  // A replay is the same run only in the version that saved the trace. Every version must be able to run it.
  await check('saved traces can be replayed', async () => {
    state.install('cardumen')
    // The scenario is a program, and takes the upgrade step of a renamed option.
    writeFileSync(
      join(folder, 'scenario.ts'),
      readFileSync(join(folder, 'scenario.ts'), 'utf8').replace('duration:', 'durationMs:'),
    )
    // A trace names its scenario's file by the path that it had then.
    const broken = join(folder, 'broken.trace.jsonl')
    writeFileSync(
      broken,
      readFileSync(broken, 'utf8').replace(
        /"module":"[^"]*"/,
        `"module":${JSON.stringify(join(folder, 'scenario.ts'))}`,
      ),
    )
    assert.match(await run(1, 'simulate', '--replay', 'broken.trace.jsonl'), /even/)
    assert.match(await run(1, 'simulate', '--replay', 'explored.trace.jsonl'), /m2 and m3 hold the lock/)
  })

  await check('histories can be checked', async () => {
    await run(0, 'check', '--model', 'kv', 'good.history.jsonl')
    await run(1, 'check', '--model', 'kv', 'bad.history.jsonl')
    assert.equal(
      checkLinearizable(readHistory(readFileSync(join(folder, 'good.history.jsonl'), 'utf8'), models.kv), models.kv)
        .holds,
      true,
    )
  })

  await check('a workload and a script of faults can be run', async () => {
    assert.match(await run(0, 'schedule', 'workload.json'), /typing/)
    await run(0, 'simulate', 'calls', '--duration', '200ms', '--faults', 'faults.json')
  })

  await check('a lock file can be acquired', () => {
    using lock = new FileLock(join(folder, 'notebook.lock'))
    assert.ok(lock.tryAcquire())
    lock.release()
  })
}
