/**
 * Node's permission model forbids `fsync`. So a confined program asks the member that has started it to sync its large values.
 *
 * Each connection carries one path. It goes over loopback TCP, which any thread of the program can reach.
 */
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { resolve, sep } from 'node:path'
import { text } from 'node:stream/consumers'
import { messageOf } from '../../../base/thrown.ts'

const loopback = '127.0.0.1'
const requestCharactersMax = 8_192
const requestMsMax = 60_000
const synced = 'synced'

export interface SyncRelay {
  /** `PORT:SECRET`. Other users of the machine can reach the port. */
  readonly address: string
  close(): void
}

/** Syncs this folder, and the files and folders in it. */
export async function openSyncRelay(folder: string): Promise<SyncRelay> {
  const prefix = `${randomUUID()}:`
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    onRequest(socket, (request) => {
      const path = resolve(request.slice(prefix.length))
      if (!request.startsWith(prefix) || !(path + sep).startsWith(resolve(folder) + sep)) socket.destroy()
      else void answerTo(path).then((answer) => socket.end(answer))
    })
  })
  await once(server.listen(0, loopback).unref(), 'listening')
  server.on('error', () => undefined)
  return { address: `${(server.address() as AddressInfo).port}:${prefix}`, close: () => void server.close() }
}

/**
 * Resolves when the file or folder is on disk, or no longer has this name. A collector may take a file at any time, and syncs any that it keeps.
 * @throws an error with the `code` that the sync has failed with.
 */
export async function syncThroughRelay(address: string, path: string): Promise<void> {
  const socket = connect(Number.parseInt(address, 10), loopback)
  const answer = await text(socket.end(address.slice(address.indexOf(':') + 1) + path))
  if (answer === synced) return
  const code = /^E[A-Z]+(?=:)/.exec(answer)?.[0]
  // A file that only the member cannot find is still unsynced.
  if (code === 'ENOENT' && !existsSync(path)) return
  const message = answer || `The member that has started this program did not sync ${path}.`
  throw Object.assign(new Error(message), { code })
}

function onRequest(socket: Socket, handle: (request: string) => void): void {
  let request = ''
  socket.setEncoding('utf8').setTimeout(requestMsMax, () => socket.destroy())
  socket.on('error', () => undefined)
  socket.on('data', (piece: string) => {
    request += piece
    if (request.length > requestCharactersMax) socket.destroy()
  })
  socket.on('end', () => {
    socket.setTimeout(0)
    handle(request)
  })
}

async function answerTo(path: string): Promise<string> {
  try {
    // Windows syncs only what is open for writing.
    await using handle = await open(path, process.platform === 'win32' ? 'r+' : 'r')
    await handle.sync()
    return synced
  } catch (error) {
    return messageOf(error)
  }
}
