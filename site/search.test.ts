/** Asks the search what readers ask. It needs the compiled declarations (`npx tsc -b`), but no built site. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { apiPages } from './api.ts'
import { readNavigation } from './navigation.ts'
import { collectPages } from './pages.ts'
import { searchDocuments } from './search/documents.ts'
import { tunedKeywords, untunedKeywords } from './search/keyword-queries.ts'
import { furtherQuestions, type Queries, tunedQuestions, untunedQuestions } from './search/questions.ts'
import { createSearch } from './search/ranking.ts'

const essential: Queries = {
  dashboard: ['operations/console'],
  timeout: ['durable/durable-functions', 'members/call-another-process'],
  idempotency: ['durable/durable-functions', 'durable/runs'],
  'dead letter': ['durable/queues'],
  'cancel a workflow': ['durable/cancel'],
  supabase: ['operations/postgres'],
  grandulon: ['06-election.es'],
  'cron job': ['durable/schedules'],
  'retry a step': ['durable/durable-functions'],
  'attempts default': ['durable/durable-functions'],
}

const others: Queries = {
  cron: ['durable/schedules'],
  'rate limit': ['durable/queues', 'tenant-limits'],
  retries: ['durable/durable-functions', 'durable/retry'],
  'getting started': ['first-workflow', 'tutorials/install'],
  install: ['tutorials/install'],
  kubernetes: ['operations/containers'],
  mutex: ['coordination/locks', 'wait-for-each-other'],
  'pub/sub': ['coordination/topics'],
  'leader election': ['leadership', '06-election'],
  'how do I test a workflow': ['durable/testing'],
  'next.js': ['frameworks'],
  prometheus: ['members/metrics'],
  backup: ['back-up-and-restore'],
  'graceful shutdown': ['join-a-system'],
  bullmq: ['coming-from/bullmq'],
  compensation: ['recipes/saga', 'durable/undo'],
  'human in the loop': ['recipes/approval'],
  s3: ['files/files'],
  'versioning workflows': ['deploying-your-code'],
  paxos: ['09-consensus', 'lab/agreement'],
  'exclusion mutua': ['05-exclusion.es'],
  'relojes vectoriales': ['04-clocks.es'],
  prisma: ['database-transactions'],
  lambda: ['durable/on-demand'],
  'child workflow': ['durable/durable-functions'],
  priority: ['durable/queues'],
  opentelemetry: ['members/telemetry'],
  actors: ['durable/durable-objects'],
  'error codes': ['reference/errors'],
  StepOptions: ['api/steps'],
  webhok: ['recipes/webhook', 'durable/messages'],
  'delayed job': ['durable/queues', 'durable/runs'],
  postgres: ['operations/postgres'],
  cli: ['command-line'],
  sleep: ['durable/durable-functions'],
  'recurring jobs': ['durable/schedules', 'nightly-job'],
  'exponential backoff': ['durable/durable-functions', 'durable/queues'],
  'pause a queue': ['durable/queues'],
  'docker compose': ['operations/containers', 'three-containers'],
  pgbouncer: ['operations/postgres', 'reference/postgres'],
  sentry: ['durable/failures'],
  'distributed lock': ['coordination/locks'],
  'upload a file': ['files/files'],
  'progress bar': ['durable/events'],
  'time zone': ['durable/schedules'],
  'migrate from temporal': ['coming-from/temporal'],
  'stuck run': ['durable/runs', 'operations/problems'],
  performance: ['benchmarks'],
  windows: ['reference/support'],
  'two phase commit': ['07-transactions', 'lab/agreement'],
  interbloqueo: ['08-deadlock.es'],
  calificaciones: ['grading.es'],
  'rest api': ['http/http'],
  'mock a step': ['durable/testing'],
  nestjs: ['frameworks'],
  'concurrency limit': ['durable/queues', 'tenant-limits'],
  'send a signal to a workflow': ['durable/messages'],
  'worker pool': ['thread-pools'],
  linearizability: ['check-histories', '11-consistency'],
  'revoke access': ['capabilities'],
  configuration: ['configuration'],
  'environment variables': ['configuration'],
  dotenv: ['configuration'],
  'production checklist': ['go-to-production'],
  'maximum payload size': ['reference/values', 'reference/limits'],
  'deterministic replay': ['durable/durable-functions'],
  'console login': ['console-in-production'],
  serialization: ['reference/values'],
  'run a job every night': ['nightly-job', 'durable/schedules'],
  'drizzle transaction': ['database-transactions', 'recipes/outbox'],
  'health check': ['members/metrics', 'operations/problems', 'operations/containers', 'compute/services'],
  'roll back a release': ['deploying-your-code'],
  'fencing token': ['coordination/locks'],
  'server-sent events': ['durable/events'],
  'retry failed jobs': ['durable/retry'],
  commonjs: ['tutorials/install'],
  grafana: ['members/metrics'],
  systemd: ['run-in-production'],
  'lamport clock': ['04-clocks'],
  consenso: ['09-consensus.es'],
  llm: ['recipes/agent'],
  'parallel steps': ['fan-out', 'durable/durable-functions'],
  'https certificate': ['listeners'],
  throttle: ['durable/runs', 'recipes/debounce'],
  retention: ['durable/runs'],
  alarm: ['durable/durable-objects'],
  'network partition': ['explanation/faults'],
  fuse: ['files/mount'],
  'multi-tenant': ['tenant-limits'],
  express: ['frameworks'],
  semaphore: ['coordination/locks', 'wait-for-each-other'],
  raft: ['lab/agreement'],
  'out of memory': ['bad-jobs'],
  'audit log': ['console-in-production'],
  'rename a function': ['deploying-your-code'],
  'streaming rpc': ['call-another-process'],
  'grade students': ['course/grading'],
  'restore a deleted file': ['files/files'],
  'wait for approval': ['recipes/approval'],
  'transactional outbox': ['recipes/outbox', 'database-transactions'],
  'fan out': ['fan-out'],
  'schedule overlap': ['durable/schedules'],
  'list runs': ['durable/runs'],
  vitest: ['durable/testing'],
  fastify: ['frameworks'],
  cloudflare: ['coming-from/durable-objects'],
  'connection pool': ['operations/postgres'],
  GDPR: ['personal-data'],
  'personal data': ['personal-data'],
  'SQLite in operation': ['sqlite'],
  'disaster recovery': ['back-up-and-restore'],
  'structured logging': ['members/telemetry', 'durable/failures'],
  'subscribe to a topic': ['coordination/topics'],
  'non retryable error': ['durable/durable-functions'],
  'cpu intensive work': ['run-work', 'thread-pools', 'bad-jobs'],
  openapi: ['http/http'],
  'daylight saving': ['durable/schedules'],
  'byzantine generals': ['lab/agreement'],
  'snapshot algorithm': ['04-clocks'],
  quorum: ['10-replication', 'lab/replication'],
  hilos: ['01-threads.es', 'threads.es'],
  'memoria compartida': ['11-consistency.es'],
  architecture: ['how-it-works'],
  'fault injection': ['simulator/simulate', 'reference/simulator'],
  'node version': ['reference/support'],
  'bundle with esbuild': ['operations/deploy'],
  alerts: ['members/metrics', 'operations/problems'],
  'fairness between customers': ['tenant-limits', 'durable/queues'],
  'zero downtime deploy': ['deploying-your-code'],
  'reverse proxy': ['listeners', 'console-in-production'],
  "banker's algorithm": ['threads/deadlocks'],
}

const navigation = readNavigation()
const { pages } = collectPages(navigation)
const search = createSearch(searchDocuments(navigation, [...pages, ...apiPages(pages)]))
const first = (query: string, language = 'en'): string => search(query, language)[0]?.address ?? 'nothing'
const missesOf = (queries: Queries): readonly string[] =>
  Object.entries(queries)
    .map(([query, wanted]) => ({ query, wanted, found: first(query) }))
    .filter(({ wanted, found }) => !wanted.some((page) => found.includes(`${page}.html`)))
    .map(({ query, found }) => `${query}: ${found}`)

test('the wanted page is first for every essential query, and for 9 of 10 in all', (context) => {
  assert.deepEqual(missesOf(essential), [])
  const misses = missesOf(others)
  const { length } = Object.keys({ ...essential, ...others })
  context.diagnostic([`${length - misses.length} of ${length}`, ...misses].join('\n'))
  assert.ok(misses.length <= length / 10)
})

for (const [kind, questions, hitsMin] of [
  ['tuned', tunedQuestions, 32],
  ['further', furtherQuestions, 23],
  ['untuned', untunedQuestions, 5],
  ['tuned short', tunedKeywords, 122],
  ['untuned short', untunedKeywords, 32],
] as const)
  test(`the right page is first for at least ${hitsMin} ${kind} questions of other tools' users`, (context) => {
    const misses = missesOf(questions)
    const { length } = Object.keys(questions)
    context.diagnostic([`${length - misses.length} of ${length}`, ...misses].join('\n'))
    assert.ok(length - misses.length >= hitsMin)
  })

test('a name from code leads to its own heading', () => {
  assert.equal(first('step.sleep()'), 'reference/api/steps.html#stepsleep')
  assert.equal(first('definework'), 'reference/api/work.html#definework')
  assert.equal(first('not-durable'), 'reference/errors.html#not-durable')
})

test("of two translations, the reader's comes first", () => {
  assert.match(first('paxos', 'es'), /\.es\.html/)
  assert.doesNotMatch(first('paxos', 'en'), /\.es\.html/)
})

test('an irregular form finds what its word finds', () => {
  assert.equal(first('frozen program'), first('freeze program'))
  assert.equal(first('children'), first('child'))
})

test('a query without a known word finds nothing', () => {
  for (const query of ['', ' ', '((', 'the', 'zzzzqqqq']) assert.equal(first(query), 'nothing')
})
