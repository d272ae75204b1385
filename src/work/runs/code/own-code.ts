/**
 * Chooses the version of each module and work with which this member executes runs, and whether it claims their runs at
 * all. `code-offer.ts` publishes the result to the other members.
 *
 * The choice for a module depends on the kind of member:
 *
 * - An ordinary program uses the files that it has imported. It *stands by*, and claims no runs, while a member that
 *   offers threads has those files too.
 * - A member that offers threads, such as a daemon, runs the code of other programs. It picks the newest version that
 *   it can load, from a live program or from the module's last start. If there is none, or if the member is itself a
 *   new deployment, it uses the files of its own project.
 *
 * A member also takes runs under the former names of its code (`module-moves.ts`).
 *
 * A version's *rank* is its position in the order of releases, and 0 if it has none yet. To *announce* a version is to
 * record that a program uses its files. A *move* records that a module was renamed. A *review* makes `code-offer.ts`
 * ask this class again.
 */
import { backoffMs } from '../../../base/backoff.ts'
import { incarnationOf } from '../../../base/identifiers.ts'
import { follow, type Following } from '../../../kernel/follow-prefix.ts'
import type { Member } from '../../../kernel/member.ts'
import { workNameOf } from '../../../platform/work-modules.ts'
import type { Code, LocalWork } from './code.ts'
import { sharedDefaultsOf } from './configurations.ts'
import { laterNamesOf, movedPrefix, type Moves, movesFeature, readMoves, recordMove } from './module-moves.ts'
import { outrankedBy, versionOf } from './release-order.ts'
import type { LiveCode } from '../decide/routing.ts'
import type { LiveCandidate, KnownWorkers } from './live-workers.ts'
import type { Files, LastStart, Versions } from './module-versions.ts'

/** A program waits this long for a member that offers threads to load its version. Then it takes the runs itself. */
const stepInMs = 5_000
/** After a module has failed to load, other members are preferred for this long, and twice as long each time. */
const failingMsMin = 10_000
const failingMsMax = 300_000
/** Ranks every version under a module's later name above all versions under an earlier name. */
const rankPerMove = 2 ** 24

export interface ChosenCode {
  readonly live: LiveCode
  readonly files: Files
  /** The revision of the module's row, if the choice depended on that row. */
  readonly startRevision?: number | undefined
}

interface Parts {
  readonly member: Member
  readonly versions: Versions
  readonly workers: KnownWorkers
  /** Called when modules may have moved. */
  review(this: void): void
  /** The answer of `moduleOf` may be different after this long. */
  reviewAfter(delayMs: number): void
}

export class OwnCode {
  readonly #parts: Parts
  /** By module, the time since which no member that offers threads has had this member's version. */
  readonly #uncoveredSince = new Map<string, number>()
  readonly #failures = new Map<string, { readonly version: string; readonly count: number; readonly untilMs: number }>()
  /** By module, the version that this member has last announced by itself. */
  readonly #announced = new Map<string, string>()
  /** By module, the version whose rank this member has compared with those of the live versions. */
  readonly #compared = new Map<string, string>()
  /** The imported modules of which another live program has a newer version. */
  readonly #superseded = new Set<string>()
  /** By module, how many modules this member had imported when it last looked for a successor. */
  readonly #examined = new Map<string, number>()
  /** By former name, the module or work that this member has. */
  #current: ReadonlyMap<string, string> = new Map()
  #hasWarnedOfRank = false
  #hasMoves = false
  #movedRows: Following | undefined

  constructor(parts: Parts) {
    this.#parts = parts
    parts.member.onceInUse(movesFeature, () => {
      this.#hasMoves = true
      parts.review()
    })
  }

  /** What to publish about a served work. It also gives the version a rank if it has none. */
  async workOf({ url, version, declaration }: LocalWork): Promise<LiveCode> {
    const { order, release } = this.#parts.versions
    const rank = await order.add(url, version, release)
    await this.#warnIfOutranked(url, { version, release })
    return { version, release, rank, declaration: declaration.id, defaults: sharedDefaultsOf(declaration) }
  }

  async #warnIfOutranked(module: string, { version, release }: Pick<LiveCode, 'version' | 'release'>): Promise<void> {
    if (release === undefined || this.#hasWarnedOfRank || this.#compared.get(module) === version) return
    const { member, versions, workers } = this.#parts
    await workers.start()
    const live = workers.candidatesOf(module).filter((each) => each.version !== version)
    const above = live.length === 0 ? undefined : outrankedBy(await versions.order.of(module), version, live)
    this.#compared.set(module, version)
    if (above === undefined) return
    this.#hasWarnedOfRank = true
    member.notices.tell(
      `The release ${release} of ${workNameOf(module) ?? module} ranks below the live release ${above.release ?? above.version}, although it appeared later. It gets no new runs while that is alive, and then counts as a rollback. Releases of only digits are compared as numbers: if this one is newer, give it a higher number, or a name with a letter, such as "git-${release}".`,
    )
  }

  /**
   * Chooses this member's version of a module: the one that it has imported or, if it offers threads, the best that it
   * can find. The result also says whether that version has recently failed to load, and whether the member stands by.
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

  onLoadFailed(name: string, { version }: Code): void {
    const module = this.currentOf(name)
    const nowMs = this.#parts.member.clock.now()
    const before = this.#failures.get(module)
    const count = before?.version === version && nowMs < before.untilMs + failingMsMax ? before.count : 0
    const untilMs = nowMs + backoffMs(count, failingMsMin, failingMsMax)
    if (count === 0 || nowMs >= (before?.untilMs ?? 0))
      this.#failures.set(module, { version, count: count + 1, untilMs })
  }

  /** The name under which this member has the code of a module that may have moved. */
  currentOf(module: string): string {
    return this.#current.get(module) ?? module
  }

  async moves(): Promise<Moves> {
    if (!this.#hasMoves) return new Map()
    const { member, review } = this.#parts
    this.#movedRows ??= await follow(member, movedPrefix, { onListing: review, onChange: review })
    return await readMoves(member.engine)
  }

  /** Records a move for each module that older rows know by another identifier. */
  async takeOver(modules: readonly string[], importedUrls: readonly string[]): Promise<void> {
    const { engine } = this.#parts.member
    for (const module of modules) {
      if (this.#examined.get(module) === importedUrls.length) continue
      const successor = await this.#parts.versions.identities?.successorOf(module, importedUrls)
      const moves = successor === undefined ? undefined : await readMoves(engine)
      if (successor !== undefined && moves?.has(module) === false && !laterNamesOf(moves, successor).includes(module))
        await recordMove(engine, module, successor)
      this.#examined.set(module, importedUrls.length)
    }
  }

  /** Adds the former names to the code that this member has. */
  addFormerNames(code: Map<string, LiveCode>, moves: Moves): void {
    const own = new Map(code)
    const current = new Map<string, string>()
    for (const former of moves.keys())
      for (const [index, name] of laterNamesOf(moves, former).entries()) {
        const live = own.get(name)
        if (live === undefined) continue
        code.set(former, { ...live, imported: undefined, movedTo: name, rank: live.rank + (index + 1) * rankPerMove })
        current.set(former, name)
      }
    this.#current = current
  }

  async close(): Promise<void> {
    await this.#movedRows?.close()
  }

  async #announce(module: string, files: Files | undefined): Promise<ChosenCode | undefined> {
    if (files === undefined) return undefined
    const { versions } = this.#parts
    const version = versionOf(files.digest, versions.release)
    if (this.#announced.get(module) !== version) await versions.announce(module, files.url)
    this.#announced.set(module, version)
    await this.#warnIfOutranked(module, { version, release: versions.release })
    return await this.#ranked(module, files, versions.release)
  }

  /** Announces this version again. Otherwise members that offer threads would keep the files that were rolled back. */
  async #announceAfterRollback(module: string, { files, live }: ChosenCode): Promise<void> {
    if (this.#otherPrograms(module).some(({ rank }) => rank > live.rank)) this.#superseded.add(module)
    else if (this.#superseded.has(module)) {
      await this.#parts.versions.announce(module, files.url)
      this.#superseded.delete(module)
    }
  }

  #otherPrograms(module: string): LiveCandidate[] {
    const { member, workers } = this.#parts
    return workers.candidatesOf(module).filter((each) => each.imported && each.worker.address !== member.address)
  }

  /**
   * Chooses the files of a module for a member that offers threads and has not imported it. Its own project's files win
   * if it has a stated release, or if it looks like a new deployment: it joined after the last start, no program has
   * the module, and its version is unknown. Otherwise it takes the highest rank among the versions of live programs and
   * of the last start, and falls back on its own files.
   */
  async #chooseFor(module: string): Promise<ChosenCode | undefined> {
    const { member, versions } = this.#parts
    const start = await versions.lastStart(module)
    const own = versions.ownFiles(module, start)
    const programs = this.#otherPrograms(module)
    const startRevision = start?.revision ?? 0
    const isYoungerThanStart = programs.length === 0 && incarnationOf(member.address) > startRevision
    const isDeployment = own !== undefined && isYoungerThanStart && (await this.#ranked(module, own)).live.rank === 0
    if (own !== undefined && (versions.release !== undefined || isDeployment)) return await this.#announce(module, own)
    const options: ChosenCode[] = []
    const sources = programs.map(({ imported, release }) => imported && { ...imported, release })
    for (const source of [...sources, start]) {
      const option = source && (await this.#copyOf(module, source))
      if (option !== undefined) options.push(option)
    }
    const [newest] = options.toSorted((left, right) => right.live.rank - left.live.rank)
    const chosen = newest ?? (own && (await this.#ranked(module, own)))
    return chosen && { ...chosen, startRevision }
  }

  /** With a different loader, the same files may have a different digest. The copy then takes the rank of its source. */
  async #copyOf(module: string, source: Omit<LastStart, 'format' | 'revision'>): Promise<ChosenCode | undefined> {
    const { versions } = this.#parts
    const { url, host, digest, release } = source
    const files = versions.copyOf(module, source) ?? (host === versions.host ? versions.filesAt(url) : undefined)
    if (files === undefined) return undefined
    const { live } = await this.#ranked(module, files, release)
    const rank = live.rank || (await versions.order.rankOf(module, versionOf(digest, release)))
    return { files, live: { ...live, rank } }
  }

  async #ranked(module: string, files: Files, release?: string): Promise<ChosenCode> {
    const version = versionOf(files.digest, release)
    return { files, live: { version, release, rank: await this.#parts.versions.order.rankOf(module, version) } }
  }

  /**
   * Whether this program may leave the module's runs to a member that offers threads. It may if such a member has code
   * at least as new that loads. If none has such code, it waits `stepInMs` for one to get it.
   */
  #mayStandBy(module: string, { rank }: LiveCode): boolean {
    const { member, workers } = this.#parts
    const covering = workers.candidatesOf(module).filter((each) => each.worker.offersThreads && each.rank >= rank)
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
