/**
 * Keeps old code available for the runs that are *pinned* to it, which only that version may execute (`pins.ts`).
 * Before the first run is pinned to a version of a module, this member packs its files into a *bundle* and stores that
 * in the engine (`bundle-rows.ts`). After a deployment has replaced the files, workers execute those runs from the
 * bundle. A bundle is removed when no run is pinned to it and no live worker has its version.
 *
 * A bundle runs with the rights and the environment of this member. So confined members, which have few rights, neither
 * store nor execute any. A member that refuses code from other hosts executes only what its own host has stored.
 */
import { BoundedMap } from '../../../base/bounded-map.ts'
import { CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import type { Signal } from '../../../base/signal.ts'
import { follow, type Following } from '../../../kernel/follow-prefix.ts'
import type { Member } from '../../../kernel/member.ts'
import { sleep } from '../../../kernel/sleep.ts'
import type { Entry } from '../../../platform/engine.ts'
import type { Execute } from '../../model/journal.ts'
import type { Retry } from '../../../core/store/retry.ts'
import type { BundlePacker, BundleThreads, Threads } from '../../model/module-code.ts'
import {
  bundleKeyOf,
  bundleOf,
  bundlePrefix,
  bundlesFeature,
  loadBundle,
  type ModuleVersion,
  removeBundle,
  storeBundle,
  type StoredBundle,
  storedBundleBytesMax,
  useOf,
} from './bundle-rows.ts'
import { noChange, type RunChange } from '../state/run-transactions.ts'
import type { Code } from './code.ts'
import { workerKeyOf, type KnownWorkers } from './live-workers.ts'

/** How long to wait for another member that is storing the same version. */
const storingMsMax = 60_000
const storingPollMs = 100
/** A module that could not be stored is not packed again for this long. */
const obstacleKeptMs = 5_000
const obstaclesKeptMax = 256

/** `changed`: the files no longer match the version. */
type Refusal = { readonly obstacle: string } | 'changed'
type LocalFiles = Pick<Code, 'url' | 'version'>

interface Parts {
  readonly member: Member
  bundles(this: void): BundlePacker
  readonly workers: KnownWorkers
  readonly host: string | undefined
  readonly isConfined: boolean
  readonly closed: Signal
  readonly retry: Retry
  threads(): Promise<Threads>
  /** Whether this member accepts code from other hosts. Undefined if its offer of threads does not say. */
  acceptsCode(): boolean | undefined
  /** The version of the module that this member has now. */
  versionOf(module: string): Promise<string | undefined>
  onChanged(): void
}

export class PinnedBundles {
  readonly #parts: Parts
  /** The stored bundles, by the keys of their rows. */
  readonly #known = new Map<string, StoredBundle>()
  readonly #storing = new Map<string, Promise<StoredBundle | Refusal>>()
  readonly #obstacles = new BoundedMap<string, { obstacle: string; untilMs: number }>(obstaclesKeptMax)
  #following: Following | undefined
  #isInUse = false

  constructor(parts: Parts) {
    this.#parts = parts
    parts.member.onceInUse(bundlesFeature, () => {
      this.#isInUse = true
      parts.onChanged()
    })
  }

  /** By module, the versions that this member would execute from bundles. Undefined if there are none. One call at a time. */
  async versions(): Promise<Record<string, string[]> | undefined> {
    if (!this.#isInUse) return undefined
    this.#following ??= await this.#follow()
    const usable = [...this.#known.values()].filter((bundle) => this.#isUsable(bundle))
    const byModule = [...Map.groupBy(usable, ({ module }) => module)]
    if (byModule.length === 0) return undefined
    return Object.fromEntries(byModule.map(([module, all]) => [module, all.map(({ version }) => version)]))
  }

  /** Stores the bundle of this code unless it exists. Resolves to the change that must be committed with the pin. */
  async keep(module: string, code: LocalFiles): Promise<RunChange | Refusal> {
    const { retry, isConfined } = this.#parts
    if (isConfined) return noChange
    const key = bundleKeyOf({ module, version: code.version })
    const storing =
      this.#storing.get(key) ?? retry(() => this.#store(module, code)).finally(() => this.#storing.delete(key))
    this.#storing.set(key, storing)
    const stored = await storing
    return typeof stored === 'object' && 'revision' in stored ? useOf(stored) : stored
  }

  /**
   * Undefined if there is no such bundle, or this member may not execute it.
   * @throws CardumenError `try-again`, and those of `BundleFiles.open`.
   */
  async executorOf(wanted: ModuleVersion): Promise<Execute | undefined> {
    const { member, retry } = this.#parts
    const bundle = this.#known.get(bundleKeyOf(wanted))
    if (bundle === undefined || !this.#isUsable(bundle)) return undefined
    const { execute } = await this.#threadsOf(bundle, () => retry(() => loadBundle(member.engine, bundle)))
    return execute
  }

  /** Removes the bundles to which no run is pinned. The bundle of a live version is kept for future runs. */
  async collect(): Promise<void> {
    const { member, workers } = this.#parts
    for (const bundle of Array.from(this.#known.values()))
      if (workers.candidatesOf(bundle.module).every(({ version }) => version !== bundle.version))
        await removeBundle(member.engine, bundle)
  }

  async close(): Promise<void> {
    await this.#following?.close()
  }

  #isUsable({ state, host }: StoredBundle): boolean {
    const { bundles, isConfined } = this.#parts
    return state === 'stored' && !isConfined && bundles().accepts(host, this.#parts.acceptsCode())
  }

  async #store(module: string, code: LocalFiles): Promise<StoredBundle | Refusal> {
    const { member, closed, host } = this.#parts
    const { engine, clock, address } = member
    const of = { module, version: code.version }
    const key = bundleKeyOf(of)
    const untilMs = clock.now() + storingMsMax
    for (;;) {
      const entry = await engine.get(key)
      const found = entry && bundleOf(entry)
      if (found?.state === 'stored') return found
      if (found !== undefined) {
        const mayBeStoring = found.state === 'storing' && found.writer !== address && clock.now() < untilMs
        if (mayBeStoring && (await engine.get(workerKeyOf(found.writer))) !== undefined)
          await sleep(clock, storingPollMs, closed)
        else await removeBundle(engine, found)
        continue
      }
      const known = this.#obstacles.get(key)
      if (known !== undefined && clock.now() < known.untilMs) return known
      const packed = await this.#pack(module, code)
      if ((await this.#parts.versionOf(module)) !== code.version) return 'changed'
      if ('obstacle' in packed) this.#obstacles.set(key, { ...packed, untilMs: clock.now() + obstacleKeptMs })
      else await storeBundle(engine, { ...of, digest: packed.digest, writer: address, host }, packed.bytes, entry)
    }
  }

  /** Loads the bundle once as a test, so that a missing file is noticed now and not after the next deployment. */
  async #pack(module: string, { url, version }: LocalFiles): ReturnType<BundlePacker['packPinned']> {
    const packed = await this.#parts.bundles().packPinned(url)
    if ('obstacle' in packed) return packed
    const { digest, bytes } = packed
    if (bytes.length > storedBundleBytesMax)
      return { obstacle: `it has ${bytes.length} bytes after compression; at most ${storedBundleBytesMax} are kept.` }
    try {
      await (await this.#threadsOf({ digest, version }, () => Promise.resolve(bytes))).load(module)
      return packed
    } catch (error) {
      if (!isCardumenError(error)) throw error
      if (error.code === 'module-failed') return { obstacle: `its copy does not load. ${error.message}` }
      throw new CardumenError('try-again', `The bundle of ${module} could not be tried. ${error.message}`)
    }
  }

  async #threadsOf(
    { digest, version }: Pick<StoredBundle, 'digest' | 'version'>,
    fetch: () => Promise<Uint8Array>,
  ): Promise<BundleThreads> {
    const threads = await this.#parts.threads()
    return await threads.ofBundle(version, digest, () => this.#parts.bundles().openPinned(digest, fetch))
  }

  #follow(): Promise<Following> {
    const learn = (entry: Pick<Entry, 'key' | 'value' | 'revision'>): void => {
      const bundle = bundleOf(entry)
      if (bundle !== undefined) this.#known.set(entry.key, bundle)
    }
    return follow(this.#parts.member, bundlePrefix, {
      onListing: (entries) => {
        this.#known.clear()
        entries.forEach(learn)
        this.#parts.onChanged()
      },
      onChange: (change, revision) => {
        this.#known.delete(change.key)
        if (change.kind === 'put') learn({ ...change, revision })
        this.#parts.onChanged()
      },
    })
  }
}
