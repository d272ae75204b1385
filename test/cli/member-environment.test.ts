/** `--env-file` and `--import` reach the threads of members, and a member that lacks them is reported. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { slow } from '../support/effort.ts'
import { Sandbox } from './fixtures/sandbox.ts'

const files = {
  'package.json': '{ "type": "module" }',
  '.env': 'SHOP_KEY=first-secret',
  'other.env': 'SHOP_KEY=second-secret',
  'loader.js': `import { registerHooks } from 'node:module'
    registerHooks({ resolve: (name, context, next) => next(name.replace(/^@\\//, './'), context) })`,
  'key.js': 'export const key = process.env.SHOP_KEY',
  'job.js': `import { key } from '@/key.js'\nexport const read = () => key`,
  'cardumen.config.ts': `export default { members: { envFile: '.env', import: ['./loader.js'] } }`,
  'main.js': `import { join } from '${new URL('../../src/cardumen.ts', import.meta.url).href}'
    await using system = await join()
    const job = system.import(new URL('./job.js', import.meta.url))
    console.log(await job.read.with({ on: process.argv[2] })())`,
}

function shop(): Sandbox {
  const sandbox = new Sandbox()
  for (const [name, text] of Object.entries(files)) writeFileSync(join(sandbox.folder, name), text)
  return sandbox
}

describe('the environment of members', () => {
  it('comes from the configuration file or the options, and other settings are reported', slow, async () => {
    await using sandbox = shop()
    assert.equal((await sandbox.run(['up', '--members', '1'])).stderr, '')
    const other = await sandbox.run(['up', '--members', '1', '--env-file', 'other.env'])
    assert.match(other.stderr, /^Running with other settings: m1 \(another value or none for SHOP_KEY; --env-file /)
    assert.doesNotMatch(other.stdout + other.stderr, /secret/)

    // A member that is added without settings gets those of the others.
    writeFileSync(join(sandbox.folder, 'empty.js'), '')
    assert.equal((await sandbox.run(['up', '--members', '2', '--config', 'empty.js'])).stderr, '')
    const program = await sandbox.shell(`"${process.execPath}" --env-file=other.env main.js m2`)
    assert.equal(program.stdout, 'first-secret\n', program.stderr)
    assert.match(program.stderr, /runs the modules of this program, but has another value or none for SHOP_KEY\./)
  })

  it('is checked before any member starts', async () => {
    await using sandbox = shop()
    writeFileSync(join(sandbox.folder, 'system.env'), 'CARDUMEN_SYSTEM=staging')
    writeFileSync(join(sandbox.folder, 'misspelt.js'), 'export default { members: { envFiles: [] } }')
    const mistakes = [
      [['--env-file', 'absent'], /The environment file .*absent does not exist/],
      [['--env-file', 'system.env'], /--system staging/],
      [['--import', 'loader.js'], /"loader.js" of --import was not found/],
      [['--import', './absent.js'], /"\.\/absent.js" of --import was not found/],
      [['--config', 'absent.ts'], /There is no configuration file/],
      [['--config', 'misspelt.js'], /has no option "envFiles"/],
    ] as const
    for (const [options, message] of mistakes) {
      const { code, stderr } = await sandbox.run(['up', ...options])
      assert.equal(code, 2, stderr)
      assert.match(stderr, message)
    }
  })
})
