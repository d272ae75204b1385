/** Starts an executable with its priority, its terminal and its pipes. `supervised-child.ts` takes it from there. */
import { type ChildProcess as NodeChild, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync } from 'node:fs'
import { resolve } from 'node:path'
import process from 'node:process'
import { fileURLToPath } from 'node:url'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { messageOf } from '../../../base/thrown.ts'
import type { ChildProcess, ExecutableTerms, ProcessEvents, ProcessSpec } from '../../../platform/processes.ts'
import { pastShells } from '../../../os/past-shells.ts'
import { ProcessTree } from '../../../os/process-tree.ts'
import { type ChildStreams, launchersOf } from './hosted-child.ts'
import { lacksInterpreter, withPinnedScript } from './pinned-script.ts'
import { openPipes } from './pipes.ts'
import { niceness } from './priority.ts'
import { findExecutable } from './find-executable.ts'
import { scriptArguments } from './pseudo-terminal.ts'
import { supervised } from './supervised-child.ts'

const spawnFailures: Readonly<Record<string, string>> = {
  ENOENT: 'its interpreter or loader does not exist',
  E2BIG: 'its arguments and variables are too long for this host',
}

/** @throws CardumenError `process-failed` */
export async function startExecutable(
  spec: ProcessSpec,
  terms: ExecutableTerms,
  events: ProcessEvents,
): Promise<ChildProcess> {
  const path = fileURLToPath(spec.module)
  const pipes = await openPipes()
  let tree: ProcessTree | undefined
  try {
    if (terms.memoryMegabytesMax !== undefined && process.platform !== 'linux')
      throw new Error('a memory limit needs Linux')
    if (await lacksInterpreter(spec)) throw new Error(spawnFailures['ENOENT'])
    const env = { ...(spec.baseEnv ?? process.env), PWD: resolve(spec.workingFolder ?? '.'), ...spec.env }
    const plain = { command: [path, ...spec.args], env }
    const launch =
      launchersOf(spec).length === 0 && (terms.terminal ?? terms.script) === undefined ? plain : pastShells(plain)
    const [command = path, ...args] = await commandOf(withPinnedScript(launch.command, spec), spec, terms)
    tree = new ProcessTree()
    const child = spawn(command, args, {
      stdio: [...(pipes?.childEnds ?? (['pipe', 'pipe', 'pipe'] as const)), terms.terminal ? 'pipe' : 'ignore'],
      env: { ...launch.env, ...tree.variables, ...(terms.terminal && { SHELL: '/bin/sh' }) },
      cwd: spec.namespace === undefined ? spec.workingFolder : '/',
      detached: true,
    })
    if (child.pid === undefined) throw (await once(child, 'error'))[0]
    tree.setRoot({ pid: child.pid, isSessionLeader: true, endsItself: false })
    return supervised(child, child.pid, pipes?.streams ?? (child as NodeChild & ChildStreams), tree, terms, events)
  } catch (cause) {
    tree?.release()
    if (pipes !== undefined) for (const name of ['stdin', 'stdout', 'stderr'] as const) pipes.streams[name].destroy()
    const known = tree && spawnFailures[(cause as NodeJS.ErrnoException).code ?? '']
    const why = known ?? messageOf(cause)
    throw new CardumenError('process-failed', `${path} could not be started: ${why}`, { cause })
  } finally {
    for (const fd of pipes?.childEnds ?? []) closeSync(fd)
  }
}

async function commandOf(
  own: readonly string[],
  spec: ProcessSpec,
  { priority, terminal }: ExecutableTerms,
): Promise<string[]> {
  const nice = niceness[priority]
  // `nice` replaces itself with the executable. Lowering the priority after the start would miss early threads and children.
  const lowering = nice === 0 ? [] : [await toolPath('nice', 'a lower priority'), '-n', String(nice)]
  const command = [...lowering, ...launchersOf(spec), ...own]
  if (terminal === undefined) return command
  if (process.platform !== 'linux') throw new Error('a terminal needs Linux')
  const [script, stty] = await Promise.all([toolPath('script', 'a terminal'), toolPath('stty', 'a terminal')])
  return [script, ...scriptArguments(stty, command, terminal, spec.env['SHELL'] ?? process.env['SHELL'])]
}

async function toolPath(file: string, purpose: string): Promise<string> {
  const { url } = await findExecutable({ file, workingFolder: '/' })
  if (url === undefined) throw new Error(`${purpose} needs the program "${file}"`)
  return fileURLToPath(url)
}
