/** Pinned functions of works and of modules, through deployments. */
import assert from 'node:assert/strict'
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join as joinPath } from 'node:path'
import { describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { z } from 'zod'
import { defineWork, join, pinned, type RunHandle, step, type System } from '../../src/cardumen.ts'
import { versionsInUse } from '../../src/work/runs/read/inspect.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { Machines } from '../hosts/enrolment/fixtures/machines.ts'
import { slow } from '../support/effort.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { until } from '../support/until.ts'

const shop = defineWork<Record<'order' | 'loose' | 'parent' | 'cycle', () => Promise<string>>>('shop')

class Deployment extends AsyncDisposableStack {
  readonly home = this.use(temporaryFolder()).path

  /** Each function waits for a message, and answers with its release. */
  async serve(release: string, isMarked = true): Promise<System> {
    const system = this.use(await join({ home: this.home, release }))
    const loose = (): Promise<string> => step.receive('go', z.boolean()).then(() => release)
    const functions = {
      loose,
      order: isMarked ? pinned(() => loose()) : loose,
      parent: pinned(() => step.receive('go', z.boolean()).then(() => step.call('child', functions.answer))),
      cycle: pinned(() => step.receive('go', z.boolean()).then(() => step.continueAs(functions.answer))),
      answer: (): string => release,
    }
    await system.serve(defineWork('shop', functions))
    return system
  }
}

async function waiting(starting: Promise<RunHandle>): Promise<string> {
  const run = await starting
  await until(async () => (await run.describe()).state === 'waiting', `${run.key} to wait`)
  return run.key
}

async function finish({ runs }: System, key: string): Promise<unknown> {
  await runs.get(key).send('go', true)
  return await runs.get(key).result()
}

describe('a pinned function of a work', () => {
  it('stays on its release while a newer one serves', async () => {
    await using deployment = new Deployment()
    const key = await waiting((await deployment.serve('1')).open(shop).order.start())
    assert.equal(await finish(await deployment.serve('2'), key), '1')
  })

  it('leaves the rate of its queue to other jobs while its release is gone', slow, async () => {
    await using deployment = new Deployment()
    const queue = '/queues/shop'
    const old = await deployment.serve('1')
    const order = old.open(shop).order.with({ queue })
    const keys = await Promise.all(Array.from({ length: 6 }, () => waiting(order.start())))
    await old.queue(queue, { rate: { calls: 1, perMs: 3_600_000 } }).pause()
    for (const key of keys) await old.runs.get(key).send('go', true)
    await old.close()
    const system = await deployment.serve('2')
    await system.queue(queue).resume()
    await until(async () => (await system.queue(queue).describe()).waiting === keys.length, 'the jobs to be set aside')
    await system.queue(queue, { concurrency: 1, rate: null }).describe()
    await deployment.serve('1')
    for (const key of keys) assert.equal(await system.runs.get(key).result(), '1')
  })

  it('must be a function', () => {
    assert.throws(() => pinned({} as never), { code: 'option-invalid' })
  })

  it('finishes on its release with its children, and leaves it by continueAs', slow, async () => {
    await using deployment = new Deployment()
    const { order, loose, parent, cycle } = (await deployment.serve('1')).open(shop)
    const functions = [order, order.with({ queue: '/queues/shop' }), parent, cycle, loose]
    const keys = await Promise.all(functions.map((each) => waiting(each.start())))
    const system = await deployment.serve('2')
    const { member } = system.internals
    const { workers } = system.internals.work
    const [, old] = await versionsInUse(member.engine, workers, () => undefined)
    assert.deepEqual(old?.neededBy, keys.slice(0, 4).toSorted())
    assert.deepEqual(await Promise.all(keys.map((key) => finish(system, key))), ['1', '1', '1', '2', '2'])
    assert.deepEqual((await member.engine.list('durable/pin/', { entriesMax: 1 })).entries, [])
  })

  it('waits for its release, holds up no other run, and goes on when it is back or unpinned', slow, async () => {
    await using deployment = new Deployment()
    const old = await deployment.serve('1')
    const queue = '/queues/shop'
    const start = (options = {}): Promise<string> => waiting(old.open(shop).order.with(options).start())
    const [plain, queued, released] = [await start(), await start({ queue }), await start()]
    await old.close()
    const system = await deployment.serve('2')
    const { pinnedTo, problem = '' } = await system.runs.get(plain).describe()
    assert.equal(pinnedTo, '1')
    assert.match(problem, /pinned to release 1, and no live member serves that version of the work shop/)
    const results = Promise.all([plain, queued, released].map((key) => finish(system, key)))
    for (const options of [{}, { queue }])
      assert.equal(await finish(system, await waiting(system.open(shop).order.with(options).start())), '2')
    assert.equal(await system.runs.get(released).unpin(), true)
    await system.runs.get(released).result()
    assert.equal(await system.runs.get(released).unpin(), false)
    await deployment.serve('1')
    assert.deepEqual(await results, ['1', '1', '2'])
  })

  it('pins a run that began unmarked to the first release that continues it', slow, async () => {
    await using deployment = new Deployment()
    const key = await waiting((await deployment.serve('1', false)).open(shop).order.start())
    const system = await deployment.serve('2')
    assert.equal(await finish(system, key), '2')
    assert.equal((await system.runs.get(key).describe()).pinnedTo, '2')
  })
})

const checkout = fileURLToPath(new URL('../..', import.meta.url))
const flows = `import { pinned, step } from 'cardumen'
import { rate } from './rates.js'
const anything = { '~standard': { version: 1, vendor: 'shop', validate: (value) => ({ value }) } }
export const tax = () => rate
export const order = pinned(async () => {
  await step.receive('go', anything)
  const started = await step('start', async ({ system }) => (await system.import(new URL(import.meta.url)).tax.start()).key)
  return [await step.call('tax', tax), await step('secret', () => started && process.env.SECRET)].join()
})`
/** Starts runs and leaves them waiting, or finishes them. */
const main = `import { join } from 'cardumen'
const [action, ...keys] = process.argv.slice(2)
await using system = await join({ release: process.env.RELEASE || undefined })
const flows = system.import(new URL('./flows.js', import.meta.url))
for (const key of keys) {
  const options = key === 'queued' ? { key, queue: '/queues/shop' } : { key }
  const run = action === 'finish' ? system.runs.get(key) : await flows.order.with(options).start()
  if (action === 'finish') await run.send('go', true)
  if (action !== 'start') console.log(await run.result({ timeoutMs: 30_000 }).catch((error) => error.message))
  else while ((await run.describe()).state !== 'waiting') await system.sleep(20)
}`

/** Replaces the folder of the release before, and runs its program. */
async function deploy(box: Sandbox, release: string, files: Record<string, string>, words: string): Promise<string> {
  const folder = joinPath(box.folder, 'releases', release || 'unnamed')
  rmSync(dirname(folder), { recursive: true, force: true })
  mkdirSync(joinPath(folder, 'node_modules'), { recursive: true })
  symlinkSync(checkout, joinPath(folder, 'node_modules/cardumen'), 'junction')
  for (const [name, text] of Object.entries({ 'package.json': '{ "type": "module" }', 'main.js': main, ...files }))
    writeFileSync(joinPath(folder, name), text)
  const node = `RELEASE=${release} SECRET=s${release} "${process.execPath}"`
  const { code, stdout, stderr } = await box.shell(`cd "${folder}" && ${node} main.js ${words}`)
  assert.equal(code, 0, stderr)
  return stdout.trim()
}

describe('a pinned function of a module', slow, () => {
  const filesOf = (rate: string): Record<string, string> => ({
    'flows.js': flows,
    'rates.js': `export const rate = '${rate}'`,
  })

  it('finishes from its bundle when its folder is gone, also if the module is', async () => {
    await using box = new Sandbox()
    await deploy(box, '1', filesOf('old'), 'start first released last queued')
    assert.match((await box.run(['work', 'releases'])).stdout, /flows\.js +1 +bundle .* first, last, queued and 1 more/)
    assert.match((await box.run(['work', 'runs', 'first'])).stdout, /pinned to +1\n/)
    assert.match((await box.run(['work', 'check'])).stderr, /Not checked: 4 pinned runs/)
    const unpinning = await box.run(['work', 'runs', '--pinned-to', '1', '--prefix', 'rel', '--unpin'])
    assert.equal(unpinning.stdout, 'released: unpinned\n')
    assert.equal(await deploy(box, '2', filesOf('new'), 'finish first released'), 'old,s2\nnew,s2')
    // A start from within the bundle names the same module, and does not make the old files a new version.
    assert.equal((await box.run(['work', 'releases'])).stdout.match(/^\.\/flows\.js/gm)?.length, 2)
    assert.equal(
      (await box.run(['work', 'runs', '--function', 'tax', '--json'])).stdout.match(/"\.\/flows\.js"/g)?.length,
      4,
    )
    assert.equal(await deploy(box, '3', {}, 'finish last queued'), 'old,s3\nold,s3')
  })

  it('is released by the hash that work releases shows, and work check finds a module that cannot be kept', async () => {
    await using box = new Sandbox()
    await deploy(box, '', filesOf('old'), 'start first')
    const workingFolder = joinPath(box.folder, 'releases', 'unnamed')
    writeFileSync(joinPath(workingFolder, 'rates.js'), 'export const rate = (name) => import(name)')
    const { code, stdout } = await box.run(['work', 'check'], { workingFolder })
    assert.equal(code, 1)
    assert.match(stdout, /stops: 1 module: \.\/flows\.js\n.*computed name: import\(name\)\. Move/)
    const [, hash] = /flows\.js +(\S+) +bundle/.exec((await box.run(['work', 'releases'])).stdout) ?? []
    assert.equal((await box.run(['work', 'runs', `--pinned-to=${hash}`, '--unpin'])).stdout, 'first: unpinned\n')
  })

  it('stops before its first body if the module cannot be kept', async () => {
    await using box = new Sandbox()
    const computed = { ...filesOf(''), 'rates.js': 'export const rate = (name) => import(name)' }
    assert.match(
      await deploy(box, '1', computed, 'await a'),
      /cannot be kept as a bundle: rates\.js imports a computed/,
    )
    const reads =
      "import { readFileSync } from 'node:fs'\nexport const rate = readFileSync(import.meta.dirname + '/rate')"
    assert.match(await deploy(box, '2', { ...filesOf(''), 'rates.js': reads, rate: '1' }, 'await b'), /does not load/)
  })
})

it('a bundle runs unconfined on a host that came after its own, unless that refuses code', slowWithEtcd, async () => {
  await using machines = new Machines()
  const a = await machines.init()
  const path = a.write(
    'trial.mjs',
    `import { pinned, step } from 'cardumen'
const anything = { '~standard': { version: 1, vendor: 'shop', validate: (value) => ({ value }) } }
export const trial = pinned(() => step.receive('go', anything).then(() => [process.env.SECRET, process.permission]))`,
  )
  await using old = await join({ home: a.home, leaseTtlMs: 60_000 })
  const key = await waiting(old.import<{ trial(): unknown }>(path).trial.start())
  await old.close()
  for (const gone of [path, joinPath(a.stateFolder, 'bundles')]) rmSync(gone, { recursive: true })
  const b = await machines.join('b')
  const up = (env: Record<string, string>): Promise<string> =>
    b.output(['up', '--members', '1', '--threads', '1'], { env })
  await up({ CARDUMEN_ACCEPT_CODE: 'no' })
  await using system = await join({ home: b.home, leaseTtlMs: 60_000 })
  const run = system.runs.get(key)
  await run.send('go', true)
  await until(async () => (await system.internals.work.workers.read()).length === 1, 'b to take runs')
  assert.match((await run.describe()).problem ?? '', /or may execute its bundle/)
  await b.output(['down'])
  await up({ SECRET: 'of b' })
  assert.deepEqual(await run.result(), ['of b', undefined])
})
