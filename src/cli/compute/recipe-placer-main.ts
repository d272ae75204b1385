/**
 * The member that starts the recipes of `cardumen-sh`, one for each connection. It leaves when it has none for a moment.
 *
 * A parallel build starts several at once. Only the one that gets the socket loads the rest of Cardumen.
 */
import { once } from 'node:events'
import { createServer, type Socket } from 'node:net'
import process from 'node:process'
import { createInterface } from 'node:readline'
import type { SignalName } from '../../platform/processes.ts'
import type { System } from '../../services/system.ts'
import type { PlacerLine, Recipe, RecipeEnd } from './recipe-shell.ts'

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

async function place(socket: Socket, signal: AbortSignal): Promise<RecipeEnd> {
  const lines = createInterface(socket).on('error', () => undefined)
  let onSignal = (_name: SignalName): unknown => socket.destroy()
  lines.once('line', () => lines.on('line', (name) => onSignal(name as SignalName)))
  const [text] = (await once(lines, 'line', { signal })) as [string]
  const system = await (joining ??= join())
  const program = await system.exec('/bin/sh', { ...(JSON.parse(text) as Recipe), stdin: '', signal })
  onSignal = (name) => program.kill(name).catch(() => socket.destroy())
  const pass = async (kind: 'stdout' | 'stderr'): Promise<void> => {
    for await (const chunk of program[kind]) {
      const line: PlacerLine = { kind, base64: Buffer.from(chunk).toString('base64') }
      if (socket.writable) await new Promise((resolve) => socket.write(`${JSON.stringify(line)}\n`, resolve))
    }
  }
  const [status] = await Promise.all([program.exit, pass('stdout'), pass('stderr')])
  const { signalExitCode } = await import('../shell/exit-code.ts')
  return { kind: 'end', code: status.code ?? signalExitCode(status.signal ?? 'SIGKILL') }
}

async function failed(error: unknown): Promise<RecipeEnd> {
  const { isCardumenError } = await import('../../base/cardumen-error.ts')
  const { safeText } = await import('../../base/safe-text.ts')
  const { isTemporary } = await import('../../base/temporary-errors.ts')
  const { exitCodeOf } = await import('../shell/exit-code.ts')
  if (!isCardumenError(error)) return { kind: 'end', code: 1, failure: safeText(String(error)) }
  const isLost = isTemporary(error) || ['changes-lost', 'process-unknown', 'closed'].includes(error.code)
  return { kind: 'end', code: exitCodeOf(error), failure: safeText(error.message), isLost }
}

/** Without a membership it gives up its socket, so that the next attempt starts another placer. */
async function join(): Promise<System> {
  const { commandTag } = await import('../../admin/members.ts')
  const { join: joinSystem } = await import('../../node/join.ts')
  const { locationAt } = await import('../../node/state-folder.ts')
  const joined = joinSystem({ ...locationAt(stateFolder), create: false, tags: { [commandTag]: 'sh' } })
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
