/**
 * The *placer*: a member that starts the recipes of `cardumen-sh`, one for each connection. It leaves after a few
 * seconds without a connection.
 *
 * A parallel build starts several placers at once. Only the one that gets the socket loads the rest of Cardumen.
 */
import { once } from 'node:events'
import { createServer, type Socket } from 'node:net'
import process from 'node:process'
import { createInterface } from 'node:readline'
import { personName } from '../../os/user-name.ts'
import type { SignalName } from '../../platform/processes.ts'
import type { System } from '../../system/system.ts'
import type { Recipe, RecipeEnd } from './recipe-shell.ts'

const idleMs = 3_000
const leavingMsMax = 5_000
const [path = '', stateFolder = ''] = process.argv.slice(2)
let connections = 0
let joining: Promise<System> | undefined

const idle = setTimeout(() => {
  if (connections === 0) void leave()
}, idleMs)
const server = createServer((socket) => void serve(socket))
server.on('error', (error: NodeJS.ErrnoException) => process.exit(error.code === 'EADDRINUSE' ? 0 : 1)).listen(path)

async function serve(socket: Socket): Promise<void> {
  const gone = new AbortController()
  connections++
  socket.on('close', () => {
    gone.abort()
    connections--
    idle.refresh()
  })
  socket.on('error', () => undefined).write('\n')
  socket.end(`${JSON.stringify(await place(socket, gone.signal).catch(failed))}\n`)
}

async function place(socket: Socket, gone: AbortSignal): Promise<RecipeEnd> {
  const lines = createInterface(socket).on('error', () => undefined)
  const cancelled = new AbortController()
  let onSignal = (_name: SignalName): unknown => cancelled.abort()
  lines.once('line', () => lines.on('line', (name) => onSignal(name as SignalName)))
  const [text] = (await once(lines, 'line', { signal: gone })) as [string]
  const { placeRecipe } = await import('./recipe-placement.ts')
  return await placeRecipe(await (joining ??= join()), JSON.parse(text) as Recipe, {
    signal: AbortSignal.any([gone, cancelled.signal]),
    onStart(program) {
      onSignal = (name) => program.kill(name).catch(() => socket.destroy())
    },
    async send(line) {
      if (socket.writable) await new Promise((resolve) => socket.write(`${JSON.stringify(line)}\n`, resolve))
    },
  })
}

async function failed(error: unknown): Promise<RecipeEnd> {
  const { endAfter } = await import('./recipe-placement.ts')
  return endAfter(error)
}

/** If joining fails or the member ends, the placer closes its socket, so that the next attempt starts another. */
async function join(): Promise<System> {
  const { joinAsCommand } = await import('../../system/node/join.ts')
  const { locationAt } = await import('../../core/node/local/state-folder.ts')
  await (await import('../../core/node/local/remembered-system.ts')).useRememberedSystem(locationAt(stateFolder))
  const joined = joinAsCommand('sh', { ...locationAt(stateFolder), create: false, viewer: { person: personName() } })
  const stopListening = (): void => void server.close()
  joined.then((system) => system.ended).then(stopListening, stopListening)
  return await joined
}

async function leave(): Promise<never> {
  server.close()
  setTimeout(() => process.exit(), leavingMsMax)
  await joining?.then((system) => system.close()).catch(() => undefined)
  process.exit()
}
