/** Builds that copy only the files that they have traced. Each output runs alone, and continues an order after kill -9. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { it, type TestContext } from 'node:test'
import { slow } from '../support/effort.ts'
import { eventually } from '../support/eventually.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { InstalledApp, submit, textAt, type Variables } from './fixtures/installed-app.ts'

interface Shop {
  readonly main: string
  order(url: string): Promise<unknown>
  pack(url: string): Promise<unknown>
}

const patient = { ...slow, timeout: 900_000 }

it('the standalone output of Next.js', patient, async (test) => {
  const app = await InstalledApp.install(test, 'nextjs')
  if (app === undefined) return
  app.edit('next.config.ts', 'serverExternalPackages', "output: 'standalone', $&")
  const outputs = new Map<string, InstalledApp>()
  for (const bundler of ['webpack', 'turbopack']) {
    assert.doesNotMatch(await app.run(`node_modules/.bin/next build --${bundler}`), /warning/i)
    outputs.set(bundler, app.deploy(test, '.next/standalone'))
  }
  await app.run('mv node_modules hidden')
  await checkOnEachEngine(test, outputs, {
    main: 'server.js',
    order: (url) => submit(url, 'Order', { item: 'tea' }),
    pack: (url) => submit(url, 'Packed'),
  })
})

it('the output of Nitro', patient, async (test) => {
  const app = await InstalledApp.install(test, 'nitro', 'test/package/fixtures')
  if (app === undefined) return
  const outputs = new Map<string, InstalledApp>()
  // Version 2, which Nuxt uses, has another name.
  for (const name of ['nitropack', 'nitro']) {
    await app.run(`node node_modules/${name}/dist/cli/index.mjs build`)
    outputs.set(name, app.deploy(test, '.output'))
  }
  await app.run('mv node_modules hidden')
  await checkOnEachEngine(test, outputs, {
    main: 'server/index.mjs',
    order: (url) => textAt(`${url}/order`),
    pack: (url) => textAt(`${url}/pack`),
  })
})

async function checkOnEachEngine(
  test: TestContext,
  outputs: ReadonlyMap<string, InstalledApp>,
  shop: Shop,
): Promise<void> {
  for (const [name, output] of outputs) {
    await test.test(`built by ${name}, runs on SQLite`, () => checkOrder(output, shop, { CARDUMEN_ENGINE: 'sqlite' }))
    await test.test(`built by ${name}, runs on PostgreSQL`, needsPostgres, async () => {
      await using server = await TestPostgres.start()
      await checkOrder(output, shop, { CARDUMEN_ENGINE: server.url })
      assert.notDeepEqual(await server.sql("select from pg_namespace where nspname like 'cardumen%'"), [])
    })
  }
}

async function checkOrder(output: InstalledApp, shop: Shop, engine: Variables): Promise<void> {
  const variables = { ...engine, HOST: '127.0.0.1', HOSTNAME: '127.0.0.1', PORT: String(await freePort()) }
  const url = `http://127.0.0.1:${variables.PORT}`
  const first = output.start([shop.main], variables)
  await first.printed(/Ready|Listening/)
  await shop.order(url).catch((error: unknown) => assert.fail(`${String(error)}\n${first.output}`))
  await eventually(async () => assert.match(await textAt(url), /is waiting/, first.output))
  await first.kill('SIGKILL')

  const second = output.start([shop.main], variables)
  await second.printed(/Ready|Listening/)
  await shop.pack(url)
  assert.match(await textAt(url), /tea shipped/, second.output)
  await second.kill('SIGKILL')
  assert.equal((first.output + second.output).match(/charged for tea/g)?.length, 1)
}

/** These servers take port 0 for their default port. */
async function freePort(): Promise<number> {
  await using server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  return (server.address() as AddressInfo).port
}
