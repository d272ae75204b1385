/**
 * Decides which of two versions of a module or work is newer, since new runs go to the newest live code. A version is
 * named by a digest of the code, and by the *release* if the program states one. A digest has no order, so each version
 * gets a number, its *rank*, in the row `durable/releases/MODULE`.
 *
 * A version gets its rank when it first appears, and keeps it. So an old instance that restarts during a deployment
 * stays old. A new version ranks highest, unless its release is a number that is lower than that of an earlier version.
 * If a module's releases are commit hashes, one that happens to have only digits is not treated as a number.
 */
import { BoundedMap } from '../../../base/bounded-map.ts'
import { attempt } from '../../../base/thrown.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Entry } from '../../../platform/engine.ts'
import { workNameOf } from '../../../platform/work-modules.ts'
import { decodeRow, encodeRow } from '../../../core/store/row-formats.ts'
import { asRead } from '../../../kernel/engine-rows.ts'
import { type Pin } from '../state/rows.ts'

export const releasesPrefix = 'durable/releases/'
const releasesKeptMax = 256
const ranksKeptMax = 4_096
const hashPattern = /^[\da-f]{6,}$/i

/** Stored: fields may be added, never renamed. */
export interface KnownVersion {
  readonly version: string
  readonly release: string | undefined
  readonly rank: number
  readonly appearedAtMs: number
  /** Set on the first version of a work. Unset in older rows, where a version may have no stored declaration. */
  readonly isFirstDeclared?: true
}

export class ReleaseOrder {
  readonly #member: Pick<Member, 'engine' | 'clock'>
  readonly #ranks = new BoundedMap<string, number>(ranksKeptMax)

  constructor(member: Pick<Member, 'engine' | 'clock'>) {
    this.#member = member
  }

  /** Resolves to 0 for a version that has not been added, or has been forgotten. */
  async rankOf(module: string, version: string): Promise<number> {
    const known = this.#ranks.get(`${version} ${module}`)
    if (known !== undefined) return known
    const rank = (await this.of(module)).find((each) => each.version === version)?.rank
    if (rank !== undefined) this.#ranks.set(`${version} ${module}`, rank)
    return rank ?? 0
  }

  async isOlder(module: string, version: string, other: string): Promise<boolean> {
    const rank = await this.rankOf(module, version)
    return rank > 0 && rank < (await this.rankOf(module, other))
  }

  /** The known versions of the module, oldest first. */
  async of(module: string): Promise<readonly KnownVersion[]> {
    return versionsIn(await this.#member.engine.get(releasesPrefix + module))
  }

  /** Resolves to the rank of the version. Safe to repeat. */
  async add(module: string, version: string, release: string | undefined): Promise<number> {
    const { engine, clock } = this.#member
    const key = releasesPrefix + module
    for (;;) {
      const rank = await this.rankOf(module, version)
      if (rank > 0) return rank
      const entry = await engine.get(key)
      const known = versionsIn(entry)
      if (known.some((each) => each.version === version)) continue
      const isFirstDeclared = known.length === 0 && workNameOf(module) !== undefined
      const added: KnownVersion = {
        version,
        release,
        rank: rankAmong(known, release),
        appearedAtMs: clock.wallMs(),
        ...(isFirstDeclared && { isFirstDeclared }),
      }
      const versions = [...known.slice(1 - releasesKeptMax), added].toSorted((left, right) => left.rank - right.rank)
      await engine.transact({
        conditions: [asRead(key, entry)],
        then: [{ kind: 'put', key, value: encodeRow({ versions }) }],
      })
    }
  }
}

/** A row that cannot be read counts as empty, and is written again. */
export function versionsIn(entry: Entry | undefined): readonly KnownVersion[] {
  const versions = entry && attempt(() => (decodeRow(entry) as { readonly versions?: KnownVersion[] }).versions)
  return Array.isArray(versions) ? versions.filter((each: KnownVersion | undefined) => Number(each?.rank) > 0) : []
}

/** @param known - oldest first. */
export function rankAmong(
  known: readonly Pick<KnownVersion, 'release' | 'rank'>[],
  release: string | undefined,
): number {
  const hashes = known.flatMap(({ release: name = '' }) => (hashPattern.test(name) && /\D/.test(name) ? name : []))
  const own = numbersOf(release, hashes)
  const next = known.findIndex((each) => isLower(own, numbersOf(each.release, hashes)))
  if (next === -1) return Math.floor(known.at(-1)?.rank ?? 0) + 1
  return ((known[next - 1]?.rank ?? 0) + (known[next]?.rank ?? 0)) / 2
}

function isLower(own: readonly number[] | undefined, others: readonly number[] | undefined): boolean {
  if (own === undefined || others === undefined) return false
  const at = others.findIndex((number, index) => number !== (own[index] ?? 0))
  return at !== -1 && (own[at] ?? 0) < (others[at] as number)
}

/**
 * The numbers in a release such as 412, v1.10.2 or 2026-12-26.3.
 * @param hashes - the module's releases that are hashes with a letter. Git lengthens its short hashes as a repository grows.
 */
function numbersOf(release = '', hashes: readonly string[]): number[] | undefined {
  if (hashPattern.test(release) && hashes.some(({ length }) => Math.abs(length - release.length) <= 1)) return undefined
  return /^v?\d+(?:[._-]\d+)*$/.test(release) ? release.match(/\d+/g)?.map(Number) : undefined
}

/** A live version that outranks this one, although it appeared first. The deployment of this one then counts as a rollback. */
export function outrankedBy(
  known: readonly KnownVersion[],
  version: string,
  live: readonly Pick<KnownVersion, 'version'>[],
): KnownVersion | undefined {
  const own = known.find((each) => each.version === version)
  const above = known.filter((each) => own && each.rank > own.rank && each.appearedAtMs < own.appearedAtMs)
  return above.findLast((each) => live.some((code) => code.version === each.version))
}

/** The name under which runs and members know one version of a module. */
export function versionOf(digest: string, release: string | undefined): string {
  return release === undefined ? digest : digest === '' ? release : `${release}+${digest}`
}

/** The name of a version in a message. */
export function versionText({ version, release }: Pin): string {
  return release === undefined ? `version ${version}` : `release ${release}`
}
