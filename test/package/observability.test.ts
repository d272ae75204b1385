/** The recipe for Sentry, pino and OpenTelemetry, with the real packages and mocks of their servers. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { it, type TestContext } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { InstalledApp, mockServer } from './fixtures/installed-app.ts'

const recipe = readFileSync(new URL('../../docs/recipes/observability.md', import.meta.url), 'utf8')

interface Report {
  readonly user: { id: string }
  readonly tags: { run: string }
  readonly breadcrumbs: { category: string; message: string }[]
}

interface Export {
  readonly resourceSpans: { scopeSpans: { spans: { name: string; spanId: string; parentSpanId?: string }[] }[] }[]
}

async function collector(test: TestContext): Promise<{ url: string; lines: string[] }> {
  const lines: string[] = []
  const url = await mockServer(test, (request, response) => {
    void buffer(request).then((body) => {
      lines.push(...String(request.headers['content-encoding'] === 'gzip' ? gunzipSync(body) : body).split('\n'))
      response.end('{}')
    })
  })
  return { url, lines }
}

it('the recipe for observability', { ...needsPostgres, timeout: 900_000 }, async (test) => {
  const app = await InstalledApp.install(test, 'observability', 'test/package/fixtures')
  if (app === undefined) return
  for (const [, name = '', text = ''] of recipe.matchAll(/^```js (\S+)\n(.*?)^```/gms))
    writeFileSync(join(app.folder, name), text)
  await using postgres = await TestPostgres.start()
  const sentry = await collector(test)
  const traces = await collector(test)
  const program = app.start(['--import', './instrument.js', 'main.js'], {
    CARDUMEN_ENGINE: postgres.url,
    SENTRY_DSN: `${sentry.url.replace('//', '//key@')}/1`,
    SENTRY_TRACES_SAMPLE_RATE: '1',
    OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: traces.url,
  })
  assert.equal(await program.ended, 0, program.output)

  await test.test('reports each failure with its own user and steps', () => {
    const reports = sentry.lines
      .filter((line) => line.includes('"exception":'))
      .map((line) => JSON.parse(line) as Report)
    const facts = reports.map(({ user, tags, breadcrumbs }) => {
      const steps = breadcrumbs.filter(({ category }) => category === 'step').map(({ message }) => message)
      return [user.id, tags.run, ...steps].join(' ')
    })
    assert.deepEqual(facts.sort(), ['ana of-ana charge', 'ben of-ben charge'])
  })

  await test.test("prints a line of pino once, and has it in the run's log", () => {
    assert.equal(program.output.match(/^\{.*"charging"/gm)?.length, 2, program.output)
    assert.equal(program.output.match(/^log of (\w+): .*"run":"of-\1".*"charging"/gm)?.length, 2, program.output)
  })

  await test.test("traces the program's statement, and none of the engine's", () => {
    const spans = traces.lines
      .flatMap((line) => (JSON.parse(line) as Export).resourceSpans)
      .flatMap(({ scopeSpans }) => scopeSpans.flatMap((scope) => scope.spans))
    const parents = spans
      .filter(({ name }) => !/^(start|run|step) /.test(name))
      .map(({ name, parentSpanId }) => spans.find(({ spanId }) => spanId === parentSpanId)?.name ?? `none for ${name}`)
    assert.deepEqual(new Set(parents), new Set(['step query', 'pg-pool.connect']))
    assert.equal(sentry.lines.join('\n').match(/"db\.query\.text"/g)?.length, 1)
  })
})
