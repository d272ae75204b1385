/**
 * Both ends of the socket on which a user process asks its member.
 *
 *     | length u32 | number of the request u32 | request or answer |
 */
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { type Relay, relayedBytesMax } from '../../../platform/processes.ts'

const headBytes = 8
/** An argument or a result, and room for the rest of its message. */
const messageBytesMax = relayedBytesMax + 65_536

/** The member's end. It stops reading requests while the process does not read its answers. */
export function answerRequests(socket: Duplex, relay: Relay): void {
  socket.on('drain', () => socket.resume())
  readMessages(socket, (number, request) => {
    void relay(request).then((answer) => {
      if (socket.writable && !writeMessage(socket, number, answer)) socket.pause()
    })
  })
}

/** The end of the process, which stays alive only while it waits for an answer. */
export function relayOver(socket: Socket): Relay {
  const waiting = new Map<number, PromiseWithResolvers<Uint8Array>>()
  const closed = (executed: 'no' | 'unknown'): CardumenError =>
    new CardumenError('closed', 'This user process has lost the member that runs it.', { executed })
  let lastNumber = 0
  readMessages(socket, (number, answer) => {
    waiting.get(number)?.resolve(answer)
    waiting.delete(number)
    if (waiting.size === 0) socket.unref()
  })
  socket.on('error', () => undefined)
  socket.on('close', () => waiting.forEach(({ reject }) => reject(closed('unknown'))))
  socket.unref()
  return (request) => {
    if (!socket.writable) return Promise.reject(closed('no'))
    const answer = Promise.withResolvers<Uint8Array>()
    lastNumber = (lastNumber + 1) >>> 0
    waiting.set(lastNumber, answer)
    writeMessage(socket.ref(), lastNumber, request)
    return answer.promise
  }
}

function writeMessage(socket: Duplex, number: number, message: Uint8Array): boolean {
  const head = Buffer.alloc(headBytes)
  head.writeUInt32LE(message.length, 0)
  head.writeUInt32LE(number, 4)
  return socket.write(Buffer.concat([head, message]))
}

/** Closes the socket at a length that no message has. */
function readMessages(socket: Duplex, onMessage: (number: number, message: Uint8Array) => void): void {
  const head = Buffer.alloc(headBytes)
  let target: Uint8Array = head
  let filled = 0
  socket.on('data', (chunk: Buffer) => {
    for (let at = 0; at < chunk.length;) {
      const copied = chunk.copy(target, filled, at)
      at += copied
      filled += copied
      if (filled < target.length) return
      const whole = target
      const length = head.readUInt32LE(0)
      if (length === 0 || length > messageBytesMax) return void socket.destroy()
      target = whole === head ? new Uint8Array(length) : head
      filled = 0
      if (whole !== head) onMessage(head.readUInt32LE(4), whole)
    }
  })
}
