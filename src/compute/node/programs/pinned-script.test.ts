/** A stored script runs as it was, also if its file changes under it, and behaves like the file. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempDisposableSync, readdirSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import { text } from 'node:stream/consumers'
import { it } from 'node:test'
import { lacksInterpreter, withPinnedScript } from './pinned-script.ts'

const rewrite = `yes 'echo edited' | head -99 > job.sh`

for (const [fact, script, onDisk, expected] of [
  [
    'may be rewritten while it runs',
    `#!/bin/bash -e\n${rewrite}\necho "$(basename "$0") $1"; exit 3`,
    undefined,
    'job.sh a b\n',
  ],
  ['reads itself and its input', '#!/bin/sh\n# old\nsed -n 2p "$0"; cat; exit 3', '#!/bin/sh\n# new', '# old\ninput'],
  [
    'gets the signals of its process',
    `#!/bin/bash\n: $BASH_SOURCE; trap 'echo told; exit 3' USR1; kill -USR1 $PPID; while :; do :; done`,
    'changed',
    'told\n',
  ],
] as const)
  it(`a stored script ${fact}`, { skip: process.platform === 'win32' }, async () => {
    using folder = mkdtempDisposableSync(join(tmpdir(), "cardumen-it's here-"))
    using scratch = mkdtempDisposableSync(join(tmpdir(), 'cardumen-script-'))
    const path = join(folder.path, 'job.sh')
    writeFileSync(path, onDisk ?? script, { mode: 0o755 })
    const executable = {
      priority: 'normal',
      script: { word: 0, argumentCount: 1, bytes: Buffer.from(script) },
    } as const
    const [file = '', ...args] = withPinnedScript([path, 'a b'], { executable, scriptFolder: scratch.path })
    const child = spawn(file, args, { cwd: folder.path, stdio: ['pipe', 'pipe', 'inherit'] })
    child.stdin.on('error', () => undefined).end('input')
    const [printed, [code]] = await Promise.all([text(child.stdout), once(child, 'exit')])
    assert.deepEqual([printed, code, readdirSync(folder.path)], [expected, 3, ['job.sh']])
  })

it('an interpreter is looked for where the program will see it', { skip: process.platform === 'win32' }, async () => {
  using root = mkdtempDisposableSync(join(tmpdir(), 'cardumen-root-'))
  mkdirSync(join(root.path, 'usr/shared-files'), { recursive: true })
  writeFileSync(join(root.path, 'usr/shared-files/python'), '')
  const mounted = { root: root.path, launcher: [] }
  const lacks = (path: string, namespace?: typeof mounted) => {
    const script = { word: 0, argumentCount: 0, bytes: Buffer.from(`#!${path}\n`) }
    return lacksInterpreter({ executable: { priority: 'normal', script }, ...(namespace && { namespace }) })
  }
  assert.equal(await lacks('/bin/sh'), false)
  assert.equal(await lacks('/usr/shared-files/python'), true)
  assert.equal(await lacks('/usr/shared-files/absent', mounted), true)
  assert.equal(await lacks('/usr/shared-files/python', mounted), false)
})
