/** A program runs with what its submitter had, and with no secret of its host. */
import assert from 'node:assert/strict'
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { after, before, describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { join, type System } from '../../src/cardumen.ts'
import { entriesBelow } from '../../src/kernel/engine-rows.ts'
import { eraseOldSubmissions } from '../../src/compute/detached/client.ts'
import { variablesPrefix } from '../../src/compute/detached/inspect.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { furtherVariant, slow } from '../support/effort.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'

const main = fileURLToPath(new URL('../../src/cli/main.ts', import.meta.url))
const dayMs = 86_400_000

describe('a submitted program', needsPostgres.skip === false ? slow : needsPostgres, () => {
  const stack = new AsyncDisposableStack()
  let box: Sandbox
  let url: string
  let system: System

  /** @param line - words, and then those in `more` as they are. */
  async function as(env: NodeJS.ProcessEnv, line: string, ...more: string[]): Promise<string> {
    const own = { CARDUMEN_ENGINE: url, CARDUMEN_PERSON: 'ana', ...env }
    const { stdout, stderr } = await box.run([...line.split(' '), ...more], { env: own })
    return stdout + stderr
  }

  const storedText = async (): Promise<string> =>
    Buffer.concat(
      (await entriesBelow(system.internals.member.engine, variablesPrefix)).map(({ value }) => value),
    ).toString()
  const noted = (file: string): string => readFileSync(`${box.folder}/${file}`, 'utf8')

  before(async () => {
    url = stack.use(await TestPostgres.start()).newSystem()
    box = stack.use(new Sandbox())
    writeFileSync(`${box.folder}/host.env`, 'LICENCE=shared')
    stack.defer(async () => void (await as({}, 'down')))
    await as({ AWS_SECRET_ACCESS_KEY: 'key-of-the-host' }, 'up --members 1 --cores 2 --env-file host.env')
    system = stack.use(await join({ engine: url, home: box.home }))
  })
  after(() => stack.disposeAsync())

  it("gets its submitter's variables and no secret of its host, on every route", async () => {
    const save = 'env > $0'
    writeFileSync(`${box.folder}/save.mjs`, `(await import('node:child_process')).execSync('env > module')`)
    const PGPASSWORD = decodeURIComponent(new URL(url).password)
    const env = { RUN: 'two', PGPASSWORD, CARDUMEN_ENGINE: Object.assign(new URL(url), { password: '' }).href }
    await as(env, 'exec sh -c', save, 'attached')
    await as(env, 'run save.mjs')
    await as(env, 'exec -d --name sweep -n 1 sh -c', save, 'item')
    await as(env, 'exec -d --name gang --gang 1 sh -c', save, 'rank')
    await as({}, 'wait sweep gang')
    for (const text of ['attached', 'module', 'item', 'rank'].map(noted)) {
      for (const line of ['RUN=two', 'USER=ana', 'LOGNAME=ana', 'LICENCE=shared'])
        assert.ok(text.split('\n').includes(line), line)
      assert.doesNotMatch(text, /key-of-the-host|PGPASSWORD/)
      assert.equal(new URL(/^CARDUMEN_ENGINE=(.*)/m.exec(text)?.[1] ?? '').password, '')
    }
    assert.notEqual(new URL(url).password, '')
    assert.equal(await storedText(), '')
  })

  it("does not work in the home of its host's account instead of its person's", async () => {
    const fromHome = { HOME: box.folder, CARDUMEN_HOME: `${box.folder}/laptop`, CARDUMEN_HOST_NAME: 'laptop' }
    assert.match(await as(fromHome, 'exec pwd'), /no\s+home\s+of\s+ana/)
  })

  it("reaches its system, whatever its submitter's variables say about another database", async () => {
    const listing = await as({}, `exec -e PGPASSWORD=other -e PGSSLMODE=verify-full node ${main} ls /`)
    assert.equal(listing, await as({}, 'ls /'))
  })

  for (const place of ['local', 'stored'])
    it(
      `runs a ${place} script as it was, beside its files, and a retry takes it again`,
      place === 'local' ? {} : furtherVariant,
      async () => {
        const bodies = {
          'plain.sh': '#!/bin/sh -e\necho VERSION $1 $(cat "$(dirname "$0")/beside")',
          'source.sh': '#!/usr/bin/env bash\necho VERSION $1 $(cat "${BASH_SOURCE%/*}/beside")',
          'fit.cjs': `console.log('VERSION', process.argv[2], require('fs').readFileSync(__dirname + '/beside', 'utf8'))`,
        }
        mkdirSync(`${box.folder}/${place}`)
        if (place === 'stored') await as({}, 'mkdir /stored')
        const write = async (name: string, text: string): Promise<void> => {
          if (place === 'local') writeFileSync(`${box.folder}/local/${name}`, text, { mode: 0o755 })
          else await system.files.put(`/stored/${name}`, text, { mode: 0o755 })
        }
        const writeAll = async (version: string): Promise<void> => {
          for (const [name, body] of Object.entries(bodies)) await write(name, body.replace('VERSION', version))
        }
        const commands = {
          a: './plain.sh',
          b: 'sh plain.sh',
          c: './source.sh',
          d: '-n 1 node fit.cjs',
          e: '--gang 1 ./plain.sh',
        }
        const submit = (name: string, command: string): Promise<string> =>
          as(
            {},
            `exec -d ${place === 'local' ? '--folder local' : '--in /stored'} --name ${name} --after gate ${command} x`,
          )
        await write('beside', 'found')
        await writeAll('first')
        await as({}, 'exec -d --name gate sh -c', `until [ -e ${place}.open ]; do sleep 0.1; done`)
        for (const [name, command] of Object.entries({ ...commands, f: './source.sh' })) await submit(name, command)
        await as({}, 'kill f')
        await writeAll('second')
        if (place === 'local') rmSync(`${box.folder}/local/plain.sh`)
        else await as({}, 'rm /stored/plain.sh')
        writeFileSync(`${box.folder}/${place}.open`, '')
        await as({}, 'wait a b c d e')
        await as({}, 'retry f --wait')
        for (const name of ['a', 'b', 'c', 'd/1', 'e', 'f'])
          assert.equal(await as({}, `logs ${name} --raw`), `${name === 'f' ? 'second' : 'first'} x found\n`, name)
        const left = place === 'local' ? readdirSync(`${box.folder}/local`).join() : await as({}, 'ls /stored')
        assert.doesNotMatch(left, /cardumen/)
      },
    )

  it('keeps its variables from colleagues and backups, and for a retry of seven days', async () => {
    await as({ KEY: 'first-value' }, 'exec -d --name fit sh -c', 'echo KEY=$KEY; echo $KEY >> keys; exit 1')
    await as({}, 'wait fit')
    await as({ KEY: 'second-value' }, 'retry fit --wait')
    assert.match(await as({}, 'work runs fit --json'), /first-value/)
    const assertHidden = async (): Promise<void> => {
      for (const line of ['work runs fit --json --reveal', 'logs ana:fit --json', 'logs ana:fit --raw --reveal']) {
        const shown = await as({ CARDUMEN_PERSON: 'ben' }, line)
        assert.match(shown, /^(?![^]*first-value)[^]*KEY=/, line)
      }
    }
    await assertHidden()
    await eraseOldSubmissions(system, Date.now() + 6 * dayMs)
    assert.match(await storedText(), /first-value/)
    await eraseOldSubmissions(system, Date.now() + 7 * dayMs)
    assert.equal(await storedText(), '')
    await assertHidden()
    assert.match(await as({ KEY: 'third-value' }, 'retry fit --wait'), /erased/)
    assert.equal(noted('keys'), 'first-value\nfirst-value\nthird-value\n')
    await as({ KEY: 'unprinted-value' }, 'exec -d --name fit false')
    await as({}, 'backup all.db')
    assert.doesNotMatch(await storedText(), /third-value/)
    assert.ok(!readFileSync(`${box.folder}/all.db`).includes('unprinted-value'))
  })
})

it('after a restore, a program has its variables, or does not start before a retry', slow, async () => {
  await using box = new Sandbox()
  const run = async (line: string, KEY = '') => await box.run(line.split(' '), { env: { KEY } })
  await run('up --members 1')
  await run('work pause')
  await run('exec -d --name fit printenv KEY', 'submitted-value')
  await run('down')
  await run('backup all.db')
  assert.ok(!readFileSync(`${box.folder}/all.db`).includes('submitted-value'))
  // The program succeeds after the first restore, so the second finds its variables erased.
  for (const code of [0, 126]) {
    for (const line of ['down', 'restore all.db', 'up --members 1', 'work resume']) await run(line)
    assert.equal((await run('wait fit')).code, code)
    if (code === 0) assert.equal((await run('logs fit --raw')).stdout, 'submitted-value\n')
  }
  await run('retry fit --wait', 'own-value')
  assert.equal((await run('logs fit --raw')).stdout, 'own-value\n')
  await run('down')
})
