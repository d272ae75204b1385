/** After the root is revoked, daemons and what they start have the new one. Nothing that was narrowed comes back. */
import assert from 'node:assert/strict'
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { it } from 'node:test'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { join } from '../../src/cardumen.ts'
import { withCurrentRoot } from '../../src/core/naming/directory/client.ts'
import { slow } from '../support/effort.ts'
import { eventually } from '../support/eventually.ts'
import { Sandbox } from './fixtures/sandbox.ts'

const modules = {
  'job.mjs': `import { jobSystem } from 'cardumen'
    export const hasDocs = async () => (await jobSystem().files.stat('/docs')).kind`,
  'kept.mjs': `import { defineService, join } from 'cardumen'
    const system = await join()
    await system.serve(defineService('kept', { look: {} }), { look: async () => void (await system.files.stat('/docs')) })
    await system.ended`,
}

it('only a whole root is replaced, and only by a later whole one', async () => {
  await using box = new Sandbox()
  await using system = await join({ home: box.home })
  const earlier = system.directory.capability
  const folder = (await system.directory.create('/folder')).capability
  const later = await system.revoke(earlier)
  const narrow = { rights: ['read', 'other'] } as const
  assert.ok(withCurrentRoot({ root: earlier }, later)['root']?.equals(later))
  for (const [root, current] of [
    [earlier.restrict(narrow), later],
    [earlier, later.restrict(narrow)],
    [later, earlier],
    [folder, later],
  ] as const)
    assert.ok(withCurrentRoot({ root }, current)['root']?.equals(root))
})

it(
  'programs, jobs and kept services work after each revocation, also if they were submitted before',
  slow,
  async () => {
    await using box = new Sandbox()
    const run = async (line: string): Promise<string> => {
      const { code, stderr } = await box.run(line.split(' '))
      assert.equal(code, 0, `${line}: ${stderr}`)
      return stderr
    }
    mkdirSync(`${box.folder}/node_modules`)
    symlinkSync(fileURLToPath(new URL('../..', import.meta.url)), `${box.folder}/node_modules/cardumen`)
    writeFileSync(`${box.folder}/package.json`, '{}')
    for (const [name, text] of Object.entries(modules)) writeFileSync(`${box.folder}/${name}`, text)
    writeFileSync(`${box.folder}/gate.sh`, 'until [ -e "$1" ]; do sleep 0.1; done')
    await run('up --members 1 --cores 2')
    await run('mkdir /docs')
    await run('service add /services/kept ./kept.mjs')
    await using caller = await join({ home: box.home, name: 'caller' })
    const job = caller.import<{ hasDocs(): string }>(pathToFileURL(`${box.folder}/job.mjs`))
    assert.equal(await job.hasDocs(), 'folder')
    for (const round of [1, 2]) {
      await run(`exec --detach --name gate${round} sh ${box.folder}/gate.sh ${box.folder}/open${round}`)
      await run(`exec --detach --name early${round} --after gate${round} --cores 1 --output /docs/early${round} true`)
      assert.match(await run('cap revoke / --all'), /restart them: .*caller.*does not reach/s)
      await eventually(async () => assert.equal(await job.hasDocs(), 'folder'))
      writeFileSync(`${box.folder}/open${round}`, '')
      await run(`exec --detach --name late${round} --cores 1 --output /docs/late${round} true`)
      for (const name of ['early', 'late']) await run(`wait ${name}${round}`)
    }
    await run('service restart /services/kept')
    await run('call /services/kept look')
    await run('down')
    await caller.close()
    await run('cap revoke / --all')
  },
)
