/**
 * Child processes, using Node's child_process: the programs that a member runs on request.
 *
 * A child runs the same Node version, with the module as its main module. It holds one end of a socket and the member the
 * other; when the socket closes, for any reason, a preloaded module (`end-with-parent.ts`) ends the child. The guard of
 * its process tree kills one that does not notice, and the processes that it has started. Executables other than Node
 * are in `executables/`.
 */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import { stat } from 'node:fs/promises'
import type { Duplex } from 'node:stream'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { existsSync } from 'node:fs'
import type {
  ChildProcess,
  ExitStatus,
  Processes,
  ProcessEvents,
  ProcessSpec,
  SignalName,
} from '../../../platform/processes.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { messageOf } from '../../../base/thrown.ts'
import { onChildExit } from '../../../os/child-exit.ts'
import { pastShells } from '../../../os/past-shells.ts'
import { ProcessTree } from '../../../os/process-tree.ts'
import { programModule } from '../../../os/workers/program-module.ts'
import { outsideRequests } from '../../../os/async-scope.ts'
import { siblingModule } from '../../../os/sibling-module.ts'
import { leaveRemovedFolder } from '../../../os/working-folder.ts'
import { answerFaults } from './fault-reports.ts'
import { type ChildStreams, hostedChild, launchersOf } from './hosted-child.ts'
import { TreePriority } from './priority.ts'
import { hasSignals, signalsAsMessages } from '../../../core/node/local/windows-signals.ts'
import { ownNodeForLauncher } from '../../../os/own-node.ts'

/** On Windows, only a child that is not detached ends with its parent. */
const hasSessions = process.platform !== 'win32'

export const childProcesses: Processes = {
  start: (spec, events) => outsideRequests(() => start(spec, events)),
  findExecutable: async (query) => (await import('./find-executable.ts')).findExecutable(query),
  obstacleOfFolder: async (path) => (await import('./find-executable.ts')).obstacleOfFolder(path),
}

/** Whether the program runs under Node's permission model, as code from another host does. */
export function isConfinedModule({ executable, isForeign, nodeArguments }: ProcessSpec): boolean {
  return executable === undefined && (isForeign === true || nodeArguments?.includes('--permission') === true)
}

async function start(spec: ProcessSpec, events: ProcessEvents): Promise<ChildProcess> {
  if (spec.executable !== undefined)
    return (await import('./start-executable.ts')).startExecutable(spec, spec.executable, events)
  const path = spec.systemFolder?.program === undefined ? await pathOf(spec.module) : spec.module
  const { relay } = spec
  const relaying = relay && (await import('./relay-socket.ts'))
  leaveRemovedFolder()
  const tree = new ProcessTree()
  try {
    const child = await spawned(path, spec, events, tree)
    if (relay !== undefined) relaying?.answerRequests(child.stdio.at(-1) as Duplex, relay)
    return hosted(child, spec, tree, events)
  } catch (error) {
    tree.release()
    throw error
  }
}

async function spawned(
  path: string,
  spec: ProcessSpec,
  events: ProcessEvents,
  tree: ProcessTree,
): Promise<ChildProcessWithoutNullStreams> {
  const faults = events.onFault === undefined ? [] : (['pipe'] as const)
  const more = spec.relay === undefined ? faults : ([faults[0] ?? 'ignore', 'overlapped'] as const)
  // On Windows, a plain pipe cannot be written while a read waits.
  const node = ownNodeForLauncher(['pipe', 'pipe', 'pipe', 'overlapped', ...more] as const)
  const plain = {
    command: [node.path],
    env: { ...(spec.relay === undefined && (spec.baseEnv ?? process.env)), ...spec.env },
  }
  const launchers = launchersOf(spec)
  const launch = launchers.length === 0 ? plain : pastShells(plain)
  const [command = node.path, ...first] = [...launchers, ...launch.command]
  const child = spawn(
    command,
    [
      ...first,
      ...(spec.nodeArguments ?? []),
      '--import',
      siblingModule(import.meta.url, 'end-with-parent').href + (spec.startsSuspended === true ? '?suspended' : ''),
      ...(events.onFault === undefined ? [] : ['--import', siblingModule(import.meta.url, 'report-faults').href]),
      path,
      ...spec.args,
    ],
    {
      stdio: node.stdio,
      env: { ...launch.env, ...tree.variables },
      cwd: spec.namespace === undefined ? spec.workingFolder : '/',
      windowsHide: true,
      detached: hasSessions,
    },
  ) as ChildProcessWithoutNullStreams
  if (child.pid !== undefined)
    tree.setRoot({ pid: child.pid, isSessionLeader: hasSessions, endsItself: spec.isKilledAtOnce !== true })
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

function hosted(
  child: ChildProcessWithoutNullStreams,
  spec: ProcessSpec,
  tree: ProcessTree,
  events: ProcessEvents,
): ChildProcess {
  const sockets = child.stdio.slice(3) as [Duplex, Duplex?, Duplex?]
  const [lifeline, faults] = sockets
  for (const socket of sockets) socket?.on('error', () => undefined)
  if (faults !== undefined && events.onFault !== undefined) answerFaults(faults, events.onFault)
  const pid = child.pid ?? 0
  const priority = new TreePriority(pid, tree)
  let hasExited = false
  const exited = new Promise<ExitStatus>((settle) =>
    onChildExit(child, (status) => {
      hasExited = true
      priority.close()
      tree.end()
      for (const socket of sockets) socket?.destroy()
      settle(status)
    }),
  )
  const signal = (name: SignalName): void => {
    if (name === 'SIGKILL' && !hasExited) tree.signal(name)
    else child.kill(name)
  }
  const send = hasSignals ? signal : signalsAsMessages(child, lifeline)
  const sendOrStart = (name: SignalName): void => {
    if (name !== 'SIGCONT' || hasSignals) send(name)
    if (name === 'SIGCONT') lifeline.write('start\n')
  }
  return {
    ...hostedChild(child as typeof child & ChildStreams, exited, events),
    pid,
    setPriority: (level) => priority.set(level),
    signal: spec.startsSuspended === true ? sendOrStart : send,
  }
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
