/** `cardumen work check` and `work journals`, over a system that an earlier version of a program has left. */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { pathToFileURL } from 'node:url'
import { checkJournals } from 'cardumen/testing'
import { slow } from '../support/effort.ts'
import { Sandbox } from './fixtures/sandbox.ts'

const head = `import { appendFileSync } from 'node:fs'
  import { defineService, defineWork, join, NonRetryableError, step } from '${import.meta.resolve('cardumen')}'
  import { z } from '${import.meta.resolve('zod')}'
  const act = (name) => step(name, () => appendFileSync('bodies', name))
  const wait = () => step.receive('go', z.boolean())
  console.log('noise')\n`

const main = `${head}
  import { Account, mails } from './app.js'
  await using system = await join()
  const flows = system.import(new URL('./flows.js', import.meta.url))
  await system.serve(mails)
  await system.serve(Account, { pay: (_, { state }) => void (state.balance = 500) })
  await system.open(Account, '/ana').pay()
  await flows.report.with({ key: 'later', delayMs: 1e9 }).start()
  await system.schedule('/nightly', '0 3 1 1 *', flows.report)
  await system.open(mails).send.with({ key: 'queued', delayMs: 1e9 }).start()
  await system.open(defineWork('cardumen.programs')).exec.with({ key: 'detached' }).start()
  await system.schedule('/weekly', '0 3 1 1 *', system.open(mails).send)
  await system.schedule('/of-acme', '0 3 1 1 *', system.open(mails).send.with({ carried: 'acme' }))
  for (const run of [await flows.order.with({ key: 'order' }).start(), await system.open(mails).send.with({ key: 'mail' }).start()])
    while ((await run.describe()).state !== 'waiting') await new Promise((resolve) => setTimeout(resolve, 20))`

const flows = (order: string, report = 'report'): string =>
  `${head}export async function order() { ${order}; await wait() }\nexport const ${report} = () => appendFileSync('bodies', 'report')`
const app = (name: string, balance: string): string => `${head}
  export const mails = defineWork('mails', { async send() { await act('${name}'); await wait() } })
  export const Account = defineService('account', { pay: {} }, { state: z.object({ balance: ${balance} }) })`

it('work check finds what a release would stop, and runs no body', slow, async () => {
  await using sandbox = new Sandbox((folder) => join(folder, 'old', '.cardumen'))
  const release = (name: string, files: Record<string, string>): string => {
    const folder = join(sandbox.folder, name)
    mkdirSync(folder, { recursive: true })
    for (const [file, text] of Object.entries({ 'package.json': '{ "name": "shop", "type": "module" }', ...files }))
      writeFileSync(join(folder, file), text)
    return folder
  }
  const check = async (workingFolder: string, ...args: string[]): Promise<unknown[]> => {
    const { code, stdout, stderr } = await sandbox.run(['work', 'check', '--json', ...args], { workingFolder })
    assert.match(stdout, /"summary"/, stderr)
    const lines = stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line) as { key: string; verdict: string })
    return [code, ...lines.slice(0, -1).map(({ key, verdict }) => `${key} ${verdict}`)]
  }
  const old = release('old', {
    'main.js': main,
    'flows.js': flows("await act('charge')"),
    'app.js': app('send', 'z.number().default(0)'),
  })
  const started = await sandbox.shell(`"${process.execPath}" main.js`, { workingFolder: old })
  assert.equal(started.code, 0, started.stderr)
  const bodies = readFileSync(join(old, 'bodies'), 'utf8')
  assert.deepEqual(await check(old, 'flows.js', 'app.js'), [0])
  assert.deepEqual(await check(old, 'flows.js'), [1])
  assert.equal(readFileSync(join(old, 'bodies'), 'utf8'), bodies)

  const refunding = release('refunding', {
    'flows.js': flows("await act('charge'); await wait().catch(() => act('refund'))"),
  })
  assert.deepEqual(await check(refunding, '--skip', 'mails'), [1, 'order owes'])

  const adding = release('adding', { 'flows.js': flows("await act('screen'); await act('charge')") })
  const late = await sandbox.run(['work', 'check', '--skip', 'mails'], { workingFolder: adding })
  assert.equal(late.code, 0, late.stderr)
  assert.match(
    late.stdout,
    /^late: 1 run .*: order\n.*added "screen".*\n.*nothing would stop, and 1 would execute an added step late/,
  )

  const bad = release('bad', {
    'flows.js': flows("await act('pay')", 'renamed'),
    'app.js': app('post', "z.string().default('')"),
  })
  assert.deepEqual(await check(bad), [1, 'later stops', 'order stops', '/nightly stops'])
  assert.deepEqual(await check(bad, 'app.js'), [1, 'mail stops', '/ana stops'])
  assert.ok(!existsSync(join(bad, 'bodies')))

  const strict = release('strict', {
    'app.js': `${head}
      const execution = ({ carried }, next) => carried ? next() : Promise.reject(new NonRetryableError('No tenant.'))
      export const mails = defineWork('mails', { send() {} }, { middleware: { carry() {}, execution } })`,
  })
  assert.deepEqual(await check(strict, 'app.js'), [1, 'mail fails', 'queued fails', '/weekly fails'])

  const looping = release('looping', {
    'flows.js': flows("while (!process.env.READY); await act('charge')"),
    '.env': 'READY=1',
  })
  assert.deepEqual(await check(looping, '--timeout', '2s'), [1, 'order fails'])
  assert.deepEqual(await check(looping, '--env-file', '.env', '--skip', 'mails'), [0])

  const injected = release('injected', {
    'mails.js': `${head}
      class Base { #log; constructor({ log }) { this.#log = log } log() { this.#log.info('sending') } }
      export class Mails extends Base { send = async () => { await act('post'); await wait() } }
      export class MailsService extends Base { async send() { this.log(); await act('send'); await wait() } }
      export const picky = async (deps) => ({ async send() { if (await act('load') !== 7) throw new Error(deps.text); await act('send'); await wait() } })`,
  })
  const checkMails = (...args: string[]): Promise<unknown[]> =>
    check(injected, 'mails.js', '--skip', './flows.js', ...args)
  assert.deepEqual(await checkMails(), [1, 'mail stops'])
  assert.deepEqual(await checkMails('--provider', 'mails=MailsService'), [0])
  assert.deepEqual(await checkMails('--provider', 'mails=picky'), [1, 'mail unsure'])
  assert.ok(!existsSync(join(injected, 'bodies')))

  const saved = await sandbox.json<{ file: string }>(['work', 'journals', join(sandbox.folder, 'saved'), 'order'])
  const exportsOf = async (folder: string): Promise<object> =>
    (await import(pathToFileURL(join(folder, 'flows.js')).href)) as object
  assert.equal((await checkJournals(saved.file, await exportsOf(old))).checked, 1)
  await assert.rejects(checkJournals(saved.file, await exportsOf(bad)), /recorded step "charge"/)
})

it('work check tries each queued job, waiting run and schedule against a new schema', slow, async () => {
  await using sandbox = new Sandbox((folder) => join(folder, '.cardumen'))
  const write = (file: string, text: string): void => writeFileSync(join(sandbox.folder, file), `${head}${text}`)
  const appWith = (schema: string): string => `
    import { checked } from '${import.meta.resolve('cardumen')}'
    export const mails = defineWork('mails', {
      send: checked([${schema}], async () => { await act('send'); await wait() }),
      report: checked([z.object({ plannedAtMs: z.number() })], () => undefined),
    })`
  write('old.mjs', appWith('z.string()'))
  write('new.mjs', appWith('z.email()'))
  write(
    'main.mjs',
    `import { mails } from './old.mjs'
    await using system = await join()
    await system.serve(mails)
    const { send, report } = system.open(mails)
    for (const key of ['a@example.com', 'b', 'c@example.com']) await send.with({ key, delayMs: 1e9 }).start(key)
    await system.schedule('/bad', '0 3 1 1 *', send, { args: ['d'] })
    await system.schedule('/good', '0 3 1 1 *', report)
    for await (const { awaiting } of (await send.with({ key: 'waits' }).start('e')).watch()) if (awaiting) break`,
  )
  const where = { workingFolder: sandbox.folder }
  const started = await sandbox.shell(`"${process.execPath}" main.mjs`, where)
  assert.equal(started.code, 0, started.stderr)
  assert.equal((await sandbox.run(['work', 'check', 'old.mjs'], where)).code, 0)
  const { code, stdout } = await sandbox.run(['work', 'check', '--json', 'new.mjs'], where)
  const findings = Array.from(stdout.matchAll(/"key":"(.*?)".*"verdict":"(\w+)".*0: Invalid email/g), (m) => m.slice(1))
  assert.deepEqual([code, ...findings.map(String).sort()], [1, '/bad,fails', 'b,fails', 'waits,stops'])
})
