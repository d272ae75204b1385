/** What `put`, `get` and `cp` each read and write. They resolve to the exit code. */
import { realpath } from 'node:fs/promises'
import { sep } from 'node:path'
import { usageError } from '../../admin/errors.ts'
import { folderOf, lastName, pathWithin } from '../../admin/path-text.ts'
import { isProtected } from '../../admin/protected-files.ts'
import { followLinks, isLink } from '../../admin/symbolic-links.ts'
import { recoverWith } from '../../base/cardumen-error.ts'
import type { ChangeGuard } from '../../http/dav/change-guard.ts'
import type { Files, FileStat } from '../../files/storage/interface.ts'
import type { System } from '../../system/system.ts'
import { guardOf } from '../shell/forcing.ts'
import { Failures } from '../shell/print-failure.ts'
import { download, makeLocalFolder, presentAt } from './file-download.ts'
import { LocalNames } from './local-names.ts'
import { type LocalFile, localSources } from './local-sources.ts'
import { storedSources } from './stored-sources.ts'
import { execute, type FileJob, type Outcome } from './file-transfer.ts'
import { allMatchesOf, identityOf, meantPath, outermost } from '../shell/typed-paths.ts'
import { storedAt, upload, type UploadOptions } from './file-upload.ts'

export interface TransferOptions extends UploadOptions {
  readonly recursive?: boolean
  readonly force?: boolean
  readonly json?: boolean
}

type Masks = readonly number[] | undefined

export async function put(
  system: System,
  sources: readonly string[],
  to: string,
  options: TransferOptions,
): Promise<number> {
  const { files } = system
  const target = await targetOf(system, to)
  const isInto = to.endsWith('/') || sources.length > 1
  const isTargetFolder = (await storedAt(files.withoutHashing(), target))?.kind === 'folder'
  if (sources.includes('-') && (isInto || isTargetFolder))
    throw usageError('The input has no name, so the target must be the path of a file.', 'cardumen put - /folder/name')
  const canContinue = (await system.internals.contents.currentStore()) === 'disks'
  const stateFolder = await realpath(system.stateFolder).catch(() => system.stateFolder)
  const guard = await guardOf(system, options)
  return await execute<LocalFile>({
    verb: 'put',
    target,
    isInto,
    isTargetFolder,
    sources: () => localSources(sources, { ...options, stateFolder }),
    async makeFolder(path, _, source) {
      await checkFolder(guard, path, source?.mode)
      await files.mkdir(path, { parents: true, mode: source?.mode })
    },
    transfer: (job) => upload(files, job, { ...options, canContinue, checkWrite: guard.checkWrite.bind(guard) }),
    isJson: options.json === true,
  })
}

export async function get(
  system: System,
  sources: readonly string[],
  target: string,
  options: TransferOptions,
): Promise<number> {
  const { files } = system
  const recursive = options.recursive === true
  const failures = new Failures()
  const { paths, isPattern } = await allMatchesOf(system, sources, failures)
  const names = new LocalNames()
  const followsLinks = !(recursive && isPattern)
  return await execute<FileStat>({
    verb: 'get',
    target,
    isInto: /(?:^|\/)\.{0,2}$/.test(target.replaceAll(sep, '/')) || isPattern || sources.length > 1,
    isTargetFolder: (await presentAt(target, true))?.isDirectory() === true,
    sources: () => storedSources(recursive ? outermost(paths) : paths, { files, recursive, followsLinks }),
    admit: (folder, name, written) => names.admit(folder, name, written),
    makeFolder: (path, isNamed, source) => makeLocalFolder(path, isNamed, source?.mode),
    transfer: (job) => download(files, job, options.force),
    isJson: options.json === true,
    failures,
  })
}

export async function cp(
  system: System,
  sources: readonly string[],
  to: string,
  options: TransferOptions,
): Promise<number> {
  const { files } = system
  const recursive = options.recursive === true
  const target = await targetOf(system, to)
  const failures = new Failures()
  const { paths, isPattern } = await allMatchesOf(system, sources, failures)
  const written = new Set<string>()
  const guard = await guardOf(system, options)
  const followsLinks = !(recursive && isPattern)
  /** A copy gives no more rights than the name that has the contents. */
  const masksOf = async (path: string, isCopiedLink = false): Promise<Masks> =>
    await files.getMasks(await realPathOf(files, path, isCopiedLink))
  return await execute<FileStat>({
    verb: 'cp',
    target,
    isInto: to.endsWith('/') || isPattern || sources.length > 1,
    isTargetFolder: (await storedAt(files.withoutHashing(), target))?.kind === 'folder',
    sources: () => storedSources(recursive ? outermost(paths) : paths, { files, recursive, followsLinks, written }),
    async makeFolder(path, _, source) {
      await checkFolder(guard, path, source?.mode)
      const masksMax = source === undefined ? undefined : await masksOf(source.path)
      await files.mkdir(path, { parents: true, masksMax, mode: source?.mode })
      // The folder may have existed, and is about to get the contents of one that may be private.
      if (masksMax !== undefined && path !== '/') await files.narrow(path, masksMax)
      written.add(identityOf((await files.stat(path)).capability))
    },
    transfer: async (job) =>
      await copy(files, guard, job, { copies: options.copies, masksMax: await masksOf(job.source, isLink(job.file)) }),
    isJson: options.json === true,
    failures,
  })
}

/** A link to a folder stands for that folder. Any other link is replaced, like a file. */
async function targetOf(system: System, given: string): Promise<string> {
  const files = system.files.withoutHashing()
  const path = await meantPath(system, given)
  if (path === '/') return path
  const folderAt = async (each: string): Promise<string | undefined> => {
    const found = await followLinks(files, each).catch(
      recoverWith(undefined, 'name-unknown', 'object-unknown', 'wrong-kind', 'not-a-directory'),
    )
    return found?.stat.kind === 'folder' ? found.path : undefined
  }
  return (await folderAt(path)) ?? pathWithin((await folderAt(folderOf(path))) ?? folderOf(path), lastName(path))
}

/** @param keepsLast - true if the last name means itself, even if it is a link. */
async function realPathOf(files: Files, path: string, keepsLast: boolean): Promise<string> {
  const { path: real } = await followLinks(files.withoutHashing(), keepsLast ? folderOf(path) : path)
  return keepsLast ? pathWithin(real, lastName(path)) : real
}

/** @param mode - that of the source folder. */
async function checkFolder(guard: ChangeGuard, path: string, mode: number | undefined): Promise<void> {
  if ((await guard.statOf(path)) === undefined) await guard.checkWrite(path, undefined)
  if (isProtected({ mode })) guard.allowFolder(path)
}

async function copy(
  files: Files,
  guard: ChangeGuard,
  job: FileJob<FileStat>,
  { copies, masksMax }: { readonly copies: number | undefined; readonly masksMax: Masks },
): Promise<Outcome> {
  const { file, target } = job
  const present = await storedAt(files, target)
  const isUnchanged =
    present?.kind === 'file' &&
    file.digest !== undefined &&
    present.digest === file.digest &&
    present.isExecutable === file.isExecutable &&
    present.mode === file.mode &&
    present.isSymbolicLink === file.isSymbolicLink &&
    present.modifiedMs === file.modifiedMs
  if (!isUnchanged) await guard.checkWrite(target, present)
  const options = { parents: job.isTargetNamed, masksMax }
  const stored = isUnchanged ? present : await files.copy(file.capability, target, options)
  if (copies !== undefined && copies !== stored.copies) await files.setCopies(target, copies)
  return { ...stored, isUnchanged }
}
