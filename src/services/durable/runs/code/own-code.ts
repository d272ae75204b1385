/**
 * Which version of each module and work this member has, and whether it takes their runs.
 *
 * A program has the files that it has imported. It stands by while members that offer threads have them too, and steps in
 * if none has. A member that offers threads runs the code of other programs: the newest that it can load, among those of live
 * programs and that of the last start. Failing that, or if it is itself a deployment, it has the files of its own project.
 */
import { backoffMs } from '../../../../base/backoff.ts'
import { incarnationOf } from '../../../../base/identifiers.ts'
import type { Member } from '../../../../kernel/member.ts'
import type { Code, LocalWork } from './code.ts'
import { versionOf } from './release-order.ts'
import type { LiveCode } from './routing.ts'
import type { Runners } from './runners.ts'
import type { Files, LastStart, Versions } from './versions.ts'

/** Members that offer threads get this long to take up a program's version. */
const stepInMs = 5_000
/** After a module has failed to load, other members are preferred for this long, and twice as long each time. */
const failingMsMin = 10_000
const failingMsMax = 300_000

export interface ChosenCode {
  readonly live: LiveCode
  readonly files: Files
  /** The revision of the module's row, if that had a say in the choice. */
  readonly startRevision?: number | undefined
}

interface Parts {
  readonly member: Member
  readonly versions: Versions
  readonly runners: Runners
  /** The answer of `moduleOf` may be different after this long. */
  reviewAfter(delayMs: number): void
}

export class OwnCode {
  readonly #parts: Parts
  /** By module, since when no member that offers threads has had this member's version. */
  readonly #uncoveredSince = new Map<string, number>()
  readonly #failures = new Map<string, { readonly version: string; readonly count: number; readonly untilMs: number }>()
  /** By module, the version that this member has last announced by itself. */
  readonly #announced = new Map<string, string>()
  /** The imported modules of which another live program has a newer version. */
  readonly #superseded = new Set<string>()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  async workOf({ url, version }: LocalWork): Promise<LiveCode> {
    const { order, release } = this.#parts.versions
    return { version, release, rank: await order.add(url, version, release) }
  }

  /**
   * Undefined if this member has no copy of the module.
   * @param role - `alone`: no member offers threads.
   */
  async moduleOf(
    module: string,
    importedUrl: string | undefined,
    role: 'offers' | 'stands by' | 'alone',
  ): Promise<ChosenCode | undefined> {
    const { member, versions } = this.#parts
    const imported = importedUrl === undefined ? undefined : await this.#announce(module, versions.filesAt(importedUrl))
    const chosen = imported ?? (role === 'offers' ? await this.#chooseFor(module) : undefined)
    if (chosen === undefined) return undefined
    if (chosen === imported) await this.#announceAfterRollback(module, chosen)
    const failure = this.#failures.get(module)
    const failingMs = failure?.version === chosen.live.version ? failure.untilMs - member.clock.now() : 0
    if (failingMs > 0) this.#parts.reviewAfter(failingMs)
    const live = {
      ...chosen.live,
      ...(chosen === imported && { imported: { ...chosen.files, host: versions.host } }),
      ...(failingMs > 0 && { isFailing: true }),
      ...(role === 'stands by' && this.#mayStandBy(module, chosen.live) && { isStandby: true }),
    }
    return { ...chosen, live }
  }

  onLoadFailed(module: string, { version }: Code): void {
    const nowMs = this.#parts.member.clock.now()
    const before = this.#failures.get(module)
    const count = before?.version === version && nowMs < before.untilMs + failingMsMax ? before.count : 0
    if (count === 0 || nowMs >= (before?.untilMs ?? 0))
      this.#failures.set(module, {
        version,
        count: count + 1,
        untilMs: nowMs + backoffMs(count, failingMsMin, failingMsMax),
      })
  }

  async #announce(module: string, files: Files | undefined): Promise<ChosenCode | undefined> {
    if (files === undefined) return undefined
    const { versions } = this.#parts
    const version = versionOf(files.digest, versions.release)
    if (this.#announced.get(module) !== version) await versions.announce(module, files.url)
    this.#announced.set(module, version)
    return await this.#ranked(module, files, versions.release)
  }

  /** Announces this version again. Otherwise members that offer threads would keep the files that were rolled back. */
  async #announceAfterRollback(module: string, { files, live }: ChosenCode): Promise<void> {
    const { member, versions, runners } = this.#parts
    const programs = runners
      .candidatesOf(module)
      .filter((each) => each.imported && each.runner.address !== member.address)
    if (programs.some(({ rank }) => rank > live.rank)) this.#superseded.add(module)
    else if (this.#superseded.has(module)) {
      await versions.announce(module, files.url)
      this.#superseded.delete(module)
    }
  }

  async #chooseFor(module: string): Promise<ChosenCode | undefined> {
    const { member, versions, runners } = this.#parts
    const start = await versions.lastStart(module)
    const own = versions.ownFiles(module, start)
    const programs = runners
      .candidatesOf(module)
      .filter((each) => each.imported && each.runner.address !== member.address)
    const startRevision = start?.revision ?? 0
    const isYoungerThanStart = programs.length === 0 && incarnationOf(member.address) > startRevision
    const isDeployment = own !== undefined && isYoungerThanStart && (await this.#ranked(module, own)).live.rank === 0
    if (own !== undefined && (versions.release !== undefined || isDeployment)) return await this.#announce(module, own)
    const options: ChosenCode[] = []
    for (const source of [
      ...programs.map((each) => each.imported && { ...each.imported, release: each.release }),
      start,
    ]) {
      const option = source && (await this.#copyOf(module, source))
      if (option !== undefined) options.push(option)
    }
    const [newest] = options.toSorted((left, right) => right.live.rank - left.live.rank)
    const chosen = newest ?? (own && (await this.#ranked(module, own)))
    return chosen && { ...chosen, startRevision }
  }

  /** Under other loaders the very same files may have another digest. They then take the rank of the source. */
  async #copyOf(module: string, source: Omit<LastStart, 'format' | 'revision'>): Promise<ChosenCode | undefined> {
    const { versions } = this.#parts
    const { url, host, digest, release } = source
    const files = versions.copyOf(module, source) ?? (host === versions.host ? versions.filesAt(url) : undefined)
    if (files === undefined) return undefined
    const { live } = await this.#ranked(module, files, release)
    return {
      files,
      live: { ...live, rank: live.rank || (await versions.order.rankOf(module, versionOf(digest, release))) },
    }
  }

  async #ranked(module: string, files: Files, release?: string): Promise<ChosenCode> {
    const version = versionOf(files.digest, release)
    return { files, live: { version, release, rank: await this.#parts.versions.order.rankOf(module, version) } }
  }

  #mayStandBy(module: string, { rank }: LiveCode): boolean {
    const { member, runners } = this.#parts
    const covering = runners.candidatesOf(module).filter((each) => each.runner.offersThreads && each.rank >= rank)
    if (covering.length > 0) {
      this.#uncoveredSince.delete(module)
      return covering.some(({ isFailing }) => isFailing !== true)
    }
    const sinceMs = this.#uncoveredSince.get(module) ?? member.clock.now()
    const leftMs = sinceMs + stepInMs - member.clock.now()
    this.#uncoveredSince.set(module, sinceMs)
    if (leftMs > 0) this.#parts.reviewAfter(leftMs)
    return leftMs > 0
  }
}
