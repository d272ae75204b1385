/** Runs find their module in the next release of a workspace, with real programs and the real command. */
import assert from 'node:assert/strict'
import { mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, it } from 'node:test'
import { encode } from '../../src/base/codec/codec.ts'
import { join as joinSystem } from '../../src/cardumen.ts'
import { moveRuns, runsOfModule } from '../../src/work/runs/read/inspect.ts'
import { modulePrefix } from '../../src/work/runs/code/interface.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { slow } from '../support/effort.ts'
import { importOfStep } from '../support/library-import.ts'

const cardumen = new URL('../../src/cardumen.ts', import.meta.url).href
const flowsOf = (result: string): string => `${importOfStep}
import { z } from '${import.meta.resolve('zod')}'
export const order = () => step.receive('go', z.boolean()).then(() => '${result}')`
/** Starts a run, and then either leaves it waiting or prints its module and result. */
const main = `import { join } from '${cardumen}'
const [module, key, action] = process.argv.slice(2)
await using system = await join()
const run = await system.import(new URL(module, import.meta.url)).order.with({ key }).start()
if (action === 'finish') await run.send('go', true), console.log(await run.result({ timeoutMs: 30_000 }))
else while ((await run.describe()).state !== 'waiting') await system.sleep(20)
console.log((await run.describe()).module)`

function deploy({ folder }: Sandbox, release: string): void {
  const files = {
    'package.json': '{ "name": "shop", "workspaces": ["apps/*", "packages/*"] }',
    'packages/flows/package.json': '{ "name": "flows", "type": "module" }',
    'packages/flows/index.js': flowsOf(`shared ${release}`),
    ...Object.fromEntries(
      ['api', 'admin'].flatMap((app) => [
        [`apps/${app}/package.json`, `{ "name": "${app}", "type": "module" }`],
        [`apps/${app}/main.js`, main],
        [`apps/${app}/flows.js`, flowsOf(`${app} ${release}`)],
      ]),
    ),
  }
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, release, name)), { recursive: true })
    writeFileSync(join(folder, release, name), text)
  }
}

async function node(box: Sandbox, folder: string, words: string): Promise<string> {
  const { code, stdout, stderr } = await box.shell(`cd ${folder} && "${process.execPath}" ${words}`)
  assert.equal(code, 0, stderr)
  return stdout.trim().replace('\n', ' in ')
}

describe('the runs of a module', slow, () => {
  it('stay with their app from any working folder, and follow a renamed file', async () => {
    await using box = new Sandbox()
    for (const release of ['blue', 'green']) deploy(box, release)
    assert.equal(await node(box, 'blue/apps/api', 'main.js ./flows.js a'), './flows.js')
    assert.equal(await node(box, 'blue/apps/admin', 'main.js ./flows.js b'), 'package:admin/flows.js')
    rmSync(join(box.folder, 'blue'), { recursive: true })
    assert.equal(await node(box, 'green', 'apps/api/main.js ./flows.js a finish'), 'api green in ./flows.js')

    const admin = join(box.folder, 'green/apps/admin')
    renameSync(join(admin, 'flows.js'), join(admin, 'orders.js'))
    const move = async (words: string): Promise<string> => {
      const { stdout, stderr } = await box.run(`work move ${words}`.trim().split(' '), { workingFolder: admin })
      return stdout + stderr
    }
    assert.match(await move('flow.js orders.js'), /has no module or work flow\.js.*package:admin\/flows\.js/s)
    assert.match(await move('flows.js order.js'), /There is no file order\.js/)
    assert.match(await move('flows.js orders.js --dry-run'), /^Would move 1 run and 0 schedules from package:admin/)
    assert.equal(await move(''), 'No module has moved.\n')
    assert.match(await move('flows.js orders.js'), /^Moved 1 run .* to \.\/orders\.js\.\n {2}order: 1 run\n/)
    assert.match(
      await move('flows.js work:orders'),
      /already moved to \.\/orders\.js.*work move \.\/orders\.js work:orders/s,
    )
    assert.equal(await node(box, 'green/apps/admin', 'main.js ./orders.js b finish'), 'admin green in ./orders.js')
    assert.match(await move('flows.js --forget'), /no longer leads to/)
  })

  it('are taken over from the absolute URL of an older row', async () => {
    await using box = new Sandbox()
    for (const release of ['blue', 'green']) deploy(box, release)
    const words = 'main.js ../../packages/flows/index.js a'
    const id = await node(box, 'blue/apps/api', words)
    rmSync(join(box.folder, 'blue'), { recursive: true })
    const url = 'file:///gone/packages/flows/index.js'
    {
      await using system = await joinSystem({ home: box.home })
      const { engine } = system.internals.member
      await engine.put(modulePrefix + url, encode({ format: 1, url, digest: 'earlier' }))
      for await (const page of runsOfModule(engine, id)) await moveRuns(system.internals.member, page, url)
    }
    assert.equal(await node(box, 'green/apps/api', `${words} finish`), `shared green in ${url}`)
  })
})
