/**
 * `cardumen-sh`, a SHELL for `make`: it runs `/bin/sh` with its arguments on the host with the most room, and again if that
 * host is lost.
 *
 * It starts once for each recipe, and joining would take longer than most recipes do. So it loads little, and hands the recipe
 * to a member that all recipes share (`recipe-placer-main.ts`), in lines of JSON on a socket that only this user can open.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, fstatSync, readlinkSync, rmSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { constants } from 'node:os'
import process from 'node:process'
import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { attempt, messageOf } from '../../base/thrown.ts'
import { systemFolderOf } from '../../core/node/local/mount-table.ts'
import { ownSubmitter } from '../../os/inherited-state.ts'
import { siblingModule } from '../../os/sibling-module.ts'
import { openSocketFolder, socketPath } from '../../os/socket-folder.ts'
import { spawnDetached } from '../../os/spawn-detached.ts'
import { portableVariables } from '../../os/submitted-variables.ts'
import { ownNode } from '../../os/own-node.ts'

/** The first line to the placer. Each further one is the name of a signal. */
export interface Recipe {
  readonly args: readonly string[]
  readonly env: Readonly<Record<string, string>>
  readonly workingFolder: string
  readonly copyFolder: string
  /** The process id of the outermost make. */
  readonly buildId: string
}

/** `failure` is safe to print. `retry` says where another attempt may succeed. */
export interface RecipeEnd {
  readonly kind: 'end'
  readonly code: number
  readonly failure?: string
  readonly signal?: NodeJS.Signals | undefined
  readonly retry?: 'anywhere' | 'here' | undefined
}

export type PlacerLine =
  | { readonly kind: 'stdout' | 'stderr'; readonly base64: string }
  | { readonly kind: 'note'; readonly text: string }
  | RecipeEnd

export const recipeAttemptsMax = 8
/** A recipe that has written more than this to a pipe or file is not repeated. */
const heldOutputBytesMax = 16_777_216
const retryDelayMs = 250
const connectDelayMs = 20
const connectMsMax = 60_000
const endingSignals = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT'] as const
const usage = `Usage: make -j8 SHELL=cardumen-sh, or cardumen-sh -c COMMAND
Runs a command of /bin/sh on the host with the most room, in this folder of "cardumen shell" or "cardumen mount".\n`
const buildVariable = 'CARDUMEN_BUILD'
/** The MAKELEVEL of a recipe that runs locally. A call at that level comes from its `$(SHELL)`, not a nested make. */
const levelVariable = 'CARDUMEN_BUILD_LEVEL'
const shellPath = /(?<=^|[\s"'`=;&|(])\/[^\s"'`=;&|()]*\/cardumen-sh(?=$|[\s"'`;&|)])/g
const startsMake =
  /(?:^|[;&|({\n]|\b(?:then|else|do|exec)\s)[^\S\n]*(?:\w+=\S*[^\S\n]+)*["']?(?:\S*\/)?g?make["']?(?:$|[\s;&|)])/

/** Resolves to the exit code, when all output is written. */
export async function runRecipe(args: readonly string[]): Promise<number> {
  if (args.length === 0 || args[0] === '--help') {
    await write(args.length === 0 ? 'stderr' : 'stdout', usage)
    return args.length === 0 ? 2 : 0
  }
  try {
    if (process.env[levelVariable] === makeLevel()) return await runHere(args)
    const workingFolder = process.cwd()
    const folder = systemFolderOf(workingFolder)
    if (folder === undefined) {
      await tell('This folder is not in a mount of the system, so the recipe runs here.')
      return await runHere(args)
    }
    const copyFolder = (process.env['CARDUMEN_COPY_FOLDER'] ||= folder.path)
    const buildId = (process.env[buildVariable] ||= String(process.ppid))
    // A nested make shares its parent's job slots, and places its own recipes.
    if (startsMake.test(args.at(-1) ?? '')) return await runHere(args)
    const env = Object.fromEntries(portableVariables().map(([name, value]) => [name, withHostShell(value)]))
    if (env['MAKEFLAGS'] !== undefined) env['MAKEFLAGS'] = env['MAKEFLAGS'].replace(/ --jobserver-\w+=\S+/g, '')
    const recipe = { args: args.map(withHostShell), env, workingFolder, copyFolder, buildId }
    for (let count = 1; ; count++) {
      const placer = await connectToPlacer(folder.stateFolder)
      const { code, signal, failure, retry } = await runOnce(placer, recipe)
      if (retry === 'here') return await runHere(args)
      const isRepeated = retry !== undefined && count < recipeAttemptsMax
      if (failure !== undefined) await tell(isRepeated ? `${failure} The recipe runs again.` : failure)
      if (!isRepeated) return signal === undefined ? code : dieOf(signal)
      await delay(Math.random() * count * retryDelayMs)
    }
  } catch (error) {
    await tell(messageOf(error))
    return 1
  }
}

/** `$(SHELL)` may be a path on this host's disk. Each host resolves the bare name by itself. */
function withHostShell(text: string): string {
  return text.replace(shellPath, (path) => (existsSync(path) && systemFolderOf(path) === undefined ? '/bin/sh' : path))
}

/**
 * Makes one attempt. Standard output is held back until the end, so that `$(shell …)` never reads the output of two
 * attempts. A terminal gets it at once.
 */
async function runOnce(placer: Socket, recipe: Recipe): Promise<RecipeEnd> {
  const held: Buffer[] = []
  let outputBytes = 0
  let isInterrupted = false
  const onSignal = (name: NodeJS.Signals): void => {
    isInterrupted = true
    placer.write(`${name}\n`)
  }
  for (const name of endingSignals) process.once(name, onSignal)
  let end: RecipeEnd = {
    kind: 'end',
    code: 1,
    failure: 'The process that places recipes has ended.',
    retry: 'anywhere',
  }
  placer.write(`${JSON.stringify(recipe)}\n`)
  for await (const text of createInterface(placer)) {
    const line = JSON.parse(text) as PlacerLine
    if (line.kind === 'end') {
      end = line
      break
    }
    if (line.kind === 'note') {
      await tell(line.text)
      continue
    }
    const chunk = Buffer.from(line.base64, 'base64')
    if (line.kind === 'stderr' || process.stdout.isTTY) await write(line.kind, chunk)
    else {
      held.push(chunk)
      outputBytes += chunk.length
      if (outputBytes > heldOutputBytesMax) await write('stdout', Buffer.concat(held.splice(0)))
    }
  }
  placer.destroy()
  for (const name of endingSignals) process.off(name, onSignal)
  if (end.retry !== undefined && !isInterrupted && outputBytes <= heldOutputBytesMax) return end
  await write('stdout', Buffer.concat(held))
  return { ...end, retry: undefined }
}

/** Starts a placer if there is none. Recipes share it only if they have the same mounts, rights and installation. */
async function connectToPlacer(stateFolder: string): Promise<Socket> {
  const main = fileURLToPath(siblingModule(import.meta.url, 'recipe-placer-main'))
  const settings = Object.entries(process.env).filter(
    ([name]) => name.startsWith('CARDUMEN_') && name !== buildVariable && name !== levelVariable,
  )
  // The placer submits the recipes, so they inherit its limits and niceness.
  const identity = [
    main,
    stateFolder,
    ownSubmitter(),
    readlinkSync('/proc/self/ns/mnt'),
    ...settings.map(String).sort(),
  ]
  const path = socketPath(await openSocketFolder(stateFolder), JSON.stringify(identity))
  const signal = AbortSignal.timeout(connectMsMax)
  let started: ReturnType<typeof spawn> | undefined
  while (!signal.aborted) {
    const socket = connect(path)
    try {
      // A placer that is about to leave resets the connection instead of greeting.
      await once(socket, 'data', { signal })
      return socket.on('error', () => undefined)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ECONNREFUSED') rmSync(path, { force: true })
    }
    if (started === undefined || started.exitCode === 0)
      started = spawnDetached(ownNode(), [main, path, stateFolder], { cwd: '/' })
    else if ((started.exitCode ?? started.signalCode) !== null) break
    await delay(connectDelayMs)
  }
  throw new Error(`The process that places recipes does not answer at ${path}. Try "cardumen doctor".`)
}

async function runHere(args: readonly string[]): Promise<number> {
  const slots =
    /--jobserver-\w+=(\d+),(\d+)/
      .exec(process.env['MAKEFLAGS'] ?? '')
      ?.slice(1)
      .map(Number) ?? []
  // make closes the jobserver's pipe for a recipe without $(MAKE), and Node may then reuse those descriptors.
  const inherited = [0, 1, 2, ...(slots.every((fd) => attempt(() => fstatSync(fd).isFIFO())) ? slots : [])]
  const stdio = Array.from({ length: Math.max(...inherited) + 1 }, (_, fd) => (inherited.includes(fd) ? fd : 'ignore'))
  const shell = spawn('/bin/sh', args, { stdio, env: { ...process.env, [levelVariable]: makeLevel() } })
  // A terminal signals the whole process group, but make passes SIGTERM only to its own children.
  for (const name of endingSignals)
    process.once(name, () => {
      if (name === 'SIGTERM') shell.kill(name)
    })
  const [code, signal] = (await once(shell, 'exit')) as [number | null, NodeJS.Signals]
  return code ?? dieOf(signal)
}

function makeLevel(): string {
  return process.env['MAKELEVEL'] ?? '0'
}

/** make removes the target of a shell that dies of a signal, but not of one that exits with that signal's code. */
function dieOf(signal: NodeJS.Signals): number {
  // Node has its own handlers for some signals. Removing the last listener restores the default action.
  if (signal !== 'SIGKILL') process.on(signal, () => undefined).removeAllListeners(signal)
  process.kill(process.pid, signal)
  return 128 + constants.signals[signal]
}

function tell(text: string): Promise<unknown> {
  return write('stderr', `cardumen-sh: ${text}\n`)
}

function write(stream: 'stdout' | 'stderr', chunk: string | Uint8Array): Promise<unknown> {
  return new Promise((resolve) => process[stream].write(chunk, resolve))
}
