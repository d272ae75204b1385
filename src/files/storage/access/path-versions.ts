/** What handles and transactions share: finding the version at a path, and trying again after a lost race for a row. */
import { backoffMs } from '../../../base/backoff.ts'
import { CardumenError, isCardumenError, restated } from '../../../base/cardumen-error.ts'
import type { Member } from '../../../kernel/member.ts'
import { sleep } from '../../../kernel/sleep.ts'
import type { RequestOptions } from '../../../core/store/engine-request.ts'
import type { BasicFiles, CreateFileOptions, FileStat, Stat } from '../interface.ts'
import { fileNameOf, fileNamesIn, rowPathOf } from '../file-names.ts'
import { attributesOf } from '../rows.ts'
import { waitMsDefault } from './policy.ts'

const pauseMsMax = 500

/** A file that is known by its content, and can therefore be cached without ever being invalidated. */
export type Version = FileStat & { readonly digest: string }

export async function statIfExists(files: BasicFiles, path: string): Promise<Stat | undefined> {
  try {
    return await files.stat(path)
  } catch (error) {
    if (isCardumenError(error, 'name-unknown')) return undefined
    return failUnchanged(error)
  }
}

/** For a copy of a file that was just found. Masks that cannot be read count as giving nothing. */
export async function masksToKeep(files: BasicFiles, path: string): Promise<readonly number[] | undefined> {
  try {
    return await files.getMasks(path)
  } catch (error) {
    if (isCardumenError(error, 'name-unknown') || isCardumenError(error, 'right-missing')) return []
    throw error
  }
}

/** A read with an unknown outcome has changed nothing, so the write that needed it can be repeated. */
export function failUnchanged(error: unknown): never {
  throw isCardumenError(error) ? restated(error, { executed: 'no' }) : error
}

/** @throws CardumenError `wrong-kind` */
export async function versionAt(files: BasicFiles, path: string): Promise<Version | undefined> {
  const stat = await statIfExists(files, path)
  return stat && asVersion(path, stat)
}

export function asVersion(path: string, stat: Stat): Version {
  if (stat.kind !== 'file') throw new CardumenError('wrong-kind', `${path} is not a file.`)
  if (stat.digest !== undefined) return stat as Version
  throw new CardumenError('wrong-kind', `${path} is a file of another server, which can change it in place.`, {
    hint: 'Read it with files.read, or copy it into the system.',
  })
}

/** What the next version of a file inherits. */
export function keptFrom(version: Version | undefined): CreateFileOptions {
  return { copies: version?.copies, ...attributesOf(version) }
}

/** One spelling for each path. @throws CardumenError `name-invalid`, `too-large`. */
export function normalPathOf(given: string): string {
  return `/${fileNamesIn(rowPathOf(given)).map(fileNameOf).join('/')}`
}

export function folderOf(path: string): string {
  return path.replace(/\/*[^/]+\/*$/, '') || '/'
}

export function missing(path: string): CardumenError {
  return new CardumenError('name-unknown', `${path} does not exist.`)
}

export function isClash(error: unknown): boolean {
  return isCardumenError(error, 'name-clash') || isCardumenError(error, 'name-exists')
}

/**
 * Repeats `run` after each clash, with random pauses that grow.
 * @throws CardumenError `try-again` when the time is up, `cancelled`.
 */
export async function untilNoClash<Result>(
  { clock, random }: Member,
  subject: string,
  { signal, timeoutMs = waitMsDefault }: RequestOptions,
  run: (attempt: number) => Promise<Result>,
): Promise<Result> {
  const untilMs = clock.now() + timeoutMs
  for (let attempt = 0; ; attempt++) {
    try {
      return await run(attempt)
    } catch (cause) {
      if (!isClash(cause)) throw cause
      if (clock.now() >= untilMs)
        throw new CardumenError('try-again', `Other writers kept changing ${subject}; nothing was changed.`, { cause })
    }
    if (attempt > 0) await sleep(clock, random.next() * backoffMs(attempt, 1, pauseMsMax), signal)
  }
}
