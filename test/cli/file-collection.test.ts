/** `collect`, `undelete` and `usage` on a real state folder. */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { describe, it } from 'node:test'
import { slow } from '../support/effort.ts'
import { until } from '../support/until.ts'
import { Sandbox } from './fixtures/sandbox.ts'

describe('the commands of collection', () => {
  it('show, bring back and finally delete what was removed', slow, async () => {
    await using sandbox = new Sandbox()
    const done = async (...args: string[]): Promise<string> => {
      const { code, stdout, stderr } = await sandbox.run(args)
      assert.deepEqual([code, stderr.replace(/^System: .*\n/, '')], [0, ''], args.join(' '))
      return stdout
    }
    const system = await sandbox.member('writer')
    const { digest = '' } = await system.files.put('/folder/notes', 'first', { parents: true })
    await system.files.put('/folder/notes', 'second')
    await system.files.text('/folder/notes')
    await system.close()
    const isOnDisk = (): boolean =>
      readdirSync(system.stateFolder, { recursive: true, encoding: 'utf8' }).some((name) => name.includes(digest))

    assert.match(await done('undelete'), /replaced +5 B +\/folder\/notes\n/)
    assert.match(await done('collect', '--dry-run'), /^condemned +5 B +\/folder\/notes\n[^]*7 d.*No file was changed/)
    assert.match(await done('usage'), /under 1\.0 kB +1 +100%[^]*\d+ reads?, \d+ writes[^]*5 B in 1 file that nothing/)
    const mistakes = [
      [['undelete', '/folder/notes'], 1, /exists already/],
      [['undelete', '/nothing'], 1, /No deleted version/],
      [['undelete', '--overwrite'], 2, /Give the path/],
      [['collect', '--set-grace', '0'], 2, /time of grace/],
      [['collect', '--set-grace', '14'], 2, /with its unit/],
      [['work', 'runs', '--purge', '--older-than', '14'], 2, /with its unit/],
      [['work', 'runs', '--purge', '--until', '14'], 2, /such as 1h/],
    ] as const
    for (const [args, code, message] of mistakes) {
      const ended = await sandbox.run(args)
      assert.equal(ended.code, code)
      assert.match(ended.stderr, message)
    }

    assert.equal(await done('undelete', '/folder/notes', '--as', 'old'), 'Brought back the file /folder/old.\n')
    await done('rm', '-r', '/folder')
    assert.equal(await done('undelete', '/folder'), 'Brought back the folder /folder.\n')
    assert.match(await done('collect'), /^kept +2 /m)
    await done('rm', '-r', '/folder')
    assert.equal(await done('collect', '--set-grace', '1s'), 'The time of grace is 1 s.\n')
    assert.equal(isOnDisk(), true)
    await until(() => done('collect').then(() => !isOnDisk()), 'the bytes have left the disk', 60_000)
  })
})
