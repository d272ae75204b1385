/** Programs and commands use the system that was meant, or say that they may not. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { it } from 'node:test'
import { promisify } from 'node:util'
import { join } from '../../src/system/node/join.ts'
import { rememberedPath } from '../../src/core/node/local/remembered-system.ts'
import { checkSqliteIsMeant } from '../../src/core/node/local/system-choice.ts'
import { Sandbox } from './fixtures/sandbox.ts'

it('a process that may not create a system joins only one that exists', async () => {
  await using box = new Sandbox()
  await assert.rejects(join({ home: box.home, create: false }), { code: 'system-absent' })
  assert.match((await box.run(['up'], { env: { CARDUMEN_CREATE: 'no' } })).stderr, /may not create/)
  assert.match((await box.run(['up'], { env: { CARDUMEN_CREATE: 'never' } })).stderr, /yes or no/)
  assert.ok(!existsSync(box.home))
  mkdirSync(resolve(box.home, 'main'), { recursive: true, mode: 0o700 })
  writeFileSync(resolve(box.home, 'main', 'state.db'), '')
  await assert.rejects(join({ home: box.home, create: false }), { code: 'system-absent' })
  box.use(await join({ home: box.home, engine: 'sqlite' }))
  box.use(await join({ home: box.home, create: false }))
})

for (const encoding of ['utf8', 'utf16le'] as const)
  it(`no other system is chosen if Node misreads an environment file in ${encoding} with a byte order mark`, async () => {
    await using box = new Sandbox()
    const file = resolve(box.folder, 'marked.env')
    writeFileSync(file, '\uFEFFCARDUMEN_ENGINE=postgres://app@127.0.0.1/shop\n', encoding)
    const module = new URL('../../src/core/node/local/state-folder.ts', import.meta.url).href
    const program = `(await import(${JSON.stringify(module)})).stateFolderOf({})`
    const choosing = promisify(execFile)(process.execPath, [`--env-file=${file}`, '--input-type=module', '-e', program])
    await assert.rejects(choosing, { stderr: /misread an environment file/ })
  })

it('in production, a system in SQLite is created only if it was chosen, and then opens without the choice', async (context) => {
  await using box = new Sandbox()
  process.env['NODE_ENV'] = 'production'
  context.after(() => Reflect.deleteProperty(process.env, 'NODE_ENV'))
  const refusal = { code: 'system-absent', message: /NODE_ENV is production/ }
  for (const options of [{}, { engine: '' }, { create: true }])
    await assert.rejects(
      join({ home: box.home, ...options }).then((system) => box.use(system)),
      refusal,
    )
  for (const line of ['up', 'restore a.db'])
    assert.match((await box.run(line.split(' '), { env: { NODE_ENV: 'production' } })).stderr, refusal.message)
  assert.ok(!existsSync(resolve(box.home, 'main', 'state.db')))
  const warn = context.mock.fn()
  for (const engine of ['sqlite', '', undefined])
    box.use(await join({ home: box.home, engine, logger: { warn, error: warn } }))
  assert.equal(warn.mock.callCount(), 0)
})

it('a command is refused if .env names another system, unless its own is named', async () => {
  await using box = new Sandbox()
  writeFileSync(
    resolve(box.folder, '.env'),
    `URL="postgres://app:hunter2@127.0.0.1/shop"\r\nexport CARDUMEN_ENGINE=$URL\r\n`,
  )
  for (const line of [
    'backup a.db --json',
    'restore a.db',
    'migrate --to sqlite',
    'collect',
    'work runs --purge',
    'work queues /q --clean done',
    'mkdir /chapter',
  ]) {
    const { code, stdout, stderr } = await box.run(line.split(' '))
    assert.match(stderr, /\.env names the system postgres:\/\/app@127.0.0.1:5432\/shop, but .* SQLite in /, line)
    assert.deepEqual([code, stdout], [2, ''])
  }
  const named = { env: { CARDUMEN_ENGINE: 'sqlite' } }
  assert.equal((await box.run(['mkdir', '/chapter'], named)).code, 0)
  assert.match((await box.run(['collect'], named)).stderr, /^System: SQLite in /)
})

it('a command creates no system in a project of someone who has joined a pool', async () => {
  await using box = new Sandbox()
  const HOME = resolve(box.folder, 'ana')
  mkdirSync(resolve(HOME, '.cardumen/main'), { recursive: true })
  writeFileSync(rememberedPath(`${HOME}/.cardumen`), '{ "engine": "postgres://127.0.0.1:1/lab" }', { mode: 0o600 })
  writeFileSync(resolve(box.folder, 'package.json'), '{}')
  const { code, stderr } = await box.run(['mkdir', '/data'], { env: { HOME, CARDUMEN_HOME: undefined } })
  assert.deepEqual([code, /You have joined a system/.test(stderr)], [2, true], stderr)
})

it('a .env that names the same system, or none, refuses nothing', async () => {
  await using box = new Sandbox()
  mkdirSync(resolve(box.folder, '.env'))
  for (const text of ['PORT=1', 'CARDUMEN_ENGINE=', 'CARDUMEN_ENGINE=sqlite', 'CARDUMEN_HOME=./home']) {
    writeFileSync(resolve(box.folder, '.env.local'), text)
    assert.doesNotMatch((await box.run(['backup', 'a.db'])).stderr, /\.env/, text)
  }
})

it('a misspelt variable is refused with the right name', async () => {
  await using box = new Sandbox()
  const { stderr } = await box.run(['work', 'runs'], { env: { CARDUMEN_ENIGNE: 'sqlite' } })
  assert.match(stderr, /no variable CARDUMEN_ENIGNE\. Did you mean CARDUMEN_ENGINE\?/)
})

it('join refuses a name that would not select a system in PostgreSQL', async () => {
  for (const query of ['', '?schema=public'])
    await assert.rejects(join({ engine: `postgres://127.0.0.1:1/shop${query}`, system: 'staging' }), {
      message: /"staging" does not select a system/,
    })
})

it('join asks which system is meant where commands use a remembered one', async () => {
  await using box = new Sandbox()
  const home = resolve(box.folder, 'state')
  mkdirSync(resolve(home, 'main'), { recursive: true })
  writeFileSync(rememberedPath(home), JSON.stringify({ engine: 'postgres://127.0.0.1:1/shop' }), { mode: 0o600 })
  await assert.rejects(join({ home }), {
    code: 'option-invalid',
    message: /commands here use the system in PostgreSQL/,
  })
  await (await join({ home, engine: 'sqlite' })).close()
})

it('SQLite is created on a network file system only if it was chosen', { skip: process.platform !== 'linux' }, () => {
  const typeOfNfs = (): number => 0x6969
  assert.throws(() => checkSqliteIsMeant({ engine: '' }, '/absent/main', typeOfNfs), /network file system \(NFS\)/)
  checkSqliteIsMeant({ engine: 'sqlite' }, '/absent/main', typeOfNfs)
})

it('join refuses a URL in place of its options', async () => {
  const url = 'postgres://127.0.0.1/shop'
  for (const given of [url, new URL(url)])
    await assert.rejects(join(given as never), { code: 'option-invalid', message: /join\(\{ engine: url/ })
})
