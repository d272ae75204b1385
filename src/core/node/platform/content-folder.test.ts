/** Who can use a host's folders of files. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { chownSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import process from 'node:process'
import { it } from 'node:test'
import { promisify } from 'node:util'
import { onlyIf } from '../../../../test/support/effort.ts'
import { temporaryFolder } from '../../../../test/support/temporary-folder.ts'
import { cacheFolderOf, contentsPath } from './content-folder.ts'

it(
  "only its account can read a cache, and uses no other user's",
  onlyIf(process.platform !== 'win32', 'on Unix'),
  async () => {
    using state = temporaryFolder()
    const cache = cacheFolderOf(state.path, 'system') ?? assert.fail()
    await cache.write('piece', Uint8Array.of(1))
    for (const path of [dirname(cache.path), cache.path, join(cache.path, 'piece')])
      assert.equal(statSync(path).mode & 0o077, 0, path)
    assert.ok(!cache.path.startsWith(contentsPath(state.path)), 'Confined programs can read that folder.')
    if (process.getuid?.() !== 0) return
    chownSync(dirname(cache.path), 62_202, 62_202)
    assert.equal(cacheFolderOf(state.path, 'system'), undefined)
  },
)

it('a program that may not write to the folder is not told to give up --permission', async () => {
  using state = temporaryFolder()
  const program = `const { ContentFolder } = await import(${JSON.stringify(import.meta.resolve('./content-folder.ts'))})
    await new ContentFolder(process.argv[1], 'system').create('piece').catch(({ cause, hint }) => console.log(cause.code, hint))`
  const given = ['--permission', '--allow-fs-read=*', '--input-type=module', '--eval', program, state.path]
  const { stdout } = await promisify(execFile)(process.execPath, given, { env: { ...process.env, NODE_OPTIONS: '' } })
  assert.match(stdout, /^ERR_ACCESS_DENIED Check the permissions/)
})
