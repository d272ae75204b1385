/** The application `examples/apps/nestjs-queues`, which uses the packed package as CommonJS and under Jest. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { slow } from '../support/effort.ts'
import { eventually } from '../support/eventually.ts'
import { installing } from '../support/installing.ts'
import { InstalledApp, send, textAt } from './fixtures/installed-app.ts'

it('NestJS with queues passes plain Jest, compiles as commonjs and node16, and keeps a pause after kill -9', {
  ...slow,
  ...installing,
}, async (test) => {
  const app = await InstalledApp.install(test, 'nestjs-queues')
  if (app === undefined) return
  cpSync(join(import.meta.dirname, 'fixtures/jest-sandbox.cjs'), join(app.folder, 'src/sandbox.spec.js'))
  const tested = await app.run('npm test -- --detectOpenHandles')
  assert.match(tested, /Tests: +12 passed/)
  assert.doesNotMatch(tested, /open handle/)
  assert.doesNotMatch(tested, /Warning|did not exit|failed to exit|torn down/)
  await app.run('npm run build && npx tsc --module node16 --outDir node16 --skipLibCheck false')

  const first = app.start(['build/main.js'])
  await send('PATCH', `${await first.url()}/admin/queues/faces`, { isPaused: true, concurrency: 2 })
  assert.equal((await send('PUT', `${await first.url()}/photos/${randomUUID()}`))[0], 202)
  await first.kill('SIGKILL')

  const second = app.start(['node16/main.js'])
  const queues = `${await second.url()}/admin/queues`
  const expected = [{ done: 1 }, { done: 1 }, { isPaused: true, concurrency: 2, ready: 1 }]
  await eventually(async () => assert.partialDeepStrictEqual(JSON.parse(await textAt(queues)), expected))
  assert.deepEqual(await send('DELETE', `${queues}/faces/jobs`), [200, '{"cancelled":1}'])
  assert.equal(await second.kill('SIGTERM'), 'SIGTERM')
  assert.doesNotMatch(second.output, /error|warn/i)
})
