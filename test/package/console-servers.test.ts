/** The recipes of "The console in production", taken from the guide and run with the packed tarball. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { it } from 'node:test'
import type { Browser } from 'playwright-core'
import { assertQuiet, launchBrowser, newPage, withBrowser } from '../console/fixtures/browser.ts'
import { post } from '../console/fixtures/open-console.ts'
import { needing } from '../support/effort.ts'
import { eventually } from '../support/eventually.ts'
import { AppProcess, InstalledApp } from './fixtures/installed-app.ts'

const nginxPath = '/usr/sbin/nginx'
const guide = readFileSync(new URL('../../docs/guides/operations/console-in-production.md', import.meta.url), 'utf8')
const login = `export function userOf({ headers }) {
  const email = /user=(\\w+)/.exec(headers.cookie)?.[1]
  return email && { email, isStaff: true, isOnCall: email === 'ana' }
}`
const skip = withBrowser.skip || needing(existsSync(nginxPath) ? undefined : 'apt-get install -y nginx').skip

it('the console works as its guide mounts it', { skip, timeout: 900_000 }, async (test) => {
  const app = await InstalledApp.install(test, 'console-servers', 'test/package/fixtures')
  if (app === undefined) return
  const write = (name: string, text: string): void => writeFileSync(join(app.folder, name), text)
  for (const [, name = '', text = ''] of guide.matchAll(/^```\w+ (\S+)\n(.*?)^```/gms)) write(name, text)
  write('login.js', login)
  await using browser = await launchBrowser()
  const start = async (file: string, port: number, publicPort: number): Promise<AppProcess> => {
    const server = app.start([file], { PORT: String(port), CONSOLE_URL: urlAt(publicPort) })
    await eventually(() => fetch(urlAt(port), { method: 'HEAD' }).catch(() => assert.fail(server.output)))
    return server
  }

  for (const name of ['express', 'fastify', 'hono'])
    await test.test(`under ${name}`, async () => {
      const [port = 0] = await freePorts(1)
      await using server = await start(`${name}.js`, port, port)
      await use(browser, urlAt(port), name)
      assert.doesNotMatch(server.output, /Error/)
    })

  for (const [prefix, file] of Object.entries({ kept: 'express.js', stripped: 'alone.js' }))
    await test.test(`on two replicas behind nginx, with the prefix ${prefix}`, async () => {
      const [port = 0, ...ports] = await freePorts(3)
      const replicas = await Promise.all(ports.map((each) => start(file, each, port)))
      app.edit('replicas.conf', /:\d+;(.*):\d+;/s, `:${ports[0]};$1:${ports[1]};`)
      const folders = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`)
      write(
        'nginx.conf',
        `daemon off; master_process off; pid nginx.pid; error_log stderr; events {}
        http { access_log off; ${folders.join(' ')} include replicas.conf;
          server { listen 127.0.0.1:${port}; include ${prefix}.conf; } }`,
      )
      await using nginx = new AppProcess(spawn(nginxPath, ['-p', app.folder, '-c', 'nginx.conf']))
      await eventually(() => fetch(urlAt(port), { method: 'HEAD' }).catch(() => assert.fail(nginx.output)))
      for (const [at, replica] of replicas.entries()) {
        await use(browser, urlAt(port), `${prefix}-${at}`)
        await replica.kill('SIGTERM')
      }
    })
})

/** Signs in, uploads and downloads a file that a body parser would take, and finds the upload in the page's audit. */
async function use(browser: Browser, url: string, name: string): Promise<void> {
  const { origin } = new URL(url)
  assert.equal(
    (await fetch(url, { redirect: 'manual' })).headers.get('location'),
    `${origin}/login?next=/admin/console/`,
  )
  assert.equal((await post(url, 'overview', {})).status, 401)
  const body = JSON.stringify(name.repeat(300_000))
  const headers = { origin, referer: url, cookie: 'user=ana', 'content-type': 'application/json' }
  assert.equal((await post(url, `upload?path=/${name}`, {}, { cookie: 'user=ben' })).status, 403)
  assert.equal(await (await fetch(`${url}api/upload?path=/${name}`, { method: 'POST', headers, body })).text(), 'null')
  assert.ok((await (await fetch(`${url}api/download?path=/${name}`, { headers })).text()) === body)
  await using page = await newPage(browser)
  await page.context().addCookies([{ name: 'user', value: 'ben', url: origin }])
  await page.goto(`${url.slice(0, -1)}#/names?part=audit`)
  await page.getByText('ben · viewer').waitFor()
  await page.getByRole('row', { name: new RegExp(`ana .* upload /${name}`) }).waitFor()
  assertQuiet(page)
}

function urlAt(port: number): string {
  return `http://127.0.0.1:${port}/admin/console/`
}

async function freePorts(count: number): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer().listen(0, '127.0.0.1'))
  await Promise.all(servers.map((server) => once(server, 'listening')))
  const ports = servers.map((server) => (server.address() as AddressInfo).port)
  await Promise.all(servers.map((server) => once(server.close(), 'close')))
  return ports
}
