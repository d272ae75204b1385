/** The run store's locks under concurrent requests. The conformance suite sends too few at once to find their bugs. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { linesLock } from '../../src/engines/postgres/system/commit-order-sql.ts'
import { expanded } from '../../src/engines/postgres/connection/database.ts'
import { openPostgresEngine, type PostgresEngine } from '../../src/engines/postgres/postgres-engine.ts'
import { isThorough } from '../support/effort.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { forcedRosters } from './fixtures/old-snapshot.ts'
import { type Edit, editRoutine } from './fixtures/routines.ts'
import { RunStress } from './fixtures/run-stress.ts'

const engineCount = 4
const jobsPerClient = isThorough ? 150 : 25
const seedsPerBugMax = 8

const bugs: readonly (readonly [effect: string, violation: RegExp, ...edits: Edit[]])[] = [
  [
    'some requests lock the lines before their runs',
    /deadlock/,
    ['apply_runs', /foreach locked/, `perform pg_advisory_xact_lock(${linesLock}) where random() < 0.5; $&`],
  ],
  [
    "a request that shares the lines' lock waits for the exclusive one",
    // The writer may give its request up before the deadlock is seen.
    /deadlock|answer .* was lost/,
    ['apply_runs', /if not shares_lines then/, 'if true then'],
  ],
  [
    'a new wait ignores a writer that has already looked for waits',
    /wake-up was lost/,
    ['change_waits', /elsif added is not null/, 'elsif false'],
  ],
  [
    'an unordered request wakes no worker',
    /wake-up was lost/,
    ['write_runs', /if applied.entered is not null or/, 'if'],
  ],
]

describe('racing requests of runs', needsPostgres, () => {
  let server: TestPostgres
  before(async () => (server = await TestPostgres.start({ settings: { deadlock_timeout: '1h' } })))
  after(() => server.close())

  async function stress(seed: number, edits: readonly Edit[] = []): Promise<void> {
    await using stack = new AsyncDisposableStack()
    const address = server.newSystem()
    const engines: PostgresEngine[] = []
    while (engines.length < engineCount) engines.push(stack.use(await openPostgresEngine({ address })))
    const first = engines[0] as PostgresEngine
    for (const [routine, find, replace] of edits)
      await editRoutine(server, first, routine, find, expanded(replace, first.database.address.schema))
    // An engine that is in a deadlock could not close.
    stack.defer(async () => {
      await server.sql('select pg_terminate_backend(pid) from pg_locks where not granted')
    })
    await new RunStress(engines, { seed, jobsPerClient, sql: (text) => server.sql(text) }).run()
  }

  it('keep limits and fences, never deadlock, and miss no ending or wake-up', () => stress(1))

  it('do so with rosters', () => stress(3, forcedRosters))

  for (const [effect, violation, ...edits] of isThorough ? bugs : [])
    it(`fail if ${effect}`, () =>
      assert.rejects(async () => {
        for (let seed = 1; seed <= seedsPerBugMax; seed++) await stress(seed, edits)
      }, violation))
})
