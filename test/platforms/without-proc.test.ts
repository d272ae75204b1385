/** The code for systems without `/proc`, such as macOS, on a Linux where it is hidden. */
import assert from 'node:assert/strict'
import { execFile, spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import { it } from 'node:test'
import { promisify } from 'node:util'
import { root } from '../../scripts/tools.ts'
import { runsSlowTests, needing, slow } from '../support/effort.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

const hidingProc = ['--map-root-user', '--mount', 'sh', '-c', 'mount -n -t tmpfs none /proc && exec "$@"', 'sh']
const canHide = (): boolean => spawnSync('unshare', [...hidingProc, 'true']).status === 0
const options = runsSlowTests
  ? needing(canHide() ? undefined : 'needs Linux with user namespaces, and unshare: apt-get install util-linux')
  : slow

it(
  'without /proc, down spares strangers, a daemon gets its signal, and children end with a program',
  options,
  async () => {
    using project = temporaryFolder()
    cpSync(join(import.meta.dirname, 'project'), project.path, { recursive: true })
    writeFileSync(join(project.path, 'package.json'), '{ "type": "module" }')
    for (const folder of ['node_modules', 'readme']) mkdirSync(join(project.path, folder))
    symlinkSync(root, join(project.path, 'node_modules/cardumen'))
    symlinkSync(join(root, 'node_modules/zod'), join(project.path, 'node_modules/zod'))
    const suite = [
      process.execPath,
      '--test-reporter=tap',
      '--test-name-pattern=its number|its child|in order',
      'suite.ts',
    ]
    const { stdout } = await promisify(execFile)('unshare', [...hidingProc, ...suite], {
      cwd: project.path,
      env: { ...process.env, NODE_TEST_CONTEXT: undefined },
    })
    assert.match(stdout, /^# pass 3$/m)
  },
)
