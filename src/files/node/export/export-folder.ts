/** Shows a folder of this host at a path of the directory, read-only. */
import { opendir, realpath } from 'node:fs/promises'
import { CardumenError, isCardumenError, restated } from '../../../base/cardumen-error.ts'
import { messageOf } from '../../../base/thrown.ts'
import type { Capability } from '../../../kernel/capabilities/capability.ts'
import { checkCloseOptions, type CloseOptions } from '../../../kernel/closing-time.ts'
import { namesToRow } from '../../../core/naming/directory/client.ts'
import type { System } from '../../../system/system.ts'

const takeoverMsMax = 30_000
const retryDelayMs = 500

/** The options of `ExportedFolder.close`. */
export interface CloseExportOptions extends CloseOptions {
  /** False: removes the name too. Readers then take the folder for deleted, and a mirror deletes its copies. */
  readonly keepName?: boolean | undefined
}

/** A folder of this host that `exportFolder` serves. */
export interface ExportedFolder extends AsyncDisposable {
  /** Lets its holder list and read everything in the folder. */
  readonly capability: Capability
  /**
   * Lets running reads finish for up to 10 seconds, or `timeoutMs`. The name stays, and the folder is unreachable until it
   * is exported again.
   */
  close(options?: CloseExportOptions): Promise<void>
}

const closeOptionNames = ['keepName']

/**
 * Serves `folder` at `path` until the result is closed. Creates missing directories.
 * @throws CardumenError `option-invalid` if the folder cannot be read; `name-invalid`, `name-exists`, `port-taken`.
 */
export async function exportFolder(system: System, folder: string, path: string): Promise<ExportedFolder> {
  const start = (): Promise<ExportedFolder> => exportOnMember(system, folder, path)
  return await system.memberships.keep(`the export of ${path}`, start, start, closeOptionNames)
}

async function exportOnMember(system: System, folder: string, path: string): Promise<ExportedFolder> {
  // Loaded here, so that programs that export nothing do not pay for it.
  const { ExportServer } = await import('./export-server.ts')
  const { HostFolder } = await import('./host-folder.ts')
  const { enterAt, identityAt, removeAt } = await import('../../../core/node/local/served-path.ts')
  const { rowPathOf } = await import('../../storage/interface.ts')
  const { directory } = system
  const { member } = system.internals
  const rowPath = rowPathOf(path)
  const names = namesToRow(rowPath)
  const realPath = await readableFolder(folder)
  // The state folder has the keys of all capabilities. With PostgreSQL it may not exist.
  const host = new HostFolder(realPath, await realpath(system.stateFolder).catch(() => system.stateFolder))
  const root = await host.entryAt(realPath)
  if (root === undefined)
    throw new CardumenError('option-invalid', `${folder} cannot be exported: it is part of the system's state folder.`)
  const server = new ExportServer(member, host, root)
  const identity = identityAt('export', directory, names)
  const { served, capability } = await whenFree(system, rowPath, () => server.serve(identity))
  await using undo = new AsyncDisposableStack()
  undo.use(served)
  await enterAt(directory, names, capability)
  server.isEntered = true
  undo.move()
  const end = async ({ keepName = true, ...options }: CloseExportOptions = {}): Promise<void> => {
    try {
      // The name goes first: as long as the identity is served, the row cannot be that of a later export.
      if (!keepName && member.endError === undefined) await removeAt(directory, names, capability)
    } finally {
      await served.close(options)
    }
  }
  let closing: Promise<void> | undefined
  const close = async (options?: CloseExportOptions): Promise<void> => {
    checkCloseOptions(options, closeOptionNames)
    await (closing ??= end(options))
  }
  return { capability, close, [Symbol.asyncDispose]: () => close() }
}

/** An export that was killed keeps its identity until its lease ends, so this waits unless the holder answers. */
async function whenFree<Result>(system: System, path: string, serve: () => Promise<Result>): Promise<Result> {
  const untilMs = system.clock.now() + takeoverMsMax
  for (;;) {
    try {
      return await serve()
    } catch (error) {
      if (!isCardumenError(error, 'port-taken')) throw error
      const isAlive = await system.directory.sequence(path).then(Boolean, () => false)
      const hint = 'Stop that export, or choose another path.'
      if (isAlive || system.clock.now() >= untilMs)
        throw restated(error, { message: `A folder is already exported at ${path}.`, hint })
    }
    await system.sleep(retryDelayMs)
  }
}

async function readableFolder(folder: string): Promise<string> {
  try {
    await (await opendir(folder)).close()
    return await realpath(folder)
  } catch (cause) {
    throw new CardumenError('option-invalid', `"${folder}" is not a folder that can be read: ${messageOf(cause)}`, {
      cause,
    })
  }
}
