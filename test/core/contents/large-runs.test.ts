/** Runs with large values on real disks: through damage, the loss of a host, backups and migrations. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, realpathSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { join as joinPath } from 'node:path'
import { describe, it } from 'node:test'
import { join, type System } from '../../../src/cardumen.ts'
import type { Restored } from '../../../src/engines/sqlite/state-backup.ts'
import { contentBytesMax } from '../../../src/core/contents/interface.ts'
import { furtherVariant, isThorough, slow } from '../../support/effort.ts'
import { slowWithEtcd } from '../../engines/fixtures/etcd.ts'
import { canMount, smallDisk } from '../../engines/small-disk.ts'
import { assertFails, Machine, Machines } from '../../hosts/enrolment/fixtures/machines.ts'
import { until } from '../../support/until.ts'
import { begin, filesOn, finish, input, moduleOf, nextToken, writeModule } from './fixtures/large-run.ts'

/** Joins for the time of `work`, as a member that runs jobs. Resolves to a token that a lock gave afterwards. */
async function on(machine: Machine, work: (system: System, machine: Machine) => Promise<void>): Promise<number> {
  writeModule(machine)
  await using system = await join({ home: machine.home })
  await system.offerRun({ threads: 1 })
  await work(system, machine)
  return await nextToken(system)
}

it('a restore frees the lock and continues the run that a member had at the time of the backup', slow, async () => {
  await using a = new Machine('a')
  await using b = new Machine('b')
  const before = await on(a, async (system) => {
    const run = await moduleOf(system, a).stallsIn.with({ key: 'stalled' }).start(realpathSync(a.folder))
    await until(async () => (await run.describe()).state === 'running', 'it runs')
    await using _hold = await system.lock('/locks/tested').holdAsync()
    await a.output(['backup', joinPath(b.folder, 'all.db')])
    await run.cancel()
  })
  await b.output(['restore', 'all.db'])
  rmSync(joinPath(a.folder, 'large.ts'))
  assert.ok((await on(b, async ({ runs }) => assert.equal(await runs.get('stalled').result(), true))) > before)
})

describe('a run with large values', () => {
  it('continues from a backup in another project folder, where tokens go on growing', slow, async () => {
    await using a = new Machine('a')
    await using b = new Machine('b')
    const before = await on(a, begin)
    await a.output(['backup', joinPath(b.folder, 'all.db')])
    await b.output(['restore', 'all.db'])
    rmSync(joinPath(a.folder, 'large.ts'))
    assert.ok(statSync(joinPath(b.stateFolder, 'state.db')).size < input.length)
    assert.ok((await on(b, finish)) > before)
  })

  it('is refused on a full disk, leaves no file, and starts when there is room', {
    skip: !canMount() && 'needs root, to mount a tmpfs',
  }, async () => {
    await using a = new Machine('a')
    using disk = smallDisk(8)
    await on(a, async (system) => {
      symlinkSync(disk.path, joinPath(a.stateFolder, 'contents'))
      disk.fill()
      await assert.rejects(begin(system, a), { code: 'disk-full', executed: 'no' })
      assert.deepEqual(
        readdirSync(disk.path, { recursive: true, encoding: 'utf8' }).filter((path) => /[0-9a-f]{64}/.test(path)),
        [],
      )
      disk.free()
      await begin(system, a)
    })
  })

  it('is one run for the same input, and refuses another or one over the limit', slow, async () => {
    await using a = new Machine('a')
    await on(a, async (system) => {
      await begin(system, a)
      const parent = moduleOf(system, a).parent.with({ key: 'large' })
      await parent.start(input)
      await assert.rejects(parent.start(`${input}!`), { code: 'run-exists' })
      await assert.rejects(parent.start('x'.repeat(contentBytesMax)), { code: 'too-large', executed: 'no' })
      await finish(system)
    })
  })

  it('records a result just under the limit, and gets an error for one over it', slow, async () => {
    await using a = new Machine('a')
    await on(a, async (system) => {
      const { recordsBytes, returnsBytes } = moduleOf(system, a)
      assert.equal(await (await recordsBytes.start(contentBytesMax - 64)).result(), contentBytesMax - 64)
      assert.equal(await (await recordsBytes.start(contentBytesMax)).result(), 'too-large')
      await assert.rejects((await returnsBytes.start(contentBytesMax)).result(), { code: 'too-large' })
    })
  })

  it('waits while its files are damaged, and doctor and backup name it', slow, async () => {
    await using a = new Machine('a')
    await on(a, begin)
    assert.match(await a.output(['doctor']), /ok +large values: \d values/)
    const intact = filesOn(a).map((file) => [file, readFileSync(file)] as const)
    for (const [file] of intact) writeFileSync(file, 'damaged')
    assert.match((await a.run(['doctor'])).stdout, /fail +large values: missing or damaged .*run\/large"/s)
    await assertFails(a.run(['backup', 'all.db']), /\[content-missing\]: The backup was written, .*run\/large"/s)
    await on(a, async (system) => {
      const finished = finish(system)
      await until(
        async () => /intact copy/.test((await system.runs.get('large').describe()).problem ?? ''),
        'the run says what it lacks',
      )
      for (const [file, bytes] of intact) writeFileSync(file, bytes)
      await finished
    })
  })

  it('is untouched by the restore of a damaged backup, and comes back when a restore is undone', slow, async () => {
    await using a = new Machine('a')
    await on(a, async () => void (await a.output(['backup', 'empty.db'])))
    await on(a, begin)
    await a.output(['backup', 'all.db'])
    const bytes = readFileSync(joinPath(a.folder, 'all.db'))
    bytes.write('!', bytes.lastIndexOf('i'.repeat(1_000)))
    writeFileSync(joinPath(a.folder, 'all.db'), bytes)
    await assertFails(a.run(['restore', 'all.db']), /\[state-damaged\].*does not match its SHA-256/s)

    const { replaced = '' } = await a.json<Restored>(['restore', 'empty.db'])
    await on(a, () => until(() => filesOn(a).length === 0, 'the files are collected'))
    await a.output(['restore', replaced])
    await on(a, finish)
  })

  it(
    'moves to etcd, loses the files of its first host, is restored, and moves back',
    isThorough ? slowWithEtcd : furtherVariant,
    async () => {
      await using machines = new Machines()
      const { a } = machines
      const loseFiles = (): void => rmSync(joinPath(a.stateFolder, 'contents'), { recursive: true })
      const first = await on(a, begin)
      await machines.startEtcd()
      await a.output(['migrate', '--to', machines.engine, '--name', 'a', '--address', '127.0.0.1'])
      await a.output(['up', '--members', '0'])
      const b = await machines.join('b', 1)
      const second = await on(a, ({ internals: { contents } }) => contents.upkeep())
      loseFiles()
      assert.match((await a.run(['doctor'])).stdout, /ok +large values: \d values/)
      await a.output(['backup', 'all.db'])
      loseFiles()
      await on(a, finish)
      for (const machine of [a, b]) await machine.output(['down'])

      loseFiles()
      await a.output(['restore', 'all.db'])
      const third = await on(a, finish)
      assert.doesNotMatch((await a.run(['migrate', '--to', 'sqlite'])).stderr, /Large values/)
      const fourth = await on(a, async ({ runs }) => assert.match(await runs.get<string>('large').result(), /childm/))
      assert.ok(first < second && second < third && third < fourth)
      loseFiles()
      assert.match((await a.run(['migrate', '--to', 'sqlite'])).stderr, /Large values of .* only on other hosts/)
    },
  )
})
