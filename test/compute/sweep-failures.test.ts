/** Sweeps whose items fail, on two hosts of which b lacks a library. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { after, before, describe, it } from 'node:test'
import type { Problem } from '../../src/admin/problems/system-problem.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { eventually } from '../support/eventually.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'

describe('a sweep with failures', needsPostgres, () => {
  const stack = new AsyncDisposableStack()
  let a: Sandbox
  let engine: string
  const envOf = (host: string) => ({ env: { CARDUMEN_ENGINE: engine, CARDUMEN_HOST_NAME: host } })
  const notes = (file: string): string[] => readFileSync(`${a.folder}/${file}`, 'utf8').trim().split('\n')
  const exec = (flags: string, script: string, code = 0) =>
    cardumen(`exec --folder / ${flags} sh -c`, code, `cd ${a.folder}; ${script}`)

  async function cardumen(line: string, expectedCode = 0, ...more: string[]): Promise<string> {
    const { code, stdout, stderr } = await a.run([...line.split(' '), ...more], envOf('a'))
    assert.equal(code, expectedCode, stdout + stderr)
    return line.endsWith('--json') ? stdout : stdout + stderr
  }

  before(async () => {
    engine = stack.use(await TestPostgres.start()).newSystem()
    a = stack.use(new Sandbox())
    for (const [host, sandbox] of Object.entries({ a, b: stack.use(new Sandbox()) })) {
      stack.defer(async () => void (await sandbox.run(['down'], envOf(host))))
      const { code, stderr } = await sandbox.run('up --members 1 --cores 3 --memory 1G'.split(' '), envOf(host))
      assert.equal(code, 0, stderr)
    }
  })
  after(() => stack.disposeAsync())

  it('waits with its retries for the sound host, and names the other', async () => {
    const script = '[ $CARDUMEN_HOST_NAME = a ] || { echo {} >> bad; exit 1; }; until [ -e gate ]; do sleep 0.2; done'
    await exec('-d --name night --retries 1 -n 8', script)
    await eventually(async () => assert.equal((await cardumen('ps night')).match(/ waiting /g)?.length, 3))
    writeFileSync(`${a.folder}/gate`, '')
    assert.match(await cardumen('wait night'), /8 of 8 done\. Items keep failing on b\./)
    assert.equal(new Set(notes('bad')).size, notes('bad').length)
    const { problems } = JSON.parse(await cardumen('status --json')) as { problems: Problem[] }
    assert.deepEqual(
      problems.flatMap(({ kind, summary }) => (kind === 'host-failing' ? summary : [])),
      ['The host b fails the items of night'],
    )
  })

  it('changes the host also without a reservation, and when it is attached', async () => {
    const script = 'echo $CARDUMEN_HOST_NAME >> $0; exit 3'
    await exec('-d --name plain --at-once 1 --retries 2 -n 1', script.replace('$0', 'plain'))
    await cardumen('wait plain', 3)
    await exec('--retries 2 -n 1', script.replace('$0', 'attached'), 3)
    for (const file of ['plain', 'attached']) assert.match(notes(file).join(''), /^(aba|bab)$/)
  })

  it('keeps --on, stops at --max-failures, and continues with a higher one', async () => {
    await exec(
      '-d --name few --on b --at-once 1 --retries 1 --max-failures 2 -n 9',
      'echo "$CARDUMEN_HOST_NAME"{} >> few; exit 4',
    )
    assert.match(await cardumen('wait few', 4), /0 of 9 done, 2 failed.*stopped at --max-failures 2/)
    await cardumen('retry few --max-failures 3 --retries 0 --wait', 4)
    assert.equal(notes('few').join(' '), 'b1 b1 b2 b2 b1 b2 b3')
    assert.match(await exec('--at-once 1 --max-failures 2 -n 9', 'exit 4', 4), /from 3 on were not started/)
    await exec('--max-failures 2', 'true', 2)
  })

  it('is retried with other limits, unless no host could meet them', async () => {
    await exec('-d --name short --timeout 50ms --memory 100M -n 1', '[ $CARDUMEN_CORES = 2 ] || sleep 600; sleep 0.2')
    await cardumen('wait short', 124)
    assert.match(await cardumen('retry short --memory 2G', 127), /2048 MB/)
    await cardumen('retry short --timeout 0', 2)
    await cardumen('retry short --timeout 5m --memory 200M --cores 2 --wait')
    assert.match(await cardumen('ps short/1 --json'), /"needs":{"cores":2,"memory":200}/)
    await exec('-d --name single --timeout 50ms', 'until [ -e more ]; do sleep 600; done; sleep 0.2')
    await cardumen('wait single', 124)
    writeFileSync(`${a.folder}/more`, '')
    await cardumen('retry single --max-failures 1', 2)
    await cardumen('retry single --timeout 5m --wait')
  })
})
