/**
 * Child processes, using Node's child_process: the programs that a member runs on request.
 *
 * A child runs the same Node version, with the module as its main module. It must not outlive its member, but no system
 * call ensures that. So the child holds one end of a socket and the member the other; when the socket closes, for any
 * reason, a preloaded module (`end-with-parent.ts`) ends the child. A child in an endless loop does not notice until the
 * loop ends, so one that must end at once gets the guard of an executable. Executables other than Node are in
 * `executables/`.
 */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import { stat } from 'node:fs/promises'
import type { Duplex } from 'node:stream'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { existsSync } from 'node:fs'
import type { ChildProcess, Processes, ProcessEvents, ProcessSpec } from '../platform/processes.ts'
import { CardumenError } from '../base/cardumen-error.ts'
import { messageOf } from '../base/thrown.ts'
import { programModule } from '../workers/program-module.ts'
import { outsideRequests } from '../workers/async-scope.ts'
import { siblingModule } from '../workers/sibling-module.ts'
import { leaveRemovedFolder } from '../workers/working-folder.ts'
import type { Guard } from './executables/session.ts'
import { answerFaults } from './fault-reports.ts'
import { type ChildStreams, hostedChild } from './hosted-child.ts'

export const childProcesses: Processes = {
  start: (spec, events) => outsideRequests(() => start(spec, events)),
  findExecutable: async (query) => (await import('./executables/search.ts')).findExecutable(query),
}

async function start(spec: ProcessSpec, events: ProcessEvents): Promise<ChildProcess> {
  if (spec.executable !== undefined)
    return (await import('./executables/start.ts')).startExecutable(spec, spec.executable, events)
  const path = await pathOf(spec.module)
  leaveRemovedFolder()
  const guard = spec.isGuarded === true ? await guardIfPossible() : undefined
  try {
    const child = await spawned(path, spec, events, guard)
    child.once('exit', () => guard?.dismiss())
    return hosted(child, events)
  } catch (error) {
    guard?.dismiss()
    throw error
  }
}

/** A machine without a shell still runs the program. */
async function guardIfPossible(): Promise<Guard | undefined> {
  return await (await import('./executables/session.ts')).startGuard().catch(() => undefined)
}

async function spawned(
  path: string,
  spec: ProcessSpec,
  events: ProcessEvents,
  guard: Guard | undefined,
): Promise<ChildProcessWithoutNullStreams> {
  const child = spawn(
    process.execPath,
    [
      ...(spec.nodeArguments ?? []),
      '--import',
      siblingModule(import.meta.url, 'end-with-parent').href,
      ...(events.onFault === undefined ? [] : ['--import', siblingModule(import.meta.url, 'report-faults').href]),
      path,
      ...spec.args,
    ],
    {
      stdio: ['pipe', 'pipe', 'pipe', 'pipe'],
      env: { ...process.env, ...spec.env },
      cwd: spec.workingFolder,
      windowsHide: true,
      detached: guard !== undefined,
    },
  ) as ChildProcessWithoutNullStreams
  if (child.pid !== undefined) guard?.watch(child.pid)
  try {
    await once(child, 'spawn')
  } catch (cause) {
    // For a missing working folder, Node reports that its own executable does not exist.
    const folder = spec.workingFolder
    const why =
      folder === undefined || existsSync(folder) ? String(cause) : `its working folder ${folder} does not exist.`
    throw new CardumenError('process-failed', `${path} could not be started: ${why}`, { cause })
  }
  return child
}

function hosted(child: ChildProcessWithoutNullStreams, events: ProcessEvents): ChildProcess {
  const lifeline = child.stdio[3]?.on('error', () => undefined)
  if (events.onFault !== undefined) answerFaults(lifeline as Duplex, events.onFault)
  const exited = once(child, 'exit').then(() => {
    lifeline?.destroy()
    return { code: child.exitCode ?? undefined, signal: child.signalCode ?? undefined }
  })
  const streams = child as typeof child & ChildStreams
  return { ...hostedChild(streams, exited, events), pid: child.pid ?? 0, signal: (name) => void child.kill(name) }
}

/** @throws CardumenError `process-failed` */
async function pathOf(module: string): Promise<string> {
  const path = foundPath(module)
  const found = await stat(path).catch(() => undefined)
  if (found?.isFile() === true) return path
  throw noFile(`The program ${path} does not exist.`)
}

function foundPath(module: string): string {
  try {
    return fileURLToPath(programModule(module.startsWith('file:') ? module : pathToFileURL(module).href))
  } catch (cause) {
    throw noFile(messageOf(cause), cause)
  }
}

function noFile(message: string, cause?: unknown): CardumenError {
  const hint = 'Give the path or file: URL of a JavaScript or TypeScript file.'
  return new CardumenError('process-failed', message, { cause, hint })
}
