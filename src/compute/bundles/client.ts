/** Packs modules with their imports, stores them as large values, and fetches them on the hosts that run them. */
import { BoundedMap } from '../../base/bounded-map.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { excerptOf } from '../../base/excerpt.ts'
import type { Instant } from '../../base/identifiers.ts'
import type { Signal } from '../../base/signal.ts'
import { toUtf8 } from '../../base/text.ts'
import type { Member } from '../../kernel/member.ts'
import type { LazyBundleFiles, OpenBundle, PinnedArchive } from '../../platform/bundle-files.ts'
import type { Project } from '../../platform/project.ts'
import type { Contents } from '../../core/contents/client.ts'
import { retentionOf } from '../../core/contents/interface.ts'
import type { BundlePacker } from '../../work/model/module-code.ts'
import { type BundleReference, cannotSend } from './interface.ts'

/** This row never exists, so the archive is kept only for the ten minutes that any new value gets. */
const transitHolder = 'bundle-in-transit'
const transitMs = 300_000
const transitsKeptMax = 256
const firstSweepMs = 1_000
const sweepMs = 600_000

interface Transit {
  readonly atMs: Instant
  isCurrent: () => boolean
  readonly reference: Promise<BundleReference>
}

export interface BundleEnvironment {
  /** Both are left out in a simulation, where modules are not files. */
  readonly bundleFiles?: LazyBundleFiles
  readonly project?: Project
}

export class Bundles implements BundlePacker {
  readonly #member: Member
  readonly #contents: Contents
  readonly #files: LazyBundleFiles | undefined
  readonly #host: string | undefined
  readonly #transits = new BoundedMap<string, Transit>(transitsKeptMax)
  #isSweeping = false

  constructor(member: Member, contents: Contents, { bundleFiles, project }: BundleEnvironment) {
    this.#member = member
    this.#contents = contents
    this.#files = bundleFiles
    this.#host = project?.host
  }

  /**
   * Stores the module as it is on disk now. In a simulation nothing is stored, and the digest is that of the URL.
   * @param module - `preloads` are the modules that its program loads first.
   * @param holder - the key of a row; the bundle is kept while it exists, or until `release`.
   * @throws CardumenError `module-differs`, which says why it cannot be packed, and those of `Contents.store`.
   */
  async store(
    module: string | { readonly href: string; readonly preloads?: readonly string[] },
    holder: string,
    signal?: Signal,
  ): Promise<BundleReference> {
    const url = typeof module === 'string' ? module : module.href
    if (this.#files === undefined) return { digest: await this.#contents.files.digestOf(toUtf8(url)), sizeBytes: 0 }
    const { archive } = await (await this.#files.load()).pack(url, typeof module === 'string' ? [] : module.preloads)
    if ('obstacle' in archive) throw cannotStore(archive.obstacle)
    return await this.#store(archive, holder, signal)
  }

  /** For a holder that stays, but no longer refers to this bundle. */
  async release(bundle: BundleReference, holder: string): Promise<void> {
    const { engine, clock } = this.#member
    await engine.transact({ conditions: [], then: retentionOf(bundle, holder, clock.wallMs()) })
  }

  /** Like `store`, for a host that fetches it at once. A module is not packed again until it changes. */
  storeBriefly(module: string): Promise<BundleReference> {
    const files = this.#files
    if (files === undefined) return this.store(module, transitHolder)
    const atMs = this.#member.clock.now()
    const known = this.#transits.get(module)
    if (known !== undefined && atMs - known.atMs < transitMs && known.isCurrent()) return known.reference
    const store = async (): Promise<BundleReference> => {
      const packed = await (await files.load()).pack(module)
      transit.isCurrent = packed.isCurrent
      if ('obstacle' in packed.archive) throw cannotSend(packed.archive.obstacle)
      return await this.#store(packed.archive, transitHolder)
    }
    const transit: Transit = { atMs, isCurrent: () => true, reference: store() }
    transit.reference.catch((error: unknown) => {
      if (!isCardumenError(error, 'module-differs')) transit.isCurrent = () => false
    })
    this.#transits.set(module, transit)
    return transit.reference
  }

  /**
   * Makes a bundle ready to run on this host. Undefined in a simulation.
   * @param acceptsCode - the member's own choice; by default the host's.
   * @throws CardumenError `module-differs`, `content-missing`, and those of `BundleFiles.open`.
   */
  async open(bundle: BundleReference, acceptsCode = this.#files?.acceptsCode): Promise<OpenBundle | undefined> {
    if (this.#files === undefined) return undefined
    const isConfined = this.#host !== undefined && bundle.host !== this.#host
    if (isConfined && acceptsCode !== true) throw cannotSend(`${this.#member.id} refuses code from other hosts.`)
    const files = await this.#files.load()
    return await files
      .open(bundle.digest, () => this.#contents.load(bundle), isConfined)
      .finally(() => this.startUpkeep())
  }

  /** Packs a module for its pinned runs. In a simulation the archive is its URL. */
  async packPinned(url: string): Promise<PinnedArchive> {
    if (this.#files !== undefined) return await (await this.#files.load()).packPinned(url)
    return { digest: await this.#contents.files.digestOf(toUtf8(url)), bytes: toUtf8(url) }
  }

  /** Like `open`, for what `packPinned` has returned. The caller has asked `accepts`. */
  async openPinned(digest: string, fetch: () => Promise<Uint8Array>): Promise<OpenBundle | undefined> {
    if (this.#files === undefined) return void (await fetch())
    return await (await this.#files.load()).openPinned(digest, fetch).finally(() => this.startUpkeep())
  }

  /** Whether this member runs code that was stored on that host. */
  accepts(host: string | undefined, acceptsCode = this.#files?.acceptsCode): boolean {
    return this.#host === undefined || host === this.#host || acceptsCode === true
  }

  /** From now on, removes unused bundles at intervals. Does nothing on a host that has never unpacked one. */
  startUpkeep(): void {
    const files = this.#files
    if (this.#isSweeping || files?.isUsed() !== true) return
    this.#isSweeping = true
    const sweep = async (): Promise<void> => await (await files.load()).sweep()
    // After a failure, the next pass does what is left.
    const pass = (): Promise<void> => sweep().catch(() => undefined)
    void this.#member.periodic.repeat({ firstAfterMs: firstSweepMs, everyMs: sweepMs, pass })
  }

  async #store(archive: Uint8Array, holder: string, signal?: Signal): Promise<BundleReference> {
    const stored = await this.#contents.storeFile(archive, holder, signal)
    return this.#host === undefined ? stored : { ...stored, host: this.#host }
  }
}

/** An obstacle names a file or two. */
const obstacleCharactersMax = 1_000

function cannotStore(obstacle: string): CardumenError {
  return new CardumenError(
    'module-differs',
    `The module cannot be stored with its imports: ${excerptOf(obstacle, obstacleCharactersMax)}`,
    {
      executed: 'no',
      hint: "A service runs from a stored copy, even on one machine, so its files must exist, and each import needs a literal, relative name. To choose among files, list them: { a: () => import('./a.ts') }.",
    },
  )
}
