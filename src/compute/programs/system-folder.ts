/** Working folders among the system's files: how a caller names one, and what a host does with it. */
import { CardumenError, invalidOption } from '../../base/cardumen-error.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import {
  type ChildProcess,
  type Processes,
  type ProcessEvents,
  type ProcessSpec,
  type SystemFolder,
  systemPathOf,
} from '../../platform/processes.ts'
import { pathCharactersMax } from '../interface.ts'
import type { ProgramOptions } from './remote-program.ts'

/** A start may have to copy the folder first. */
export const folderStartTimeoutMs = 600_000

/** Shows the system's files to the programs of one run server. */
export interface WorkingFolders {
  /** @throws CardumenError `process-failed`, and the errors of `files`. */
  start(processes: Processes, spec: ProcessSpec, events: ProcessEvents): Promise<ChildProcess>
  /** While the member closes, this waits for its mounts to leave, since each is a member too. */
  close(): Promise<void>
}

/** The build that a recipe of `cardumen-sh` belongs to. */
export interface Build {
  /** Why the member is not asked. */
  obstacleOf(memberId: string): string | undefined
  /** @param obstacle - undefined if the member has not answered yet. */
  onPassedOver(memberId: string, host: string, obstacle: string | undefined): void
}

/**
 * Finds where the caller sees a path of the system, or which one a local path or `file:` URL shows. Resolves to
 * undefined if a local one lies in no mount.
 */
export type FindInMount = (
  place: { readonly local: string } | { readonly path: string },
  callerRoot: Capability | undefined,
) => Promise<WantedFolder | undefined>

/** What the caller knows of the folder before it has chosen a member. */
export type WantedFolder = Omit<SystemFolder, 'callerMs'>

interface FolderOptions extends Pick<ProgramOptions, 'systemFolder' | 'copyFolder' | 'capabilities' | 'kind'> {
  readonly workingFolder?: string | undefined
}

/**
 * Undefined if the program is to run in a folder of its host.
 * @param file - the path or URL of the program; undefined for a name in PATH.
 * @throws CardumenError `option-invalid`, `root-absent`.
 */
export async function wantedFolder(
  caller: { readonly findInMount: FindInMount | undefined; readonly root: Capability | undefined },
  file: string | undefined,
  { systemFolder, copyFolder, workingFolder, capabilities, kind }: FolderOptions,
): Promise<WantedFolder | undefined> {
  for (const [name, path] of Object.entries({ systemFolder, copyFolder }))
    if (path !== undefined && (typeof path !== 'string' || !path.startsWith('/') || path.length > pathCharactersMax))
      throw invalidOption(name, path, 'a path of the system that begins with "/"')
  if (systemFolder !== undefined && workingFolder !== undefined)
    throw new CardumenError('option-invalid', 'Give either a folder of the system or a local working folder, not both.')
  if (kind === 'user') return undefined
  const root = capabilities?.['root']
  const hasCallerRoot = root !== undefined && caller.root?.equals(root) === true
  let folder: WantedFolder | undefined
  if (systemFolder === undefined) folder = await caller.findInMount?.({ local: workingFolder ?? '.' }, caller.root)
  // Under another root, the caller's paths would name other files.
  else if (!hasCallerRoot || caller.findInMount === undefined) folder = { path: systemFolder }
  else folder = await caller.findInMount({ path: systemFolder }, caller.root)
  if (folder === undefined) return undefined
  if (root === undefined)
    throw new CardumenError('root-absent', `A program needs a root directory to work in ${folder.path}.`, {
      hint: 'Add root to its capabilities.',
    })
  if (systemFolder === undefined && !hasCallerRoot)
    throw new CardumenError('option-invalid', `${folder.path} may be another folder in the program's root.`, {
      hint: 'Give its path from that root as systemFolder.',
    })
  if (file === undefined) return { ...folder, copyFolder }
  if (!/^(?:\/|file:)/.test(file)) return { ...folder, copyFolder, program: `${folder.path}/${file}` }
  // A stored link keeps its own path: by that, the Python of a venv finds its packages.
  const named = file.includes('/../') ? undefined : systemPathOf(file, folder)
  return { ...folder, copyFolder, program: named ?? (await caller.findInMount?.({ local: file }, caller.root))?.path }
}
