/** What `put`, `get` and `cp` each read and write. They resolve to the exit code. */
import { sep } from 'node:path'
import { usageError } from '../../admin/errors.ts'
import { isProtected } from '../../admin/protected-files.ts'
import type { ChangeGuard } from '../../http/dav/change-guard.ts'
import type { Files, FileStat } from '../../services/files/interface.ts'
import type { System } from '../../services/system.ts'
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

export async function put(
  system: System,
  sources: readonly string[],
  to: string,
  options: TransferOptions,
): Promise<number> {
  const { files } = system
  const target = await meantPath(system, to)
  const isInto = to.endsWith('/') || sources.length > 1
  const isTargetFolder = (await storedAt(files.withoutHashing(), target))?.kind === 'folder'
  if (sources.includes('-') && (isInto || isTargetFolder))
    throw usageError('The input has no name, so the target must be the path of a file.', 'cardumen put - /folder/name')
  const canContinue = (await system.internals.contents.currentStore()) === 'disks'
  const guard = await guardOf(system, options)
  return await execute<LocalFile>({
    verb: 'put',
    target,
    isInto,
    isTargetFolder,
    sources: () => localSources(sources, options),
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
  return await execute<FileStat>({
    verb: 'get',
    target,
    isInto: /(?:^|\/)\.{0,2}$/.test(target.replaceAll(sep, '/')) || isPattern || sources.length > 1,
    isTargetFolder: (await presentAt(target, true))?.isDirectory() === true,
    sources: () => storedSources(recursive ? outermost(paths) : paths, { files, recursive }),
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
  const target = await meantPath(system, to)
  const failures = new Failures()
  const { paths, isPattern } = await allMatchesOf(system, sources, failures)
  const written = new Set<string>()
  const guard = await guardOf(system, options)
  return await execute<FileStat>({
    verb: 'cp',
    target,
    isInto: to.endsWith('/') || isPattern || sources.length > 1,
    isTargetFolder: (await storedAt(files.withoutHashing(), target))?.kind === 'folder',
    sources: () => storedSources(recursive ? outermost(paths) : paths, { files, recursive, written }),
    async makeFolder(path, _, source) {
      await checkFolder(guard, path, source?.mode)
      const masksMax = source === undefined ? undefined : await files.getMasks(source.path)
      await files.mkdir(path, { parents: true, masksMax, mode: source?.mode })
      // The folder may have existed, and is about to get the contents of one that may be private.
      if (masksMax !== undefined && path !== '/') await files.narrow(path, masksMax)
      written.add(identityOf((await files.stat(path)).capability))
    },
    transfer: (job) => copy(files, guard, job, options.copies),
    isJson: options.json === true,
    failures,
  })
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
  copies: number | undefined,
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
  const options = { parents: job.isTargetNamed, masksMax: await files.getMasks(job.source) }
  const stored = isUnchanged ? present : await files.copy(file.capability, target, options)
  if (copies !== undefined && copies !== stored.copies) await files.setCopies(target, copies)
  return { ...stored, isUnchanged }
}
