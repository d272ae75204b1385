/** Detached programs across `cardumen rekey`. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Capability, join } from '../../src/cardumen.ts'
import type { RekeyReport } from '../../src/cli/system/rekey-command.ts'
import { entriesBelow } from '../../src/kernel/engine-rows.ts'
import { openEngine } from '../../src/system/node/joining/open-engine.ts'
import { holdersOfOldKeys, rekey } from '../../src/system/node/operations/rekey/rekey.ts'
import { reissuedPrefix } from '../../src/compute/detached/inspect.ts'
import { currentCapabilities, programs, ReplacedRootError } from '../../src/compute/detached/client.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { slow } from '../support/effort.ts'

describe('after rekey', () => {
  it('a program has its restrictions and revocations, also with large arguments and after a second rekey', async () => {
    await using sandbox = new Sandbox()
    const before = await join({ home: sandbox.home })
    sandbox.use(before)
    const folder = before.stateFolder
    await before.files.put('/study/note', 'readable', { parents: true })
    const root = (await before.directory.lookup('/study')).capability.restrict({ rights: ['read', 'owner'] })
    const file = (await before.files.create('given')).capability
    const revoked = file.restrict({ rights: 'read' })
    await before.revoke(file, { branch: revoked })
    const submitted = { root, file, revoked }
    const submit = (key: string, options: object, padding = 0) =>
      before
        .open(programs)
        .exec.with({ key })
        .start({ options } as never, new Uint8Array(padding) as never)
    await submit('large', { capabilities: submitted }, 100_000)
    await submit('with-text', { args: [Capability.toText(file)] })
    await before.close()
    {
      await using engine = await openEngine(folder, undefined, {})
      const options = { folder, secretPrefixes: [] }
      assert.deepEqual((await holdersOfOldKeys(engine, options)).runs, ['with-text'])
      await rekey(engine, options)
      await rekey(engine, options)
    }
    await using after = await join({ home: sandbox.home })
    const now = (await currentCapabilities(after, submitted)) as typeof submitted
    assert.equal(await after.files.at(now.root).text('/note'), 'readable')
    await assert.rejects(after.files.at(now.root).put('/other', 'x'))
    assert.equal(await after.files.text(now.file), 'given')
    await assert.rejects(after.files.text(now.revoked), { code: 'capability-revoked' })
    await assert.rejects(currentCapabilities(after, { root: root.restrict({ rights: 'read' }) }), ReplacedRootError)
  })

  it('programs and sweeps continue and can be retried, and one whose root is lost fails', slow, async () => {
    await using sandbox = new Sandbox()
    const output = async (...args: string[]): Promise<string> => {
      const { code, stdout, stderr } = await sandbox.run(args)
      assert.equal(code, 0, stdout + stderr)
      return stdout
    }
    await output('mkdir', '/study')
    await output('up', '--members', '1')
    await output('exec', '--detach', '--name', 'failed', '--in', '/study', '--', 'test', '-e', 'ready')
    await output('exec', '--detach', '--name', 'lost', '--in', '/study', '--', 'false')
    for (const name of ['failed', 'lost']) await sandbox.run(['wait', name])
    await output('work', 'pause')
    await output('exec', '--detach', '--name', 'first', '--in', '/study', '--', 'touch', 'ready')
    await output(
      'exec',
      '--detach',
      '--name',
      'sweep',
      '--in',
      '/study',
      '--after',
      'first',
      '--count',
      '2',
      '--',
      'touch',
      'item-{}',
    )
    await output('down')
    assert.deepEqual((await sandbox.json<RekeyReport>(['rekey', '--yes'])).runs, [])
    await output('work', 'resume')
    await output('up', '--members', '1')
    await output('wait', 'sweep')
    await output('retry', 'failed')
    await output('wait', 'failed')
    assert.match(await output('ls', '/study'), /item-1\nitem-2\nready/)

    await using system = await join({ home: sandbox.home })
    const { engine } = system.internals.member
    for (const { key } of await entriesBelow(engine, reissuedPrefix)) await engine.delete(key)
    await output('retry', 'lost')
    assert.equal((await sandbox.run(['wait', 'lost'])).code, 126)
    assert.match(await output('logs', 'lost'), /"cardumen rekey" has ended the root of this program/)
  })
})
