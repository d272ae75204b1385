/** `cardumen.start` and `cardumen.send` in SQL: what arrives, what is refused, and in which order. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { z } from 'zod'
import { Surveyor } from '../../src/admin/problems/problem-survey.ts'
import { refusalProblems, waitingWriteProblems } from '../../src/admin/problems/work-problems.ts'
import { decode } from '../../src/base/codec/codec.ts'
import { checked, defineWork, type StartOptions } from '../../src/cardumen.ts'
import { connect } from '../../src/client.ts'
import { readRefusedCall } from '../../src/system/refused-calls.ts'
import { existingRun } from '../../src/work/runs/state/rows.ts'
import { refusedPrefix, refusedWrites } from '../../src/core/store/staged-rows.ts'
import { furtherVariant, isThorough } from '../support/effort.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { fc } from '../support/seeded-properties.ts'
import { until } from '../support/until.ts'
import { desk, SqlSite } from './fixtures/sql-site.ts'

const later = { delayMs: 3_600_000 }

/** A decimal number without its exponent and without needless zeros, so that equal values have equal texts. */
function plainNumber(text: string): string {
  const [, whole = '', fraction = '', exponent = '0'] = /^-?(\d+)(?:\.(\d+))?(?:e([+-]?\d+))?$/.exec(text) ?? []
  const digits = (whole + fraction).replace(/^0+/, '')
  const shortest = digits.replace(/0+$/, '')
  return shortest === '' ? '0' : `${shortest}e${Number(exponent) - fraction.length + digits.length - shortest.length}`
}

const numberTexts = fc.oneof(
  fc.double({ noNaN: true, noDefaultInfinity: true }).map(String),
  fc.double({ min: -1e6, max: 1e6, noNaN: true }).map(String),
  fc.bigInt({ min: -4n, max: 4n }).map((offset) => String(2n ** 53n + offset)),
  fc.stringMatching(/^-?[1-9]\d{0,17}(\.\d{1,18})?(e-?[1-9]\d{0,2})?$/),
  fc.constantFrom('19.90', '0.000', '-0', '5e-324', '4e-324', '1e-400', '0.1000000000000000055511151231257827'),
)
const names = fc.oneof(
  { weight: 20, arbitrary: fc.string({ unit: 'grapheme', maxLength: 4 }) },
  fc.constantFrom('__proto__', 'constructor', 'toJSON', 'then', '0'),
)

interface Drawn {
  readonly text: string
  readonly isExact: boolean
}

const { drawnJson } = fc.letrec<{ drawnJson: Drawn }>((tie) => ({
  drawnJson: fc.oneof(
    { maxDepth: 3 },
    numberTexts.map((text) => ({
      text,
      isExact: Math.abs(Number(text)) < 2 ** 53 && plainNumber(String(Number(text))) === plainNumber(text),
    })),
    fc.oneof(fc.string({ unit: 'binary', maxLength: 80 }), fc.boolean(), fc.constant(null)).map((value) => ({
      text: JSON.stringify(typeof value === 'string' ? value.replaceAll('\0', '') : value),
      isExact: true,
    })),
    fc.array(tie('drawnJson'), { maxLength: 3 }).map((items) => ({
      text: `[${items.map(({ text }) => text).join()}]`,
      isExact: items.every(({ isExact }) => isExact),
    })),
    fc.uniqueArray(fc.tuple(names, tie('drawnJson')), { maxLength: 3, selector: ([name]) => name }).map((fields) => ({
      text: `{${fields.map(([name, { text }]) => `${JSON.stringify(name)}:${text}`).join()}}`,
      isExact: fields.every(([name, { isExact }]) => isExact && name !== '__proto__' && name !== 'constructor'),
    })),
  ),
}))

describe('a call in SQL', needsPostgres, () => {
  let server: TestPostgres
  let site: SqlSite
  let tickets = 0
  const runOf = (key: string) => site.system.runs.get(key)

  before(async () => {
    server = await TestPostgres.start()
    site = await SqlSite.open(server)
    site.hold()
  })
  after(async () => {
    await site[Symbol.asyncDispose]()
    await server.close()
  })

  it('of a trigger starts a run with its declared key and queue, and only then do workers poll', async (test) => {
    await using own = await SqlSite.open(server)
    const { system, schema, role } = own
    const polls = test.mock.method(system.internals.member.engine.staging ?? assert.fail(), 'lastPosition')
    await system.open(desk).echo('from TypeScript')
    await server.sql(`create table tickets (id int); grant insert on tickets to ${role};
      create function on_ticket() returns trigger language plpgsql as
        $$ begin perform ${schema}.start('desk', 'ticket', jsonb_build_array(to_jsonb(new))); return null; end $$;
      create trigger on_ticket after insert on tickets for each row execute function on_ticket()`)
    assert.equal(polls.mock.callCount(), 0)
    await own.sql('begin; insert into tickets values (1); rollback')
    await own.sql(`begin; savepoint first; insert into tickets values (2); rollback to first;
      insert into tickets values (3), (3); select cardumen.send('ticket-3', 'decision', '{"isApproved": true}'); commit`)
    const listed = () => Array.fromAsync(system.runs.list({ functionName: 'ticket' }))
    await until(async () => (await listed()).some(({ state }) => state === 'done'))
    assert.deepEqual(
      (await listed()).map(({ key }) => key),
      ['ticket-3'],
    )
    assert.equal((await system.runs.get('ticket-3').describe()).queue, '/queues/tickets')
    assert.deepEqual(await system.runs.get('ticket-3').result(), { isApproved: true })
    assert.deepEqual(await own.refused(), [])
    await until(() => polls.mock.callCount() > 0)
  })

  it('delivers its arguments as SQL had them, or fails because JavaScript would change them', async () => {
    const outcomes = new Set<boolean>()
    const property = fc.property(drawnJson, async ({ text, isExact }) => {
      const key = `json-${tickets++}`
      const started = site.sql(`select cardumen.start('desk', 'echo', $1, $2)`, [`[${text}]`, { key }])
      outcomes.add(isExact)
      if (!isExact) return await assert.rejects(started, { code: '22023' })
      await started
      const arrived = JSON.stringify(await runOf(key).result())
      const { rows } = await site.sql('select $1::jsonb = $2::jsonb as same', [`[${text}]`, arrived])
      assert.deepEqual(rows, [{ same: true }], arrived)
    })
    await fc.assert(property, { numRuns: isThorough ? 2_000 : 50, endOnFailure: true })
    assert.equal(outcomes.size, 2)
  })

  it('takes values up to the greatest depth, and larger ones than fit into a row', async () => {
    const deep: unknown = JSON.parse(`${'['.repeat(126)}${']'.repeat(126)}`)
    await site.start('echo', [deep, 'ñ'.repeat(100_000)], { key: '/odd key/' })
    assert.deepEqual(await runOf('/odd key/').result(), [deep, 'ñ'.repeat(100_000)])
  })

  const mistakes: readonly (readonly [call: string, message: RegExp])[] = [
    [`start('desk', 'echo', jsonb_build_array(9007199254740993))`, /number 9007199254740993 in the arguments/],
    [`start('desk', 'echo', '[]', '{"carried": [0.12345678901234567890]}')`, /number 0.1234.* in the options/],
    [`start('desk', 'echo', (repeat('[', 128) || repeat(']', 128))::jsonb)`, /more than 127 levels/],
    [`start('desk', 'echo', null)`, /SQL null was given as the arguments/],
    [`start('desk', 'echo', '{"id": 1}')`, /must be a JSON array/],
    [`start('desk', 'echo', to_jsonb(array_fill('a'::text, array[50001])))`, /has 50001 arguments/],
    [`start('desk', 'echo', '[]', null)`, /SQL null was given as the options/],
    [`start('desk', 'echo', '[]', '[]')`, /must be a JSON object/],
    [`start(null, 'echo')`, /needs the names/],
    [`start('desk', null)`, /needs the names/],
    [`start('desk', '')`, /needs the names/],
    [`start('Desk', 'echo')`, /ever served a work named "Desk"/],
    [`start('desk', 'echo', '[]', '{"delayMS": 1}')`, /no option "delayMS"/],
    [`start('desk', 'echo', '[]', '{"backoff": {"initial": 1}}')`, /no option "backoff.initial"/],
    [`start('desk', 'echo', '[]', '{"backoff.maxMs": 1}')`, /no option "backoff.maxMs"/],
    [`start('desk', 'echo', '[]', '{"debounce": {"key": "a"}}')`, /no option "debounce"/],
    [`start('desk', 'echo', '[]', '{"throttle": {"key": "a"}}')`, /no option "throttle"/],
    [`start('desk', 'echo', '[]', '{"key": "a", "replace": ["ended", "any"]}')`, /"replace" is \["ended", "any"\]/],
    [`start('desk', 'echo', '[]', jsonb_build_object('key', null))`, /"key" is null/],
    [`start('desk', 'echo', '[]', '{"key": 7}')`, /"key" is 7/],
    [`start('desk', 'echo', '[]', '{"delayMs": "60"}')`, /"delayMs" is "60"/],
    [`start('desk', 'echo', '[]', '{"delayMs": -1}')`, /"delayMs" is -1/],
    [`start('desk', 'echo', '[]', jsonb_build_object('runAt', localtimestamp))`, /must be a timestamptz/],
    [`start('desk', 'echo', '[]', '{"runAt": "2030-02-30T09:00:00Z"}')`, /out of range/],
    [`start('desk', 'echo', '[]', '{"queue": "mails"}')`, /must be a path/],
    [`send(null, 'decision')`, /needs the key/],
    [`send('a', '')`, /a name of 1 to 256/],
    [`send('a', 'decision', null)`, /SQL null was given as the value/],
    [`send('a', 'decision', '1e30')`, /cannot hold the number/],
    [`send('a', 'decision', to_jsonb(array_fill(1e131000, array[20000])))`, /cannot hold the number 10+\.{3} in/],
    [
      `send('a', 'decision', jsonb_build_array(repeat('x', 9 << 20), 0.12345678901234567890))`,
      /cannot hold the number/,
    ],
    [`start(repeat('w', 9999), 'echo')`, /a work named "w{200}\.{3}"/],
    [`start('desk', 'echo', '[]', jsonb_build_object(repeat('o', 9999), 1))`, /no option "o{200}\.{3}"/],
    [`start('desk', 'echo', '[]', jsonb_build_object('queue', repeat('q', 9999)))`, /is "q{199}\.{3};/],
    [`start('desk', 'echo', '[]', jsonb_build_object('runAt', '2030-01-01T' || repeat('0', 9999) || 'Z'))`, /0\.{3};/],
  ]
  it('fails at once for a mistake that SQL can see', async () => {
    for (const [call, message] of mistakes) await assert.rejects(site.sql(`select cardumen.${call}`), message, call)
    assert.equal(await site.system.internals.member.engine.staging?.count(), 0)
  })

  it('fails at once if it is too large', furtherVariant, async () => {
    // The number would be refused too, if the value were walked.
    const value = `jsonb_build_array(1e30, repeat('x', 64 << 20))`
    for (const call of [
      `start('desk', 'echo', ${value})`,
      `start('desk', 'echo', '[]', ${value})`,
      `send('a', 'b', ${value})`,
    ])
      await assert.rejects(site.sql(`select cardumen.${call}`), /at most 67108864 can be stored/)
  })

  it('checks more values than a quadratic search could finish', furtherVariant, async () => {
    const call = `select cardumen.send('a', 'b', jsonb_agg(array[id, id / 2.0])) from generate_series(1, 1000000) id`
    await site.sql(`begin; ${call}; rollback`)
  })

  it('gives a run the same options as a start in TypeScript', async () => {
    const runAt = new Date('2040-01-31T09:00:00.250Z')
    const backoff = { initialMs: 5, maxMs: 50, factor: 1.5, jitter: 0.5 }
    const retentionMs = { done: 1e9, failed: 2e9, cancelled: 3e9 }
    const options = { queue: '/queues/all', group: 'g', priority: 200, attempts: 3, backoff, retentionMs, crashes: 2 }
    const more = { ...options, attemptTimeoutMs: 5_000, tags: ['a', 'b'], carried: { user: 'ana' } }
    await site.system
      .open(desk)
      .echo.with({ ...more, runAt, key: 'typed' })
      .start()
    await site.sql(`set timezone = 'Asia/Kolkata'`)
    await site.sql(
      `select cardumen.start('desk', 'echo', options => $1 || jsonb_build_object('runAt', $2::timestamptz))`,
      [{ ...more, key: 'untyped', replace: ['pending', 'failed'], onConflict: 'fail' }, runAt],
    )
    const rowOf = async (key: string): Promise<object> => {
      await runOf(key).describe()
      const { row } = await existingRun(site.system.internals.member.engine, key)
      const {
        job,
        retries,
        crashes,
        attemptTimeoutMs,
        tags,
        carried,
        retentionByOutcome,
        startedAtMs,
        delayMs = 0,
      } = row
      const dueAtMs = Math.round(startedAtMs + delayMs)
      return {
        job: { ...job, order: 0 },
        retries,
        crashes,
        attemptTimeoutMs,
        tags,
        carried,
        retentionByOutcome,
        dueAtMs,
      }
    }
    assert.deepEqual(await rowOf('untyped'), await rowOf('typed'))
  })

  it('counts a delay and a deadline from the call', async () => {
    const nowSql = `select floor(extract(epoch from clock_timestamp()) * 1000)::float8 as ms`
    const nowMs = async (): Promise<number> => ((await site.sql(nowSql)).rows[0] as { ms: number }).ms
    const beforeMs = await nowMs()
    await site.start('echo', [], { key: 'timed', delayMs: 1e7, deadlineMs: 2e7 })
    const afterMs = await nowMs()
    const { deadlineAtMs = 0, startedAtMs } = await runOf('timed').describe()
    assert.ok(startedAtMs >= beforeMs && startedAtMs <= afterMs)
    assert.equal(deadlineAtMs, startedAtMs + 2e7)
  })

  it('precedes a later message or cancellation for its run, from SQL and from TypeScript', async () => {
    await using client = connect({ engine: site.engine })
    const owner = await site.session('app')
    const followers: Record<string, (key: string) => Promise<unknown>> = {
      sql: (key) => site.sql(`select cardumen.send($1, 'decision', '"yes"')`, [key]),
      member: (key) => runOf(key).send('decision', 'yes'),
      client: (key) => client.runs.get(key).send('decision', 'yes'),
      async transaction(key) {
        await owner.query('begin')
        await runOf(key).send('decision', 'yes', { transaction: owner })
        await owner.query('commit')
      },
      cancel: (key) => runOf(key).cancel(),
      'cancel by a client': (key) => client.runs.cancel(key),
      'cancel by prefix': (key) => site.system.runs.cancel({ prefix: key }),
    }
    for (const [way, follow] of Object.entries(followers))
      for (const keying of ['declared', 'given', 'reused']) {
        const id = 1_000 + tickets++
        const key = keying === 'given' ? `given ${id}` : `ticket-${id}`
        if (keying === 'reused') await site.system.open(desk).echo.with({ key })()
        await site.start('ticket', [{ id }], { ...(keying === 'given' && { key }), replace: 'ended' })
        await follow(key)
        assert.deepEqual(await site.refused(), [], `${way}, ${keying}`)
        if (way.startsWith('cancel')) await assert.rejects(runOf(key).result(), { code: 'cancelled' })
        else assert.equal(await runOf(key).result(), 'yes')
      }
  })

  it('shares its commit with the next messages to its run, and is refused alone if the inbox is full', async (test) => {
    await using own = await SqlSite.open(server)
    own.hold()
    await own.start('ticket', [{ id: 1 }], later)
    await own.refused()
    const commits = test.mock.method(own.system.internals.member.engine, 'transact').mock
    await own.sql(`select cardumen.send('ticket-1', 'item', to_jsonb(number)) from generate_series(0, 1001) number`)
    assert.deepEqual(
      (await own.refused()).map(({ code }) => code),
      ['capacity-reached', 'capacity-reached'],
    )
    assert.ok(commits.callCount() < 60, `${commits.callCount()} commits`)
    const { messages } = await own.system.runs.get('ticket-1').describe()
    assert.deepEqual(
      messages.map(({ value }) => value),
      [...Array(1_000).keys()],
    )
  })

  it('precedes a message that TypeScript sends in the same transaction', async () => {
    const owner = await site.session('app')
    await site.sql(`begin; select cardumen.start('desk', 'ticket', '[{"id": -1}]')`, undefined, owner)
    await runOf('ticket--1').send('decision', 'yes', { transaction: owner })
    await owner.query('commit; begin')
    assert.equal(await runOf('ticket--1').result(), 'yes')
    await assert.rejects(runOf('absent').send('decision', 'yes', { transaction: owner }), { code: 'run-unknown' })
    await owner.query('rollback')
  })

  it('keeps its order among the starts of one key, while several processes apply them', async () => {
    await using client = connect({ engine: site.engine })
    await site.sql(`select cardumen.start('desk', 'ticket', jsonb_build_array(jsonb_build_object('id', -10 - n % 5, 'n', n)),
      '{"replace": "pending", "delayMs": 3600000}') from generate_series(1, 40) n`)
    await Promise.all([client.runs.cancel({ tag: 'none' }), site.refused()])
    for (const n of [36, 37, 38, 39, 40]) {
      const { row } = await existingRun(site.system.internals.member.engine, `ticket-${-10 - (n % 5)}`)
      assert.deepEqual(decode(row.input as Uint8Array), [{ id: -10 - (n % 5), n }])
    }
  })

  it('does not replace its own run in a process that has read it before another applied it', async (test) => {
    await using client = connect({ engine: site.engine })
    const { starts } = site.system.internals.work.runs
    const withFixedPlace = starts.withFixedPlace.bind(starts)
    test.mock.method(starts, 'withFixedPlace', async (...given: Parameters<typeof withFixedPlace>) => {
      await client.runs.get('once').result()
      return await withFixedPlace(...given)
    })
    await site.start('echo', [1], { key: 'once', replace: 'ended' })
    await site.refused()
    assert.equal((await runOf('once').describe()).state, 'done')
  })

  it('waits with its messages for the cleanup of an earlier run, and holds up no other', async () => {
    const earlier = await site.system.open(desk).linger.with({ key: 'ticket--2' }).start()
    await until(async () => (await earlier.describe()).state === 'waiting')
    await earlier.cancel()
    const beforeMs = Date.now()
    await site.start('ticket', [{ id: -2 }], { replace: 'ended' })
    await site.sql(`select cardumen.send('ticket--2', 'decision', '"yes"')`)
    await site.start('ticket', [{ id: -3 }], { message: { name: 'decision', value: 'no' } })
    assert.equal(await runOf('ticket--3').result(), 'no')
    assert.equal(await site.system.internals.member.engine.staging?.count(), 2)
    const problemsAfter = (passedMs: number) => waitingWriteProblems(site.system, beforeMs + passedMs)
    assert.deepEqual(await problemsAfter(59_000), [])
    assert.equal((await problemsAfter(3_600_000))[0]?.summary, 'Committed, but not in effect: 2 starts or messages')
    await earlier.cancel({ force: true })
    await assert.rejects(earlier.result())
    assert.deepEqual(await site.refused(), [])
    assert.equal(await runOf('ticket--2').result(), 'yes')
    assert.deepEqual(await problemsAfter(3_600_000), [])
  })

  it('is listed if it is refused after the commit, and fails status --check until it is removed', async () => {
    await using own = await SqlSite.open(server)
    await own.system.directory.create('folder')
    await own.start('echo', [1], { key: 'taken', ...later })
    const refusals: readonly (readonly [call: string, code: string])[] = [
      [`send('absent', 'decision', jsonb_build_object('amount', 19.90, 'text', repeat('x', 2000000)))`, 'run-unknown'],
      [`start('desk', 'echo', '[2]', '{"key": "taken"}')`, 'run-exists'],
      [`start('desk', 'echo', '[]', '{"queue": "/queues/a", "priority": 256}')`, 'option-invalid'],
      [`start('desk', 'echo', '[]', '{"group": "no queue"}')`, 'option-invalid'],
      [`start('desk', 'echo', '[]', '{"queue": "/queues/../a"}')`, 'name-invalid'],
      [`start('desk', 'echo', '[]', '{"queue": "/folder"}')`, 'wrong-kind'],
      [`start('desk', 'echo', '[]', '{"replace": "ended"}')`, 'option-invalid'],
      [`start('desk', 'echo', '[]', '{"key": "a", "message": {"value": 1}}')`, 'name-invalid'],
    ]
    for (const [call] of refusals) await own.sql(`select cardumen.${call}, pg_sleep(0.002)`)
    assert.deepEqual(
      (await own.refused()).map(({ code }) => code),
      refusals.map(([, code]) => code),
    )
    const [status, list] = await Promise.all([
      own.command('status', '--check'),
      own.command('work', 'staged', '--json'),
    ])
    assert.equal(status.code, 1)
    assert.match(status.stdout, /Refused after the commit: 8 starts or messages/)
    const { id, value } = JSON.parse(list.stdout.split('\n')[0] ?? '') as { id: string; value: { value: unknown } }
    assert.deepEqual(value.value, { amount: 19.9, text: 'x'.repeat(2_000_000) })
    assert.ok(status.stdout.includes(`cardumen work staged --remove ${id}`))
    await own.command('work', 'staged', '--remove', id)
    assert.equal((await own.refused()).length, refusals.length - 1)
    await own.command('work', 'staged', '--remove', '--all')
    assert.deepEqual(await refusalProblems(own.system), [])
  })

  it("keeps its place in a group before a small call and a direct start, also as the system's first", async () => {
    await using own = await SqlSite.open(server)
    own.hold()
    const seen: number[] = []
    const index = defineWork('index', { put: (id: number, _text?: string) => void seen.push(id) })
    await own.system.queue('/queues/index', { perGroup: 1 }).describe()
    await own.system.serve(index)
    const options = { queue: '/queues/index', group: 'article' }
    const put = own.system.open(index).put.with(options)
    await put(0)
    for (const first of [1, 4]) {
      for (const args of [[first, 'x'.repeat(100_000)], [first + 1]])
        await own.sql(`select cardumen.start('index', 'put', $1, $2)`, [JSON.stringify(args), options])
      await put(first + 2)
    }
    assert.deepEqual(seen, [0, 1, 2, 3, 4, 5, 6])
  })

  it('reaches the failure handler if its arguments lack the value for its key', async () => {
    const causes: unknown[] = []
    const declared = { onFailure: 'report', fromArguments: { key: 'ship-{0.id}' } } as const
    const functions = {
      ship: checked([z.object({ id: z.string() })], () => undefined),
      unchecked: (_: { id: string }) => undefined,
      report: (error: { code: string }) => void causes.push(error.code),
    }
    await site.system.serve(
      defineWork('shop', functions, { defaults: { functions: { ship: declared, unchecked: declared } } }),
    )
    await site.sql(`select cardumen.start('shop', name, '[{}]') from unnest('{ship,unchecked}'::text[]) name`)
    assert.deepEqual(await site.refused(), [])
    await until(() => causes.length === 2)
    assert.deepEqual(new Set(causes), new Set(['input-refused', 'option-invalid']))
  })

  it('refuses a later start from TypeScript under its key, which is kept whole', async () => {
    const transaction = await site.session('app')
    const large = 'x'.repeat(100_000)
    const options = { key: 'raced', queue: '/queues/raced', group: 'ana', tags: ['one'] } satisfies StartOptions
    await transaction.query('begin')
    await site.sql(`select cardumen.start('desk', 'echo', '[]', '{"key": "raced"}')`, undefined, transaction)
    await site.system
      .open(desk)
      .echo.with({ ...options, transaction })
      .start(large)
    await transaction.query('commit')
    await site.refused()
    const { member, contents } = site.system.internals
    const [refused] = await Array.fromAsync(refusedWrites(member.engine))
    assert.ok(refused !== undefined)
    const { value, call } = await readRefusedCall(member.engine, contents, refused)
    assert.deepEqual(value, [large])
    assert.partialDeepStrictEqual(call, { work: 'desk', function: 'echo', options })
    await member.engine.delete(refusedPrefix + refused.id)
  })

  it('leaves a run with a problem if the work has no such function', async () => {
    await site.start('ecko', [], { key: 'misspelt' })
    await until(async () => (await runOf('misspelt').describe()).problem?.includes('no function ecko') === true)
    await using surveyor = new Surveyor(site.system.stateFolder, site.system)
    const { problems } = await surveyor.survey(Promise.resolve([]))
    assert.ok(problems.some(({ example }) => example === 'misspelt'))
  })

  it("needs a grant, gives no other right, and ignores the caller's search path", async () => {
    const { schema } = site
    await server.sql(`create role plain; grant usage on schema ${schema} to plain; create role reader in role pg_read_all_data;
      create schema shadow authorization ${site.role}`)
    const [plain, reader] = [await site.session('plain'), await site.session('reader')]
    for (const client of [plain, reader])
      for (const call of [`start('desk', 'echo')`, `send('a', 'b')`])
        await assert.rejects(site.sql(`select cardumen.${call}`, undefined, client), /permission denied for function/)
    await assert.rejects(site.sql('select from cardumen.staged'), { code: '42501' })
    // A restore without privileges has this effect.
    await server.sql(`grant execute on function ${schema}.start to public`)
    await assert.rejects(site.sql(`select cardumen.start('desk', 'echo')`, undefined, reader), /may only read/)
    await site.sql(`create function shadow.jsonb_typeof(jsonb) returns text return 'object';
      set search_path = shadow, pg_catalog; set extra_float_digits = -5; set standard_conforming_strings = off`)
    await site.start('echo', [0.1 + 0.2], { key: 'shadowed' })
    assert.deepEqual(await runOf('shadowed').result(), [0.1 + 0.2])
  })
})
