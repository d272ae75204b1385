/** What an encrypted system does apart from hiding texts, which `planted-texts.test.ts` checks: its keys, its files and its cost. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import { after, before, describe, it } from 'node:test'
import pg from 'pg'
import { z } from 'zod'
import { Capability, defineService, defineTopic, defineWork, join, step, type System } from '../../src/cardumen.ts'
import type { EncryptReport } from '../../src/cli/system/encrypt-command.ts'
import type { RekeyReport } from '../../src/cli/system/rekey-command.ts'
import { connect } from '../../src/client.ts'
import { copiesWithNewDataKey, userKeyOf, writeRing } from '../../src/core/node/encryption/key-ring.ts'
import { joinAsCommand } from '../../src/system/node/join.ts'
import { openEngine } from '../../src/system/node/joining/open-engine.ts'
import { stateFolderOf } from '../../src/core/node/local/state-folder.ts'
import { closeForEncryption, encryptValues } from '../../src/system/node/operations/encrypt/encrypt-values.ts'
import { isEncrypted } from '../../src/platform/encryption.ts'
import type { Engine } from '../../src/platform/engine.ts'
import { bytesPerRead } from '../../src/platform/staging.ts'
import { labelOf } from '../../src/core/contents/interface.ts'
import { Marking } from '../../src/files/storage/upkeep/marking.ts'
import { objectIn } from '../../src/core/naming/file-objects.ts'
import { stagedPages } from '../../src/core/store/staged-rows.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { readyJob } from '../engines/fixtures/ready-job.ts'
import { canMount, smallDisk } from '../engines/small-disk.ts'
import { onlyIf, slow } from '../support/effort.ts'
import { PostgresProxy } from '../support/postgres-proxy.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { until } from '../support/until.ts'

const newKey = (): string => randomBytes(32).toString('base64')
const large = (value: unknown): unknown[] => [value, 'x'.repeat(70_000)]
const logger = { warn() {}, error() {} }
const unencryptedOf = (system: System): Engine => system.internals.member.engine.unencrypted ?? assert.fail('no key')

const Box = defineService('box', { keep: { input: z.string() } }, { state: z.object({ text: z.string().default('') }) })
const news = defineTopic('news', z.string())
const jobs = defineWork('jobs', {
  echo: (value: unknown) => value,
  async hold(value: unknown) {
    const kept = await step('keep', () => value)
    await step.receive('go', z.unknown())
    return kept
  },
  async fail(_: unknown) {
    await step('charge', () => {
      throw new Error('The card of Ana is declined.')
    })
  },
})

function encrypt(sandbox: Sandbox, env: NodeJS.ProcessEnv, ...words: string[]) {
  return sandbox.run(['encrypt', ...words], { env })
}

async function keysAfter(sandbox: Sandbox, env: NodeJS.ProcessEnv, ...words: string[]): Promise<readonly string[]> {
  const { code, stdout, stderr } = await encrypt(sandbox, env, ...words, '--json')
  assert.equal(code, 0, stderr)
  return (JSON.parse(stdout) as EncryptReport).keys
}

describe('a key', () => {
  it('that is malformed, misspelt or in a missing file is refused, and is not repeated', async () => {
    await using sandbox = new Sandbox()
    const nearlyRight = newKey().slice(0, 30)
    for (const env of [
      { CARDUMEN_ENCRYPTION_KEY: nearlyRight },
      { CARDUMEN_ENCRYPTION_KEY_FILE: `${sandbox.folder}/absent` },
      { CARDUMEN_ENCRYPTON_KEY: newKey() },
    ]) {
      const { code, stderr } = await sandbox.run(['mkdir', '/folder'], { env })
      assert.notEqual(code, 0)
      assert.match(stderr, /option-invalid/)
      assert.ok(!stderr.includes(nearlyRight))
    }
    await assert.rejects(join({ home: sandbox.home, encryptionKey: '' }), { code: 'option-invalid' })
    assert.throws(() => connect({ encryptionKey: nearlyRight }), { code: 'option-invalid' })
  })

  it('may be in a file that an editor has saved', async () => {
    await using sandbox = new Sandbox()
    const [encryptionKey, path] = [newKey(), `${sandbox.folder}/key`]
    await (await join({ home: sandbox.home, encryptionKey })).close()
    writeFileSync(path, `\uFEFF${encryptionKey}\r\n`)
    assert.equal((await keysAfter(sandbox, { CARDUMEN_ENCRYPTION_KEY_FILE: path })).length, 1)
  })

  it('encrypts a new system that several processes join at once', async () => {
    await using sandbox = new Sandbox()
    const options = { home: sandbox.home, encryptionKey: newKey() }
    const systems = await Promise.all([join(options), join(options), join(options)])
    for (const system of systems) sandbox.use(system)
    await systems[0].serve(jobs)
    for (const system of systems) assert.equal(await system.open(jobs).echo(system.name), system.name)
  })

  it('is refused by a system that has clear values, until the command has encrypted them', async () => {
    await using sandbox = new Sandbox()
    const options = { home: sandbox.home, encryptionKey: newKey() }
    const env = { CARDUMEN_ENCRYPTION_KEY: options.encryptionKey }
    {
      await using clear = await join({ home: sandbox.home })
      await clear.open(jobs).echo.with({ key: 'earlier' }).start('clear')
      assert.match((await encrypt(sandbox, env)).stderr, /state-in-use/)
    }
    await assert.rejects(join(options), { code: 'encryption-pending', message: /cardumen encrypt|without encryption/ })
    assert.equal((await sandbox.run(['status', '--json'], { env })).stderr.includes('encryption-pending'), false)
    assert.deepEqual(await keysAfter(sandbox, env), await keysAfter(sandbox, env))
    await using system = await join(options)
    await system.serve(jobs)
    assert.equal(await system.runs.get('earlier').result(), 'clear')
  })

  it('ends a member without one that has joined just before it', async () => {
    await using sandbox = new Sandbox()
    await using system = await join({ home: sandbox.home, logger })
    const ended = system.ended
    await writeRing(system.internals.member.engine, undefined, { copies: copiesWithNewDataKey([userKeyOf(newKey())]) })
    assert.equal(await ended, 'expelled')
  })

  it('reaches the programs of a member, but not in their variables', slow, async () => {
    await using sandbox = new Sandbox()
    const encryptionKey = newKey()
    await using system = await join({ home: sandbox.home, encryptionKey })
    const program = await system.run(new URL('fixtures/joining-program.ts', import.meta.url))
    const { isEncrypted: hasKey, variables } = JSON.parse(await text(program.stdout))
    assert.equal(hasKey, true)
    assert.ok(!variables.includes(encryptionKey))
  })
})

describe('a rotation', () => {
  it('lets processes with either key work together, and ends when none has the old one', async () => {
    await using sandbox = new Sandbox()
    const [oldKey, nextKey] = [newKey(), newKey()]
    const withOld = { CARDUMEN_ENCRYPTION_KEY: oldKey, NEXT: nextKey, THIRD: newKey() }
    const withNext = { CARDUMEN_ENCRYPTION_KEY: nextKey }
    await using old = await join({ home: sandbox.home, encryptionKey: oldKey, name: 'old' })
    await old.serve(jobs)
    const earlier = await old.open(jobs).hold.start(large('earlier'))
    const both = await keysAfter(sandbox, withOld, '--new-key', 'env:NEXT')
    assert.deepEqual(await keysAfter(sandbox, withOld, '--new-key', 'env:NEXT'), both)
    assert.match((await encrypt(sandbox, withOld, '--new-key', 'env:THIRD')).stderr, /already has the two keys/)

    await using next = await join({ home: sandbox.home, encryptionKey: nextKey })
    assert.deepEqual(await next.open(jobs).echo(large('later')), large('later'))
    assert.match((await encrypt(sandbox, withNext, '--remove-other-key')).stderr, /still have another key .*: old\./)
    await old.close()
    assert.deepEqual(await keysAfter(sandbox, withNext, '--remove-other-key'), both.slice(1))
    await assert.rejects(join({ home: sandbox.home, encryptionKey: oldKey }), { code: 'encryption-key-wrong' })
    await next.serve(jobs)
    await next.runs.get(earlier.key).send('go', true)
    assert.deepEqual(await next.runs.get(earlier.key).result(), large('earlier'))
    const { stdout } = await sandbox.run(['audit'], { env: withNext })
    assert.match(stdout, new RegExp(`revoked.*encryption key ${both[0]}`))
  })

  it('keeps a repeated start the same start, and the large values of a run that moves aside', async () => {
    await using sandbox = new Sandbox()
    const env = { CARDUMEN_ENCRYPTION_KEY: newKey(), NEXT: newKey() }
    const start = (system: System, value: unknown) => system.open(jobs).fail.with({ key: 'order' }).start(value)
    {
      await using system = await join({ home: sandbox.home, encryptionKey: env.CARDUMEN_ENCRYPTION_KEY, logger })
      await system.serve(jobs)
      await assert.rejects((await start(system, large('first'))).result())
    }
    await keysAfter(sandbox, env, '--new-key', 'env:NEXT')
    await using system = await join({ home: sandbox.home, encryptionKey: env.NEXT, logger })
    assert.equal((await start(system, large('first'))).isNew, false)
    await assert.rejects(start(system, large('other')), { code: 'run-exists' })
    await system
      .open(jobs)
      .hold.with({ key: 'order', message: { name: 'go', value: true } })
      .start('second')
    const moved = (await Array.fromAsync(system.runs.list())).find(({ key }) => key !== 'order') ?? assert.fail()
    await system.internals.contents.upkeep()
    const { entries } = await system.internals.member.engine.list('content/')
    const ofMoved = entries.filter(({ key }) => key.endsWith(moved.key)).map(({ key }) => key.split('/')[1])
    const [run] = await system.internals.member.engine.runs.read([moved.key])
    assert.ok(ofMoved.length === 1 && Buffer.from(run?.input ?? []).includes(ofMoved[0] ?? ''))
  })
})

it('an interrupted conversion keeps the system closed, and is finished by the next', async () => {
  await using sandbox = new Sandbox()
  const options = { home: sandbox.home, encryptionKey: newKey() }
  const keys = Array.from({ length: 6 }, (_, index) => `run-${index}`)
  {
    await using clear = await join({ home: sandbox.home })
    await clear.serve(jobs)
    for (const key of keys) {
      const run = await clear
        .open(jobs)
        .hold.with({ key, tags: ['ana'] })
        .start(large(key))
      await until(async () => (await run.describe()).state === 'waiting', 'the run waits')
    }
  }
  for (const kind of ['largeValues', 'parts', 'runs'] as const) {
    {
      await using engine = await openEngine(stateFolderOf(options), undefined, { ...options, keyUse: 'encrypts' })
      await closeForEncryption(engine, options.encryptionKey)
    }
    await using converter = await joinAsCommand('encrypt', options)
    const onProgress = (counts: Record<typeof kind, number>): void => assert.equal(counts[kind], 0, 'interrupted')
    await assert.rejects(encryptValues(converter.internals, { onProgress }), /interrupted/)
    await assert.rejects(join(options), { code: 'encryption-pending' })
  }
  await keysAfter(sandbox, { CARDUMEN_ENCRYPTION_KEY: options.encryptionKey })
  await using system = await join(options)
  for await (const row of system.internals.contents.verify()) {
    assert.ok(isEncrypted(await system.internals.contents.readAll(row)), row.holder)
    assert.deepEqual(row.labels, [labelOf('ana')])
  }
  await system.serve(jobs)
  for (const key of keys) {
    await system.runs.get(key).send('go', true)
    assert.deepEqual(await system.runs.get(key).result(), large(key))
  }
})

it(
  'a conversion that the disk has no room for changes nothing',
  onlyIf(canMount(), 'where root can mount'),
  async () => {
    using disk = smallDisk(32)
    await using sandbox = new Sandbox(() => `${disk.path}/home`)
    const values = Array.from({ length: 150 }, () => randomBytes(30_000).toString('hex'))
    {
      await using clear = await join({ home: sandbox.home })
      for (const [index, value] of values.entries())
        await clear
          .open(jobs)
          .echo.with({ key: `${index}` })
          .start(value)
    }
    const { code, stderr } = await encrypt(sandbox, { CARDUMEN_ENCRYPTION_KEY: newKey() })
    assert.equal(code, 1)
    assert.match(stderr, /disk-full.*The conversion needs \d+ MiB of free space/)
    await using stillClear = await join({ home: sandbox.home })
    assert.deepEqual((await stillClear.runs.get('0').describe()).input, [values[0]])
  },
)

it('a damaged value sets its run aside, and the run continues when the bytes are back', async () => {
  await using sandbox = new Sandbox()
  await using system = await join({ home: sandbox.home, encryptionKey: newKey(), logger })
  const unencrypted = unencryptedOf(system)
  await system.open(jobs).echo.with({ key: 'damaged' }).start('value')
  const flip = async (): Promise<void> => {
    const [{ key, version, facts, details } = assert.fail()] = await unencrypted.runs.read(['damaged'])
    const put = { facts, details: details.with(-1, (details.at(-1) ?? 0) ^ 1) }
    assert.ok((await unencrypted.transact({ then: [], runs: [{ key, ifVersion: version, put }] })).succeeded)
  }
  await flip()
  await system.serve(jobs)
  await until(async () => (await unencrypted.runs.read(['damaged']))[0]?.facts.flag === 'unreadable', 'it is set aside')
  await assert.rejects(system.runs.get('damaged').describe(), { code: 'state-damaged' })
  await flip()
  assert.deepEqual((await system.runs.get('damaged').describe()).input, ['value'])
})

it('the collector of files and rekey find the capabilities in encrypted values', async () => {
  await using sandbox = new Sandbox()
  const encryptionKey = newKey()
  await using system = await join({ home: sandbox.home, encryptionKey })
  await system.serve(Box, { keep: (given, { state }) => void (state.text = given) })
  await system.createObject(Box, '/box')
  const holders: Record<string, (file: Capability) => Promise<unknown>> = {
    run: (file) => system.open(jobs).hold.with({ key: 'small' }).start(file),
    'large value': (file) => system.open(jobs).hold.with({ key: 'large' }).start(large(file)),
    object: (file) => system.open(Box, '/box').keep(Capability.toText(file)),
    topic: (file) => system.publish(news, Capability.toText(file)),
    nothing: () => system.open(jobs).hold.with({ key: 'plain' }).start(large('no file')),
  }
  const files = new Map<string, Capability>()
  for (const [name, hold] of Object.entries(holders)) {
    files.set(name, (await system.files.put('/file', name)).capability)
    await hold(files.get(name) ?? assert.fail())
    await system.files.remove('/file')
  }
  const marking = await Marking.begin(system.internals, undefined)
  await marking.markNamed({ takesNotes: true, mayDelete: true })
  marking.close()
  const kept = [...files].filter(([, file]) => marking.mentionsOf(objectIn(file)) > 0).map(([name]) => name)
  assert.deepEqual(kept, ['run', 'large value', 'object', 'topic'])

  const { stdout } = await sandbox.run(['rekey', '--dry-run', '--json'], {
    env: { CARDUMEN_ENCRYPTION_KEY: encryptionKey },
  })
  const { runs, objects, rows } = JSON.parse(stdout) as RekeyReport
  assert.deepEqual([runs, objects], [['large', 'small'], ['/box']])
  assert.ok(rows.some((key) => key.startsWith('topic/log/')))
})

it('a backup is taken and restored without the key, and opens with it', async () => {
  await using sandbox = new Sandbox()
  const encryptionKey = newKey()
  {
    await using system = await join({ home: sandbox.home, encryptionKey })
    await system.open(jobs).echo.with({ key: 'kept' }).start(large('kept'))
  }
  const home = `${sandbox.folder}/other`
  assert.equal((await sandbox.run(['backup', 'all.db'])).code, 0)
  const { code, stderr } = await sandbox.run(['restore', 'all.db', '--home', home])
  assert.equal(code, 0)
  assert.match(stderr, /This state is encrypted/)
  await using system = await join({ home, encryptionKey })
  await system.serve(jobs)
  assert.deepEqual(await system.runs.get('kept').result(), large('kept'))
})

describe('on PostgreSQL', needsPostgres, () => {
  let server: TestPostgres
  before(async () => {
    server = await TestPostgres.start()
  })
  after(() => server.close())

  it('a job takes as many requests with a key as without', async () => {
    using proxy = await PostgresProxy.start(server.port)
    await using sandbox = new Sandbox()
    const requestsWith = async (encryptionKey: string | undefined): Promise<number> => {
      const address = `${server.newSystem(proxy.port)}&sslmode=disable`
      await using engine = await openEngine(sandbox.folder, undefined, { engine: address, encryptionKey })
      await engine.put('worker', new Uint8Array(1))
      const any = { except: [] }
      const offer = { ...readyJob.facts, queues: any, routes: any, worker: 'worker', whilePresent: 'worker' }
      const atStart = proxy.statements
      for (const key of ['a', 'b', 'c']) {
        await engine.transact({
          then: [],
          runs: [{ key, ifVersion: 0, put: { ...readyJob, input: Uint8Array.of(1) } }],
        })
        const rest = { nowMs: Date.now(), runsMax: 1, afterQueue: '', others: [], label: '', marked: [] }
        const [{ version, facts, input } = assert.fail()] = (await engine.runs.claim({ ...offer, ...rest })).runs
        assert.deepEqual(input, Uint8Array.of(1))
        const put = { facts: { ...facts, state: 'done', owner: undefined }, details: input } as const
        await engine.transact({ then: [], runs: [{ key, ifVersion: version, put }] })
      }
      return proxy.statements - atStart
    }
    assert.equal(await requestsWith(newKey()), await requestsWith(undefined))
  })

  it('the views show the steps of a run, and that it has an error', async () => {
    await using sandbox = new Sandbox()
    const engine = server.newSystem()
    const env = { CARDUMEN_ENGINE: engine, CARDUMEN_ENCRYPTION_KEY: newKey() }
    await using system = await join({ home: sandbox.home, engine, encryptionKey: env.CARDUMEN_ENCRYPTION_KEY, logger })
    await system.serve(jobs)
    await assert.rejects(system.open(jobs).fail(0), /Ana/)
    assert.equal((await sandbox.run(['work', 'views'], { env })).code, 0)
    const views = `${new URL(engine).searchParams.get('schema')}_views`
    assert.deepEqual(await server.sql(`select state, error from ${views}.work_runs`), [
      { state: 'failed', error: '[encrypted]' },
    ])
    assert.deepEqual(await server.sql(`select name, state, error from ${views}.work_steps`), [
      { name: 'charge', state: 'failed', error: '[encrypted]' },
    ])
  })

  it('a thin client without the key, which was open during the conversion, stores nothing afterwards', async () => {
    await using sandbox = new Sandbox()
    const [engine, encryptionKey] = [server.newSystem(), newKey()]
    await using client = connect({ engine })
    await client.open(jobs).echo.with({ key: 'before' }).start('clear')
    await keysAfter(sandbox, { CARDUMEN_ENGINE: engine, CARDUMEN_ENCRYPTION_KEY: encryptionKey })
    await assert.rejects(client.open(jobs).echo.start('first'))
    await assert.rejects(client.open(jobs).echo.start('second'), { code: 'encryption-key-wrong' })
    await using keyed = connect({ engine, encryptionKey })
    assert.deepEqual(await Array.fromAsync(keyed.runs.list(), ({ key }) => key), ['before'])
    assert.deepEqual((await keyed.runs.get('before').describe()).input, ['clear'])
  })

  it('a conversion ends the lease of a member that was killed', async () => {
    await using sandbox = new Sandbox()
    const env = { CARDUMEN_ENGINE: server.newSystem() }
    const program = `const { join } = await import('${import.meta.resolve('../../src/cardumen.ts')}')
      await join({ leaseTtlMs: 2_000 })
      process.kill(process.pid, 'SIGKILL')`
    const { signal } = spawnSync(process.execPath, ['--input-type=module', '-e', program], {
      env: { ...process.env, ...env, CARDUMEN_HOME: sandbox.home },
    })
    assert.equal(signal, 'SIGKILL')
    assert.equal((await keysAfter(sandbox, { ...env, CARDUMEN_ENCRYPTION_KEY: newKey() })).length, 1)
  })

  it('a conversion that may not change the receipts says so, opens the system, and can be repeated', async () => {
    await using sandbox = new Sandbox()
    const [engine, encryptionKey] = [server.newSystem(), newKey()]
    const env = { CARDUMEN_ENGINE: engine, CARDUMEN_ENCRYPTION_KEY: encryptionKey }
    const pool = new pg.Pool({ connectionString: server.url })
    await using _ = { [Symbol.asyncDispose]: () => pool.end() }
    const lengths = [0, 1, 5_000_000, 5_000_000, 1]
    const writer = defineWork('writer', {
      write: (length: number) => step.transaction('write', pool, () => 'x'.repeat(length)).then(() => true),
    })
    {
      await using clear = await join({ home: sandbox.home, engine })
      await clear.serve(writer)
      for (const length of lengths) await clear.open(writer).write(length)
    }
    await pool.query('revoke update on cardumen_steps.receipts from app')
    const { code, stderr } = await encrypt(sandbox, env)
    assert.equal(code, 1)
    assert.match(stderr, /receipts of step.transaction are still in clear: .*permission denied/)
    await (await join({ home: sandbox.home, engine, encryptionKey })).close()
    await pool.query('grant select, update on cardumen_steps.receipts to app')
    await keysAfter(sandbox, env)
    const { rows } = await pool.query<{ result: Buffer }>('select result from cardumen_steps.receipts')
    assert.deepEqual(
      rows.map(({ result }) => isEncrypted(result)),
      lengths.map(() => true),
    )
  })

  it('a page of staged rows that is full as it is stored counts as full', async () => {
    await using sandbox = new Sandbox()
    await using engine = await openEngine(sandbox.folder, undefined, {
      engine: server.newSystem(),
      encryptionKey: newKey(),
    })
    const value = new Uint8Array(bytesPerRead - 1)
    for (const id of ['first', 'second'])
      await engine.staging?.add({ id, partition: id, value: id === 'first' ? value : value.slice(0, 1) })
    const pages = await Array.fromAsync(stagedPages(engine.staging), (rows) => rows.map(({ id }) => id))
    assert.deepEqual(pages, [['first'], ['second']])
  })
})
