/** A command that adds something, and needs nothing to be there already, creates the system and says so. */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { slow } from '../support/effort.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { until } from '../support/until.ts'
import { Sandbox } from './fixtures/sandbox.ts'

const created = /^Created a new system in /

describe('where no system exists', slow, () => {
  for (const line of ['mkdir -p /a/b', 'put - /note', 'dav / --new-password', 'copies --set-bandwidth 10MB'])
    it(`"${line}" creates one, and says so only the first time`, async () => {
      await using sandbox = new Sandbox()
      for (const isFirst of [true, false]) {
        const { code, stderr } = await sandbox.run(line.split(' '), { input: 'hello' })
        assert.deepEqual([code, created.test(stderr)], [0, isFirst], stderr)
      }
    })

  it('"export" creates one', async () => {
    await using sandbox = new Sandbox()
    mkdirSync(join(sandbox.folder, 'photos', 'cats'), { recursive: true })
    let said = ''
    sandbox.start(['export', 'photos', '/photos']).stderr?.on('data', (chunk: Buffer) => (said += chunk.toString()))
    await until(() => /is exported|error/.test(said), 'the command has answered')
    assert.match(said, created)
    assert.match((await sandbox.run(['ls', '/photos'])).stdout, /cats/)
  })

  it('"mkdir" creates one in PostgreSQL', needsPostgres, async () => {
    await using server = await TestPostgres.start()
    await using sandbox = new Sandbox()
    const env = { CARDUMEN_ENGINE: server.newSystem() }
    assert.match((await sandbox.run(['mkdir', '/first'], { env })).stderr, /Created a new system in PostgreSQL/)
    assert.match((await sandbox.run(['ls'], { env })).stdout, /first/)
  })

  for (const line of ['cp /a /b', 'mv /a /b', 'enter /a mail', 'copies', 'dav --remove-password'])
    it(`"${line}" exits with 3, and creates none`, async () => {
      await using sandbox = new Sandbox()
      assert.equal((await sandbox.run(line.split(' '))).code, 3)
      assert.ok(!existsSync(sandbox.home))
    })
})
