/** One system with a planting in every place for each of two customers, and the processes that serve it. */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { inspect } from 'node:util'
import pg from 'pg'
import { defineWork, join, type System } from '../../src/cardumen.ts'
import { connect } from '../../src/client.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { textOf, valueOf } from './fixtures/planted-text.ts'
import { serveSafes, shop } from './fixtures/planting-code.ts'
import type { Access, Bed, Feature, Planting, Seed } from './planting.ts'
import { plantings } from './plantings.ts'
import { backupBytes, folderBytes, type StoredBytes, textsIn } from './stored-bytes.ts'

export const customers = ['customer:7', 'customer:8'] as const

/** Where a system keeps its state, and who works on it. */
export interface Layout {
  readonly engine?: string
  readonly contents?: string
  readonly features: readonly Feature[]
  /** Its workers are calls of `workOff`, and a thin client starts the runs. */
  readonly isOnDemand?: boolean
  /** Called once, when the system has been created in the state folder. */
  moveIn?(site: PlantedSite): Promise<unknown>
  /** What lies outside of the state folder. */
  storedBytes?(site: PlantedSite): Promise<readonly StoredBytes[]>
}

export interface Planted extends Seed {
  readonly title: string
  readonly customer: string
  readonly planting: Planting
}

/** For each planting, where its text was found. */
export type Findings = (planted: Planted) => readonly StoredBytes[]

const quiet = { warn: () => undefined, error: () => undefined }
const betweenCallsMs = 200

/** With all at once, a busy machine needs longer for a call than its default timeout allows. */
const plantingsAtOnce = 24

function plantedOf(features: readonly Feature[]): Planted[] {
  const fitting = Object.entries(plantings).filter(([, { needs }]) => needs === undefined || features.includes(needs))
  return customers.flatMap((customer) =>
    fitting.flatMap(([place, planting]) =>
      (planting.sizes ?? ['small']).map((size) => {
        const key = `${`${customer} ${place}`.replaceAll(/\W+/g, '-').toLowerCase()}.${size}`
        const title = `${place}${size === 'large' ? ' (large)' : ''} of ${customer}`
        return { title, customer, planting, key, value: valueOf(key), options: { key, tags: [customer] } }
      }),
    ),
  )
}

export class PlantedSite implements AsyncDisposable {
  readonly all: readonly Planted[]
  readonly sandbox = new Sandbox()
  readonly #layout: Layout
  readonly #pool: pg.Pool | undefined
  #encryptionKey: string | undefined
  #running = new AsyncDisposableStack()
  #access: Access | undefined
  #refusedCalls: Promise<string> | undefined

  constructor(layout: Layout) {
    this.#layout = layout
    this.all = plantedOf(layout.features)
    if (layout.features.includes('postgres')) this.#pool = new pg.Pool({ connectionString: layout.engine, max: 10 })
  }

  get access(): Access {
    return this.#access ?? assert.fail('The system is not running.')
  }

  /** Creates the system with this key, and resolves when every text is stored. */
  async plant(encryptionKey?: string): Promise<void> {
    this.#encryptionKey = encryptionKey
    if (this.#layout.moveIn !== undefined) {
      await (await this.join(encryptionKey)).close()
      await this.#layout.moveIn(this)
    }
    await this.#restart(encryptionKey)
    const failures = await this.#failuresOf(this.all, async (bed, { plant }) => void (await plant(bed)))
    assertNone(failures, 'These could not be planted')
  }

  /** Converts the system, which must be stopped for that. */
  async encrypt(encryptionKey: string): Promise<void> {
    await this.#running.disposeAsync()
    this.#encryptionKey = encryptionKey
    await this.command('encrypt')
    await this.#restart(encryptionKey)
  }

  async rotateTo(encryptionKey: string): Promise<void> {
    await this.#succeed(['encrypt', '--new-key=env:NEXT_KEY'], { NEXT_KEY: encryptionKey })
    await this.#restart(encryptionKey)
    await this.command('encrypt', '--remove-other-key')
  }

  /** Stops all processes, and starts them with this key. */
  async #restart(encryptionKey: string | undefined): Promise<void> {
    await this.#running.disposeAsync()
    const running = (this.#running = new AsyncDisposableStack())
    this.#encryptionKey = encryptionKey
    const system = running.use(await this.join(encryptionKey))
    const caller = this.#layout.isOnDemand === true ? running.use(this.connect(encryptionKey)) : system
    this.#access = {
      system,
      caller,
      pool: () => this.#pool ?? assert.fail('The site has no database.'),
      command: (...words) => this.command(...words),
      refusedCalls: () =>
        (this.#refusedCalls ??= this.command('work', 'staged', '--json').finally(
          () => (this.#refusedCalls = undefined),
        )),
    }
    await serveSafes(system)
    if (this.#layout.isOnDemand === true) running.use(await this.#workOffAgainAndAgain())
    else await this.#serve(system)
    if (!this.#layout.features.includes('daemon')) return
    running.defer(async () => void (await this.command('down')))
    await this.command('up', '--members=1', '--threads=1')
  }

  join(encryptionKey: string | undefined): Promise<System> {
    const { engine, contents } = this.#layout
    return join({ home: this.sandbox.home, engine, contents, logger: quiet, encryptionKey })
  }

  connect(encryptionKey: string | undefined) {
    return connect({ engine: this.#layout.engine, encryptionKey })
  }

  run(words: readonly string[], env: NodeJS.ProcessEnv) {
    const own = { CARDUMEN_ENGINE: this.#layout.engine, CARDUMEN_ENCRYPTION_KEY: this.#encryptionKey }
    return this.sandbox.run(words, { env: { ...own, ...env } })
  }

  command(...words: readonly string[]): Promise<string> {
    return this.#succeed(words, {})
  }

  async search(): Promise<Findings> {
    const backup = `${this.sandbox.folder}/backup.db`
    await this.command('backup', backup)
    const stored = backupBytes(backup)
    rmSync(backup)
    stored.push(...(await folderBytes(this.sandbox.home)), ...((await this.#layout.storedBytes?.(this)) ?? []))
    const found = new Map<string, StoredBytes[]>()
    for (const piece of stored) for (const text of textsIn(piece.bytes)) found.getOrInsert(text, []).push(piece)
    return ({ key }) => found.get(textOf(key)) ?? []
  }

  /** Reads these through the API, and describes those that do not give their texts. */
  unreadable(chosen: readonly Planted[]): Promise<string[]> {
    return this.#failuresOf(chosen, async (bed, { read }) => {
      if (read !== undefined) assert.ok(hasText(await read(bed), bed), 'What was read lacks the text.')
    })
  }

  /** The opposite of `unreadable`. */
  readable(chosen: readonly Planted[]): Promise<string[]> {
    return this.#failuresOf(chosen, async (bed, { read }) => {
      assert.ok(!hasText(await read?.(bed).catch((error: unknown) => error), bed), 'It can still be read.')
    })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await using _ = this.sandbox
    await this.#running.disposeAsync().finally(() => this.#pool?.end())
  }

  async #failuresOf(
    chosen: readonly Planted[],
    act: (bed: Bed, planting: Planting) => Promise<void>,
  ): Promise<string[]> {
    const failures: string[] = []
    const waiting = chosen.values()
    const work = async (): Promise<void> => {
      for (const planted of waiting)
        await act({ ...this.access, ...planted }, planted.planting).catch((error: unknown) => {
          failures.push(`${planted.title}: ${String(error).slice(0, 400)}`)
        })
    }
    await Promise.all(Array.from({ length: plantingsAtOnce }, work))
    return failures
  }

  async #succeed(words: readonly string[], env: NodeJS.ProcessEnv): Promise<string> {
    const { code, stdout, stderr } = await this.run(words, env)
    assert.equal(code, 0, `cardumen ${words.join(' ')}: ${stderr}`)
    return stdout
  }

  async #serve(worker: System): Promise<void> {
    const perform = (key: string): unknown => {
      const planted = this.all.find((each) => each.key === key) ?? assert.fail(`There is no planting ${key}.`)
      return planted.planting.body?.({ ...this.access, ...planted })
    }
    await worker.serve(shop)
    await worker.serve(defineWork('bodies', { perform }))
  }

  /** Resolves when the first worker has served the works. */
  async #workOffAgainAndAgain(): Promise<AsyncDisposable> {
    const stop = new AbortController()
    const served = Promise.withResolvers<void>()
    const call = async (): Promise<void> => {
      await using worker = await this.join(this.#encryptionKey)
      await this.#serve(worker)
      served.resolve()
      await worker.workOff({ forMs: 20_000 })
    }
    const calling = (async () => {
      while (!stop.signal.aborted) {
        await call()
        await delay(betweenCallsMs)
      }
    })()
    await Promise.race([served.promise, calling])
    return {
      [Symbol.asyncDispose]() {
        stop.abort()
        return calling
      },
    }
  }
}

function hasText(read: unknown, { key }: Seed): boolean {
  return inspect(read, { depth: null, maxStringLength: null, maxArrayLength: null }).includes(textOf(key))
}

/** Fails with all of them, one a line. */
export function assertNone(failures: readonly string[], what: string): void {
  assert.ok(failures.length === 0, `${what}:\n${failures.join('\n')}`)
}
