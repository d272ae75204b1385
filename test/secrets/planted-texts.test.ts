/**
 * Puts a unique text into every place of `plantings.ts`, and searches all that the system has stored.
 *
 * Each search has a control: without a key and before an erasure, it finds every text.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { after, before, describe, it } from 'node:test'
import { keys as bucketKeys, needsSeaweed, Seaweed, withVariables } from '../core/contents/fixtures/seaweed.ts'
import { needsSnapshots, startEtcd } from '../engines/fixtures/etcd.ts'
import { furtherVariant, type SkipOptions, slow } from '../support/effort.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { textOf } from './fixtures/planted-text.ts'
import { assertNone, customers, type Findings, type Layout, type Planted, PlantedSite } from './planted-site.ts'
import { bucketBytes, etcdBytes, postgresBytes, type Store, type StoredBytes, textsIn } from './stored-bytes.ts'

const [erased, other] = customers
const newKey = (): string => randomBytes(32).toString('base64')
const isErased = ({ customer, planting }: Planted): boolean => customer === erased && planting.outlivesErasure !== true
const isHidden = ({ planting }: Planted): boolean => planting.staysReadable !== true
const isConverted = (planted: Planted): boolean => isHidden(planted) && planted.planting.escapesConversion !== true
const isCurrent = ({ isHistory }: StoredBytes): boolean => isHistory !== true
/** Only its operator can clear the history of etcd. */
const isInReach = (stored: StoredBytes): boolean => stored.store !== 'etcd' || isCurrent(stored)
const either = (...options: readonly SkipOptions[]): SkipOptions => options.find(({ skip }) => skip) ?? { skip: false }

function assertFound(findings: Findings, chosen: readonly Planted[]): void {
  const missing = chosen.filter((planted) => planted.planting.isTemporary !== true && findings(planted).length === 0)
  assertNone(
    missing.map(({ title }) => title),
    'These texts were not found',
  )
}

function assertNotFound(
  findings: Findings,
  chosen: readonly Planted[],
  counts: (stored: StoredBytes) => boolean,
): void {
  const leaks = chosen.flatMap((planted) => {
    const where = new Set(
      findings(planted)
        .filter(counts)
        .map(({ store, part }) => `${store} (${part})`),
    )
    return where.size === 0 ? [] : [`${planted.title}: ${[...where].join(', ')}`]
  })
  assertNone(leaks, 'These texts were found')
}

async function assertReadable(site: PlantedSite, chosen: readonly Planted[]): Promise<void> {
  assertNone(await site.unreadable(chosen), 'These cannot be read, or their runs do not continue')
}

async function assertRefused(site: PlantedSite, { isOnDemand }: Layout, key: string | undefined): Promise<void> {
  const refusal = { code: 'encryption-key-wrong' }
  await assert.rejects(async () => await (await site.join(key)).close(), refusal)
  const { code, stdout, stderr } = await site.run(['work', 'runs', '--json'], { CARDUMEN_ENCRYPTION_KEY: key })
  assert.notEqual(code, 0)
  assert.match(stdout + stderr, /encryption-key-wrong/)
  if (isOnDemand !== true) return
  await using client = site.connect(key)
  await assert.rejects(client.runs.get('any').describe(), refusal)
}

/** Encryption hides from the search what an erasure has left, so this also asks the API and the table of receipts. */
async function assertErased(site: PlantedSite, { features }: Layout): Promise<void> {
  const gone = site.all.filter(isErased)
  const { system, pool } = site.access
  const runs = (await Array.fromAsync(system.runs.list())).filter(({ tags }) => tags?.includes(erased) === true)
  assertNone(
    runs.map(({ key }) => key),
    'These runs are left',
  )
  if (features.includes('postgres')) {
    const { rows } = await pool().query<{ run: string }>(
      'select run from cardumen_steps.receipts where result is not null',
    )
    const owners = site.all.filter(({ key }) => rows.some(({ run }) => run.includes(key)))
    assert.deepEqual(new Set(owners.map(({ customer }) => customer)), new Set([other]), 'The owners of receipts')
  }
  assertNone(await site.readable(gone), 'These are not erased')
}

interface Site {
  /** Each must have some text in the control. */
  readonly stores: readonly Store[]
  /** The options of the tests of a converted system. */
  readonly further?: SkipOptions
  /** Prepares the engine and the bucket for a new system. */
  readonly layOut: (stack: AsyncDisposableStack) => Promise<Layout>
}

function keepsSecrets({ stores, further = { skip: false }, layOut }: Site): void {
  /** The tests of one mode share a system, and build on each other. */
  function planted(key?: string): () => readonly [PlantedSite, Layout] {
    const stack = new AsyncDisposableStack()
    let made: readonly [PlantedSite, Layout] | undefined
    before(async () => {
      const layout = await layOut(stack)
      made = [stack.use(new PlantedSite(layout)), layout]
      await made[0].plant(key)
    })
    after(() => stack.disposeAsync())
    return () => made ?? assert.fail('Nothing was planted.')
  }

  describe('without a key', () => {
    const current = planted()

    it('the search finds every text, and some in each store', async () => {
      const [site] = current()
      const findings = await site.search()
      assertFound(findings, site.all)
      const found = site.all.flatMap(findings).filter(isCurrent)
      assert.deepEqual(
        stores.filter((store) => found.every((each) => each.store !== store)),
        [],
      )
    })

    it("an erasure leaves none of the customer's texts", async () => {
      const [site] = current()
      await site.access.caller.runs.erase({ tag: erased })
      const findings = await site.search()
      assertNotFound(findings, site.all.filter(isErased), isInReach)
      assertFound(
        findings,
        site.all.filter((each) => !isErased(each) && each.planting.read !== undefined),
      )
    })

    it('nothing shows the erased values', () => assertErased(...current()))

    it('all other values can be read, and their runs continue', async () => {
      const [site] = current()
      await assertReadable(
        site,
        site.all.filter((each) => !isErased(each)),
      )
    })
  })

  describe('with a key from the start', () => {
    const current = planted(newKey())

    it('no text was ever stored, except in files and segments', async () => {
      const [site] = current()
      const findings = await site.search()
      assertNotFound(findings, site.all.filter(isHidden), () => true)
      assertFound(
        findings,
        site.all.filter((each) => !isHidden(each)),
      )
    })

    it('a process without the key, or with another, is refused', async () => {
      for (const key of [undefined, newKey()]) await assertRefused(...current(), key)
    })

    it("the command erases the customer's values", async () => {
      const [site, layout] = current()
      await site.command('work', 'erase', '--tag', erased, '--yes')
      await assertErased(site, layout)
    })

    it('all other values can be read, and their runs continue without storing a text', async () => {
      const [site] = current()
      await assertReadable(
        site,
        site.all.filter((each) => !isErased(each)),
      )
      assertNotFound(await site.search(), site.all.filter(isHidden), () => true)
    })
  })

  describe('converted', further, () => {
    const current = planted()
    const [oldKey, nextKey] = [newKey(), newKey()]

    it('no text is left after "cardumen encrypt", and a process without the key is refused', async () => {
      const [site, layout] = current()
      await site.encrypt(oldKey)
      assertNotFound(await site.search(), site.all.filter(isConverted), isInReach)
      await assertRefused(site, layout, undefined)
    })

    it('the values can be read, and their runs continue', async () => {
      const [site] = current()
      await assertReadable(
        site,
        site.all.filter(({ customer }) => customer === erased),
      )
    })

    it('after a rotation only the new key opens the system, and reads all values', async () => {
      const [site, layout] = current()
      await site.rotateTo(nextKey)
      await assertRefused(site, layout, oldKey)
      await assertReadable(
        site,
        site.all.filter(({ customer }) => customer === other),
      )
      assertNotFound(await site.search(), site.all.filter(isConverted), isInReach)
    })

    it('an erasure finds the converted values', async () => {
      const [site, layout] = current()
      await site.access.caller.runs.erase({ tag: erased })
      await assertErased(site, layout)
    })
  })
}

it('the search finds a text in hex, in Base64 at each alignment, and in one within the other', () => {
  const text = textOf('any')
  const encodingsOf = (bytes: Buffer): Buffer[] =>
    ['', '.', '..'].flatMap((before) =>
      (['hex', 'base64', 'base64url'] as const).map((encoding) =>
        Buffer.from(`x${Buffer.concat([Buffer.from(before), bytes]).toString(encoding)} `),
      ),
    )
  const once = encodingsOf(Buffer.from(text))
  for (const bytes of [Buffer.from(text), ...once, ...once.flatMap(encodingsOf)])
    assert.deepEqual([...textsIn(bytes)], [text], bytes.toString())
})

describe('on SQLite', () => {
  keepsSecrets({ stores: ['backup', 'state folder'], further: slow, layOut: () => Promise.resolve({ features: [] }) })
})

describe('on PostgreSQL', needsPostgres, () => {
  let server: TestPostgres
  before(async () => {
    server = await TestPostgres.start()
  })
  after(() => server.close())

  async function inNewDatabase(): Promise<Layout> {
    const name = `d${randomBytes(4).toString('hex')}`
    await server.sql(`create database ${name} owner app`)
    const engine = server.url.replace(/app$/, name)
    return { engine, features: ['postgres'], storedBytes: () => postgresBytes(server, engine) }
  }

  describe('with a daemon', () => {
    keepsSecrets({
      stores: ['backup', 'pg_dump'],
      further: furtherVariant,
      layOut: async () => ({ ...(await inNewDatabase()), features: ['postgres', 'daemon'] }),
    })
  })

  describe('with workers on demand and a thin client', furtherVariant, () => {
    keepsSecrets({
      stores: ['backup', 'pg_dump'],
      layOut: async () => ({ ...(await inNewDatabase()), isOnDemand: true }),
    })
  })

  describe('with a bucket', either(furtherVariant, needsSeaweed), () => {
    let bucket: Seaweed
    let variables: Disposable
    before(async () => {
      bucket = await Seaweed.start()
      variables = withVariables({ ...bucketKeys, AWS_ENDPOINT_URL: bucket.endpoint })
    })
    after(async () => {
      variables[Symbol.dispose]()
      await bucket.close()
    })

    keepsSecrets({
      stores: ['backup', 'pg_dump', 'bucket'],
      async layOut() {
        const layout = await inNewDatabase()
        const prefix = `systems/${randomBytes(4).toString('hex')}`
        const storedBytes = async (site: PlantedSite) => [
          ...((await layout.storedBytes?.(site)) ?? []),
          ...(await bucketBytes(bucket, prefix)),
        ]
        return { ...layout, contents: `s3://shop/${prefix}`, storedBytes }
      },
    })
  })
})

describe('on etcd', either(furtherVariant, needsSnapshots), () => {
  keepsSecrets({
    stores: ['backup', 'state folder', 'etcd'],
    async layOut(stack) {
      const etcd = stack.use(await startEtcd())
      return {
        features: [],
        // Unlike `init`, a migration enrols the host without starting daemons.
        moveIn: (site) => site.command('migrate', '--to', etcd.access('shop').address, '--address', '127.0.0.1'),
        storedBytes: ({ access, sandbox }) =>
          etcdBytes(access.system.stateFolder, etcd.nodes[0].endpoint, `${sandbox.folder}/snapshot.db`),
      }
    },
  })
})
