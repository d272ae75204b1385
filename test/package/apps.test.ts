/**
 * The applications of `examples/apps`, each installed from its own lockfile and the packed tarball, built, and killed in the
 * middle of a run. Two run at a time: installing mostly waits, but a build takes a core from the servers of the others.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { json, text } from 'node:stream/consumers'
import { describe, it } from 'node:test'
import { makePackage } from '../../scripts/package.ts'
import { assertUsable, launchBrowser, newPage, withBrowser } from '../console/fixtures/browser.ts'
import { slow } from '../support/effort.ts'
import { eventually } from '../support/eventually.ts'
import { until } from '../support/until.ts'
import { type AppProcess, Balancer, InstalledApp, mockServer, send, submit, textAt } from './fixtures/installed-app.ts'

/** The applications install and build at the same time. Node does not pass a suite's limit on to its tests. */
const patient = { timeout: 900_000 }

describe('the example applications', { ...slow, concurrency: 2 }, () => {
  it('Next.js builds, passes its Vitest tests, continues after kill -9, and follows edits', patient, async (test) => {
    const app = await InstalledApp.install(test, 'nextjs')
    if (app === undefined) return
    const [, tested] = await Promise.all([app.run('npm run build && test ! -e .cardumen'), app.run('npm test')])
    assert.match(tested, /Tests +3 passed/)
    const command = ['node_modules/next/dist/bin/next', 'start', '--hostname', '127.0.0.1', '--port', '0']

    const first = app.start(command, { CARDUMEN_ENGINE: 'sqlite' })
    await submit(await first.url(), 'Order', { item: 'tea' })
    await eventually(async () => assert.match(await textAt(await first.url()), /order-\S+ is waiting/))
    await first.kill('SIGKILL')

    const second = app.start(command)
    await submit(await second.url(), 'Packed')
    assert.match(await textAt(await second.url()), /tea shipped with receipt order-\S+\/charge/)
    assert.equal((first.output + second.output).match(/charged for tea/g)?.length, 1)
    await second.kill('SIGKILL')

    await using dev = app.start(command.with(1, 'dev'))
    const url = await dev.url()
    for (const word of ['receipt', 'voucher', 'ticket']) {
      app.edit('lib/payments.ts', /return `\w+/, `return \`${word}`)
      if (word === 'ticket') app.edit('lib/system.ts', 'let ', '\nexport const edited = true\nlet ')
      app.edit('app/page.tsx', /<h1>\w+/, `<h1>${word}`)
      await eventually(async () => assert.match(await textAt(url), new RegExp(`<h1>${word}`)))
      await submit(url, 'Order', { item: word })
      await submit(url, 'Packed')
      assert.match(await textAt(url), new RegExp(`${word} shipped with ${word}`))
    }
    assert.equal(await app.countMembers(), 1)
  })

  it(
    'in a pnpm workspace, a Vite server starts work for another package, and both follow edits',
    patient,
    async (test) => {
      const app = await InstalledApp.install(test, 'vite-workspace', 'test/package/fixtures')
      if (app === undefined) return
      // npm has only fetched pnpm, which replaces node_modules.
      await app.run('mv node_modules .tools')
      await app.run(
        `.tools/.bin/pnpm add --recursive --include-workspace-root --prefer-offline --store-dir .store '${await makePackage()}'`,
      )
      await app.checkTypes()
      await using web = app.start(['node_modules/vite/bin/vite.js'], {}, 'apps/web')
      await using worker = app.start(['node_modules/tsx/dist/cli.mjs', 'watch', 'main.ts'], {}, 'packages/worker')
      const url = `${await web.printed(/http:\/\/127\.0\.0\.1:\d+\//)}api`
      const untilQuoted = (total: number) =>
        eventually(async () => assert.equal(await textAt(`${url}/quote`), `${total}`))
      await textAt(`${url}/bill`)
      await untilQuoted(110)

      for (const net of [200, 300, 400, 500]) {
        if (net === 500) app.edit('apps/web/routes.ts', 'const system', '\n$&')
        // Vite's watcher drops a change that closely follows another, so the file is saved until Vite has seen it.
        await eventually(async () => {
          const quoted = await textAt(`${url}/quote`)
          if (Number(quoted) < net) app.edit('apps/web/prices.ts', /\d+/, `${net}`)
          assert.equal(quoted, `${net + net / 10}`)
        })
      }
      app.edit('packages/worker/tax.ts', '10', '20')
      await worker.printed(/is ready[^]*is ready/)
      assert.equal(await textAt(`${url}/quote`), '600')
      assert.equal(await textAt(`${url}/pay`), '"110 paid"')
      await eventually(async () => assert.equal(await textAt(`${url}/health`), '{"members":2}'))
      const withState = ['.', 'apps/web', 'packages/worker'].filter((each) =>
        existsSync(join(app.folder, each, '.cardumen')),
      )
      assert.deepEqual(withState, ['.'])

      await test.test('and so does a Vite server that is its own worker', async () => {
        await worker.kill('SIGTERM')
        app.edit(
          'apps/web/routes.ts',
          /import type([^]*await join\(\))/,
          'import$1\nawait system.serve(invoices)\nconsole.log("It is a worker.")',
        )
        await eventually(async () => assert.match((await textAt(`${url}/health`)) + web.output, /is a worker/))
        assert.equal(await textAt(`${url}/quote`), '600')
        app.edit('packages/worker/tax.ts', '20', '30')
        await untilQuoted(650)
        for (let count = 0; count < 8; count++) assert.equal(await textAt(`${url}/quote`), '650')
        assert.equal(await app.countMembers(), 1)
      })
    },
  )

  it(
    'NestJS builds, passes its Jest test, continues an order after kill -9, and leaves on SIGTERM',
    patient,
    async (test) => {
      const app = await InstalledApp.install(test, 'nestjs')
      if (app === undefined) return
      assert.match(await app.run('npm test'), /Tests: +1 passed/)

      const first = app.start(['build/main.js'])
      let url = `${await first.url()}/orders`
      assert.deepEqual(await send('PUT', `${url}/1`, { item: 'tea' }), [200, '{"isNew":true}'])
      assert.equal((await send('PUT', `${url}/1`, { item: 'coffee' }))[0], 409)
      assert.equal((await send('PUT', `${url}/2`))[0], 400)
      assert.equal((await send('POST', `${url}/2/packed`))[0], 404)
      await eventually(async () => assert.match(await textAt(`${url}/1`), /waiting/))
      await first.kill('SIGKILL')

      const second = app.start(['build/main.js'])
      url = `${await second.url()}/orders`
      await send('POST', `${url}/1/packed`)
      await eventually(async () => assert.match(await textAt(`${url}/1`), /tea shipped with receipt order-1\/charge/))
      assert.equal(await second.kill('SIGTERM'), 'SIGTERM')
      assert.doesNotMatch(second.output, /charged|error|warn/i)
      assert.equal((await app.run('npx cardumen work runs --json')).trim().split('\n').length, 1)
    },
  )

  it('Hono', patient, async (test) => {
    const app = await InstalledApp.install(test, 'hono')
    if (app === undefined) return
    await app.checkTypes()

    /** The verifier keeps requests for addresses that begin with "held" open, and never calls back by itself. */
    const hooks = new Map<string, string>()
    const held: (() => void)[] = []
    const VERIFIER_URL = await mockServer(test, (request, response) => {
      void json(request).then((body) => {
        const { email, callbackUrl } = body as { email: string; callbackUrl: string }
        hooks.set(email, new URL(callbackUrl).pathname)
        if (email.startsWith('held')) held.push(() => void response.end())
        else response.end()
      })
    })
    let server = app.start(['main.ts'], { VERIFIER_URL })
    let url = await server.url()
    const signUp = (tenant: string, email: string, id: string = randomUUID()) =>
      send('PUT', `${url}/signups/${id}`, { tenant, email })
    const verify = async (email: string, isVerified = true) => {
      await until(() => hooks.has(email))
      return (await send('POST', `${url}${hooks.get(email)}`, { isVerified }))[0]
    }

    await test.test('refuses bad requests', async () => {
      assert.equal(await textAt(`${url}/health`), 'ok')
      assert.equal((await signUp('../acme', 'ana@example.com'))[0], 400)
      assert.equal((await signUp('acme', 'ana@example.com', 'one'))[0], 400)
      assert.equal((await signUp('acme', 'a'.repeat(5_000)))[0], 413)
      assert.equal((await send('POST', `${url}/hooks/guessed`))[0], 404)
      assert.equal((await fetch(`${url}/signups/${randomUUID()}/events`)).status, 404)
    })

    await test.test('lets a tenant at its limit hold up no other', async () => {
      for (const number of [1, 2, 3]) await signUp('busy', `held${number}@example.com`)
      await signUp('calm', 'calm@example.com')
      await until(() => hooks.has('calm@example.com') && held.length >= 2)
      assert.ok(!hooks.has('held3@example.com'))
      await until(() => (held.splice(0).forEach((answer) => answer()), hooks.has('held3@example.com')))
    })

    await test.test('ends its streams on SIGTERM, and the next server takes the webhook once', async () => {
      const id = randomUUID()
      assert.deepEqual(await signUp('acme', 'ana@example.com', id), [202, '{"isNew":true}'])
      assert.deepEqual(await signUp('acme', 'ana@example.com', id), [202, '{"isNew":false}'])
      const stream = await fetch(`${url}/signups/${id}/events`)
      await until(() => hooks.has('ana@example.com'))
      assert.equal(await server.kill('SIGTERM'), 0)
      assert.doesNotMatch(await stream.text(), /event: end/)
      assert.equal(server.output, `Listening on ${url}\n`)

      server = app.start(['main.ts'], { VERIFIER_URL })
      url = await server.url()
      assert.equal(await verify('ana@example.com'), 200)
      assert.equal(await verify('ana@example.com'), 409)
      assert.match(await textAt(`${url}/signups/${id}/events`), /"asked"[^]*"verified"[^]*"result":"active"/)
      assert.equal(await textAt(`${url}/tenants/acme`), '{"users":1}')
    })

    await test.test('shows the progress in English and in Spanish, also after a reload', withBrowser, async () => {
      await using browser = await launchBrowser()
      for (const [locale, isVerified, asked, outcome] of [
        ['en-GB', true, 'Verification requested', 'Your account is ready.'],
        ['es-MX', false, 'Verificación solicitada', 'No hemos podido verificar tu identidad.'],
      ] as const) {
        const page = await newPage(browser, { locale })
        await page.goto(url)
        await page.fill('[name=email]', `${locale}@example.com`)
        await page.click('button')
        await page.locator('.done', { hasText: asked }).waitFor()
        await page.reload()
        await verify(`${locale}@example.com`, isVerified)
        await page.getByText(outcome).waitFor()
        if (isVerified) await assertUsable(page)
      }
    })

    await test.test('is deployed ten times under load, and no request fails', patient, async () => {
      const variables = { VERIFIER_URL, CARDUMEN_HOME: join(app.folder, 'deployed') }
      const balancer = new Balancer()
      const deploy = async (number: number, steps: number): Promise<AppProcess> => {
        const folder = join(app.folder, 'releases', String(number))
        for (const name of ['main.ts', 'app.ts', 'page.html', 'package.json'])
          cpSync(join(app.folder, name), join(folder, name))
        const added = Array.from({ length: steps }, (_, index) => `await step('added ${index}', () => ${index})\n`)
        const text = readFileSync(join(app.folder, 'onboarding.ts'), 'utf8')
        writeFileSync(join(folder, 'onboarding.ts'), text.replace("emit('asked')", `${added.join('')}$&`))
        const started = app.start([join(folder, 'main.ts')], { ...variables, CARDUMEN_RELEASE: String(number) })
        balancer.add(await started.url())
        return started
      }
      let live = [await deploy(0, 0), await deploy(0, 0)]
      let [isLoading, users] = [true, 0]
      const client = async (tenant: string): Promise<void> => {
        for (let count = 1; isLoading; count++, users++) {
          const [id, email] = [randomUUID(), `${tenant}.${count}@example.com`]
          assert.equal((await balancer.use((at) => send('PUT', `${at}/signups/${id}`, { tenant, email })))[0], 202)
          await until(() => hooks.has(email))
          assert.equal((await balancer.use((at) => send('POST', at + hooks.get(email), { isVerified: true })))[0], 200)
          assert.equal((await balancer.use((at) => send('PUT', `${at}/signups/${id}`, { tenant, email })))[0], 202)
          assert.match(await balancer.use((at) => textAt(`${at}/tenants/${tenant}`)), /^\{"users":\d+\}$/)
        }
      }
      const tenants = ['a', 'b', 'c', 'd']
      const deployAll = async (): Promise<void> => {
        // The sixth deployment rolls back to release 4.
        for (const number of [1, 2, 3, 4, 5, 4, 6, 7, 8, 9]) {
          const [before, next] = [users, [] as AppProcess[]]
          for (const old of live) {
            next.push(await deploy(number, Math.floor(number / 2)))
            await balancer.remove(await old.url())
            assert.equal(await old.kill('SIGTERM'), 0)
            assert.equal(old.output, `Listening on ${await old.url()}\n`)
          }
          live = next
          await until(() => users > before)
        }
      }
      await Promise.all([deployAll().finally(() => (isLoading = false)), ...tenants.map(client)])
      await eventually(async () => {
        const texts = await Promise.all(tenants.map((each) => balancer.use((at) => textAt(`${at}/tenants/${each}`))))
        assert.equal(
          texts.reduce((sum, each) => sum + (JSON.parse(each) as { users: number }).users, 0),
          users,
        )
      })
      test.diagnostic(`${users} sign-ups`)
    })

    await test.test('exits, and says why, when it was stopped for longer than its lease', async () => {
      const stopped = app.start(['main.ts'], { LEASE_MS: '3000' })
      await stopped.url()
      stopped.child.kill('SIGSTOP')
      await eventually(async () => {
        const { members } = JSON.parse(await app.run('node node_modules/.bin/cardumen status --json')) as {
          members: { pid: number; state: string }[]
        }
        assert.ok(!members.some(({ pid }) => pid === stopped.child.pid))
      })
      assert.equal(await stopped.kill('SIGCONT'), 1)
      assert.match(stopped.output, /Exiting: this server lost its lease/)
    })
  })

  it('the agent drops the tokens from before kill -9, and refunds once, after the approval', patient, async (test) => {
    const app = await InstalledApp.install(test, 'agent')
    if (app === undefined) return
    await app.checkTypes()
    const model = await app.start(['model.ts'], { MODEL_PORT: '0', TOKEN_MS: '0' }).url()
    let answers = 0
    const MODEL_URL = await mockServer(test, (request, response) => {
      void text(request).then(async (body) => {
        const answer = await (await fetch(model, { method: 'POST', body })).text()
        // The second answer stalls after four tokens.
        if (++answers === 2) response.write(`${answer.split('\n', 4).join('\n')}\n`)
        else response.end(answer)
      })
    })

    const first = app.start(['main.ts'], { MODEL_URL })
    const PORT = new URL(await first.url()).port
    const chat = app.start(['--experimental-eventsource', '--no-warnings', 'chat.ts'], { PORT })
    await chat.printed(/All right\. Your parcel\n/)
    await first.kill('SIGKILL')

    const second = app.start(['main.ts'], { MODEL_URL, PORT })
    await chat.printed(/Refund order 42\? \(yes\/no\)/)
    assert.doesNotMatch(second.output, /refund/)
    chat.child.stdin.write('yes\n')
    assert.equal(await chat.ended, 0, chat.output)
    assert.deepEqual(chat.output.slice(chat.output.lastIndexOf('> ')).trim().split('\n'), [
      '> Where is order 42?',
      'Very well. Let me look up order 42.',
      'I see. Your parcel was lost, so I would like to refund it.',
      'Refund order 42? (yes/no)',
      'Very well. The money is on its way.',
    ])
    await second.printed(/refund of order 42/)
    assert.equal(second.output.match(/refund of/g)?.length, 1)
    assert.equal(answers, 4)
  })
})
