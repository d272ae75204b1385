/**
 * Takes the kernel's requests from /dev/fuse, and makes sure that each one gets an answer.
 *
 * The event loop polls the device, so no thread ever blocks on it: a request costs no switch of threads, and the death of
 * this process closes the device at once, which fails every waiting program.
 */
import { readFileSync, writev, writevSync } from 'node:fs'
import { Socket, type SocketConstructorOpts } from 'node:net'
import { constants } from 'node:os'
import process from 'node:process'
import { setTimeout as delay } from 'node:timers/promises'
import { attempt } from '../../../base/thrown.ts'
import { type Errno, errnoOf } from '../../mount/client.ts'

export const writeBytesMax = 1_048_576
const headerBytes = 40
/** A little longer than the directory waits, so that its error can be reported. */
const answerMsMax = 35_000
const checkMs = 250
const dropInodeNotice = 2
const readOpcode = 15
const interruptOpcode = 36

export interface Request {
  readonly opcode: number
  readonly id: number
  /** The thread that waits for the answer. */
  readonly pid: number
  /** Valid only until the handler first waits. */
  readonly body: Buffer
  /** Lifts the limit on the wait. The result aborts when the program gets a signal, and the handler must then answer. */
  readonly interruption: () => AbortSignal
  /** False once the request has been refused or interrupted. */
  readonly isWaiting: () => boolean
}

/** Undefined for a request that takes no answer. */
export type Answer = readonly Uint8Array[] | Errno | undefined

export interface Handlers {
  onRequest(request: Request): Answer | Promise<Answer>
  /** Called with an answer that did not reach the kernel. */
  onUndelivered(opcode: number, answer: readonly Uint8Array[]): void
  /** The reason for an EIO, which the program cannot be told. */
  onFailure(error: unknown): void
  /** If this is given, a request that takes too long goes on waiting instead of failing. */
  readonly onOverdue: ((pid: number, reason: string) => void) | undefined
  /** The time since a transfer last advanced. */
  stalledMs(): number
}

export class Device {
  /** Resolves when the folder has been unmounted. */
  readonly ended: Promise<unknown>
  readonly #descriptor: number
  readonly #handlers: Handlers
  readonly #socket: Socket
  readonly #waiting = new Map<
    bigint,
    Pick<Request, 'opcode' | 'id' | 'pid'> & { readonly sinceMs: number; isOverdue?: true }
  >()
  readonly #interruptible = new Map<bigint, AbortController>()

  constructor(descriptor: number, handlers: Handlers) {
    this.#descriptor = descriptor
    this.#handlers = handlers
    const buffer = Buffer.allocUnsafeSlow(writeBytesMax + 4_096)
    const callback = (sizeBytes: number): boolean => {
      void this.#onMessage(buffer.subarray(0, sizeBytes))
      return true
    }
    this.#socket = new Socket({
      handle: pollable(descriptor),
      writable: false,
      onread: { buffer, callback },
    } as SocketConstructorOpts)
    const checking = setInterval(() => this.#endHopelessWaits(), checkMs)
    this.#socket.on('error', () => undefined).on('close', () => clearInterval(checking))
    this.ended = new Promise((resolve) => this.#socket.on('close', resolve))
  }

  close(): void {
    this.#socket.destroy()
  }

  /** False if the kernel does not have the inode. */
  dropAttributes(id: number): boolean {
    // A negative offset leaves the pages alone, whose locks could make this call wait.
    return this.#send(0n, dropInodeNotice, [new Uint8Array(BigInt64Array.of(BigInt(id), -1n, 0n).buffer)])
  }

  /**
   * Makes the kernel drop a file's cached pages. The call blocks while pages are being read, so another thread makes
   * it. Pending reads are answered first: if this process were killed during the call, nothing would answer them.
   */
  async dropPages(id: number): Promise<void> {
    this.dropAttributes(id)
    while (this.#waiting.values().some((each) => each.id === id && each.opcode === readOpcode)) await delay(1)
    if (this.#socket.destroyed) return
    const message = messageWith(0n, dropInodeNotice, [new Uint8Array(BigInt64Array.of(BigInt(id), 0n, 0n).buffer)])
    // It fails only if the kernel does not have the inode.
    await new Promise((resolve) => writev(this.#descriptor, message, resolve))
  }

  async #onMessage(message: Buffer): Promise<void> {
    const opcode = message.readUInt32LE(4)
    const unique = message.readBigUInt64LE(8)
    const id = message.readUIntLE(16, 6)
    const pid = message.readUInt32LE(32)
    if (opcode === interruptOpcode) return this.#interruptible.get(message.readBigUInt64LE(headerBytes))?.abort()
    const interruption = (): AbortSignal => {
      const controller = this.#interruptible.get(unique) ?? new AbortController()
      this.#interruptible.set(unique, controller)
      return controller.signal
    }
    const isWaiting = (): boolean =>
      this.#waiting.has(unique) || this.#interruptible.get(unique)?.signal.aborted === false
    let answer: Answer
    try {
      const result = this.#handlers.onRequest({
        opcode,
        id,
        pid,
        body: message.subarray(headerBytes),
        interruption,
        isWaiting,
      })
      if (result instanceof Promise && !this.#interruptible.has(unique))
        this.#waiting.set(unique, { opcode, id, pid, sinceMs: performance.now() })
      answer = result instanceof Promise ? await result : result
    } catch (error) {
      answer = errnoOf(error)
      if (answer === 'EIO') this.#handlers.onFailure(error)
    }
    if (typeof answer === 'string') this.#refuse(unique, answer)
    else if (answer !== undefined && !this.#send(unique, 0, answer)) this.#handlers.onUndelivered(opcode, answer)
  }

  /**
   * Fails requests that have timed out or whose program was killed, since even SIGKILL waits for the answer. Other
   * signals do not end a wait, because programs expect no EINTR from a file.
   */
  #endHopelessWaits(): void {
    const nowMs = performance.now()
    for (const [unique, request] of this.#waiting) {
      const { pid, sinceMs, isOverdue = false } = request
      if (nowMs - sinceMs < checkMs) return
      if (isKilled(pid)) this.#refuse(unique, 'EINTR')
      else if (!isOverdue && Math.min(nowMs - sinceMs, this.#handlers.stalledMs()) > answerMsMax) {
        request.isOverdue = true
        this.#onOverdue(unique, pid)
      }
    }
  }

  #onOverdue(unique: bigint, pid: number): void {
    const reason = `The system has not answered for ${answerMsMax / 1_000} seconds.`
    if (this.#handlers.onOverdue !== undefined) return this.#handlers.onOverdue(pid, reason)
    this.#handlers.onFailure(new Error(reason))
    this.#refuse(unique, 'EIO')
  }

  #refuse(unique: bigint, errno: Errno): void {
    this.#send(unique, -constants.errno[errno], [])
  }

  #send(unique: bigint, code: number, parts: readonly Uint8Array[]): boolean {
    this.#waiting.delete(unique)
    this.#interruptible.delete(unique)
    if (this.#socket.destroyed) return false
    return attempt(() => writevSync(this.#descriptor, messageWith(unique, code, parts))) !== undefined
  }
}

function messageWith(unique: bigint, code: number, parts: readonly Uint8Array[]): Uint8Array[] {
  const header = Buffer.allocUnsafe(16)
  header.writeUInt32LE(parts.reduce((sum, { length }) => sum + length, header.length))
  header.writeInt32LE(code, 4)
  header.writeBigUInt64LE(unique, 8)
  return [header, ...parts]
}

/** `new Socket({ fd })` refuses a device, but the class of handle behind it does not. Standard input must be a pipe. */
function pollable(descriptor: number): object {
  type Pipe = new (type: number) => { open(descriptor: number): number }
  const handle = new ((Reflect.get(process.stdin, '_handle') as object).constructor as Pipe)(0)
  const code = handle.open(descriptor)
  if (code !== 0) throw new Error(`/dev/fuse cannot be polled: error ${code}.`)
  return handle
}

/** The kernel turns every fatal signal into a pending SIGKILL. */
function isKilled(pid: number): boolean {
  const pending =
    /^SigPnd:\s*(\w+)/m.exec(attempt(() => readFileSync(`/proc/${pid}/status`, 'latin1')) ?? '')?.[1] ?? '0'
  return ((BigInt(`0x${pending}`) >> BigInt(constants.signals.SIGKILL - 1)) & 1n) === 1n
}
