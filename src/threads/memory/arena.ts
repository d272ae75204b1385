/**
 * The arena: the one shared memory of all threads of a process, through which they find each other.
 *
 *     header | parties | waits | primitives | holdings | names of parties | names of primitives | stacks
 *
 * Each table has a fixed number of 64-byte rows, one cache line each, so that threads working on different rows do not
 * slow each other down. Unused rows cost nothing, because the operating system provides memory only for pages that were
 * written. The first thread that needs the arena creates it, and every worker started after that inherits it as
 * environment data.
 * The words of a row are described in `parties.ts`, `primitives.ts` and `waiting/wait-table.ts`.
 */
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads'
import { CardumenError } from '../../base/cardumen-error.ts'
import { arenaKey } from '../../os/workers/worker-messages.ts'

export const wordsPerRow = 16
/** Row 0 of each table means "none". */
export const partiesMax = 1_024
export const waitsMax = 16_384
export const primitivesMax = 32_768
/** How many semaphores, read-write locks, barriers and resource managers one party can use at once. */
export const holdingsPerPartyMax = 128
export const wordsPerHolding = 4
export const nameBytesMax = 64
export const stackBytesMax = 2_048
/** Waits in later rows have no space for a stack. */
export const waitsWithStackMax = 4_096

const magic = 0x63_61_72_64
const headerWords = 64
const bytesPerWord = 4
const identityBytes = 16

/** Words of the header. */
export const header = {
  magic: 0,
  /** Rows of each table below this number may be in use. It only grows. */
  partiesHigh: 1,
  waitsHigh: 2,
  primitivesHigh: 3,
  /** Numbers the waits, to tell which of two began first. */
  sequence: 4,
  /** Where the search for the next free row begins. */
  nextParty: 5,
  nextWait: 6,
  nextPrimitive: 7,
  /** Counts waits that have lasted; the deadlock detector sleeps on this word. */
  longWaits: 8,
  /** The party of the service thread; 0: not started, -1: it has died. */
  service: 9,
  /** Counts threads, to number them. */
  threads: 10,
  /** Random bytes that identify this arena; they never change. */
  identity: 11,
} as const

export const partiesAt = headerWords
export const waitsAt = partiesAt + partiesMax * wordsPerRow
export const primitivesAt = waitsAt + waitsMax * wordsPerRow
export const holdingsAt = primitivesAt + primitivesMax * wordsPerRow
const wordsEnd = holdingsAt + partiesMax * holdingsPerPartyMax * wordsPerHolding
export const partyNamesAt = wordsEnd * bytesPerWord
export const primitiveNamesAt = partyNamesAt + partiesMax * nameBytesMax
export const stacksAt = primitiveNamesAt + primitivesMax * nameBytesMax
const arenaBytes = stacksAt + waitsWithStackMax * stackBytesMax

export interface Arena {
  readonly buffer: SharedArrayBuffer
  readonly words: Int32Array<SharedArrayBuffer>
  readonly bytes: Uint8Array<SharedArrayBuffer>
}

let current: Arena | undefined
let isMadeHere = false

/** This process's arena; created on first use. */
export function arena(): Arena {
  current ??= open(getEnvironmentData(arenaKey)) ?? make()
  return current
}

/**
 * Whether this thread created the arena: the main thread, or a worker that inherited none, such as one that runs jobs.
 * It alone starts the service thread.
 */
export function isRoot(): boolean {
  arena()
  return isMadeHere
}

/**
 * Adopts an arena that came from another thread as this thread's own.
 * @throws CardumenError `thread-state` if this thread already uses a different one
 */
export function adoptArena(buffer: SharedArrayBuffer): Arena {
  const ours = current ?? open(getEnvironmentData(arenaKey))
  if (ours !== undefined && ours.buffer !== buffer && !isSameMemory(ours.buffer, buffer))
    throw new CardumenError('thread-state', 'This thread shares no memory with the thread that sent the lock.', {
      hint: 'Start this thread with Thread, or create the first lock before starting the worker.',
    })
  current = ours ?? opened(buffer)
  return current
}

/**
 * Each thread has its own SharedArrayBuffer object for the same memory, so arenas are compared by the identity stored
 * in them.
 */
function isSameMemory(left: SharedArrayBuffer, right: SharedArrayBuffer): boolean {
  const [ours, theirs] = [identityOf(left), identityOf(right)]
  return ours.every((byte, index) => byte === theirs[index])
}

/** Tells this process's arenas apart. */
export function arenaName(): string {
  return Buffer.from(identityOf(arena().buffer)).toString('hex')
}

function identityOf(buffer: SharedArrayBuffer): Uint8Array {
  return new Uint8Array(buffer, header.identity * bytesPerWord, identityBytes)
}

function make(): Arena {
  const made = opened(new SharedArrayBuffer(arenaBytes))
  identityOf(made.buffer).set(crypto.getRandomValues(new Uint8Array(identityBytes)))
  Atomics.store(made.words, header.magic, magic)
  Atomics.store(made.words, header.nextParty, 1)
  Atomics.store(made.words, header.nextWait, partiesMax)
  Atomics.store(made.words, header.waitsHigh, partiesMax)
  Atomics.store(made.words, header.nextPrimitive, 1)
  setEnvironmentData(arenaKey, made.buffer)
  isMadeHere = true
  return made
}

function open(inherited: unknown): Arena | undefined {
  return inherited instanceof SharedArrayBuffer ? opened(inherited) : undefined
}

function opened(buffer: SharedArrayBuffer): Arena {
  return { buffer, words: new Int32Array(buffer), bytes: new Uint8Array(buffer) }
}

const encoder = new TextEncoder()
const decoder = new TextDecoder()

/** Writes a text, cut to the available bytes. Its length is in the first two bytes. */
export function writeText({ bytes }: Arena, at: number, roomBytes: number, text: string): void {
  const encoded = encoder.encode(text).subarray(0, roomBytes - 2)
  bytes.set(encoded, at + 2)
  bytes[at] = encoded.length & 0xff
  bytes[at + 1] = encoded.length >> 8
}

export function readText({ bytes }: Arena, at: number, roomBytes: number): string {
  const length = Math.min(roomBytes - 2, (bytes[at] ?? 0) | ((bytes[at + 1] ?? 0) << 8))
  // Copied because TextDecoder refuses shared memory. A character that was cut in half decodes as a replacement
  // character.
  return decoder.decode(bytes.slice(at + 2, at + 2 + length))
}

export interface RowTable {
  /** Word of row 0. */
  readonly at: number
  readonly first: number
  readonly rows: number
  /** Rows are handed out in rotation among this many. Later rows are used only when all of these are taken. */
  readonly rotatingRows: number
  /** Words of the header. */
  readonly next: number
  readonly high: number
}

/**
 * Takes a free row by changing its first word from 0 to `taken`. Returns undefined if the table is full.
 *
 * The row is counted as possibly in use before it is taken, so it is found even if the thread is terminated right after
 * taking it.
 */
export function takeRow(words: Arena['words'], table: RowTable, taken: number): number | undefined {
  const { at, first, rows, rotatingRows, next, high } = table
  const start = Atomics.load(words, next) - first
  for (let tried = 0; tried < rows - first; tried++) {
    const row = first + (tried < rotatingRows ? (start + tried) % rotatingRows : tried)
    const word = at + row * wordsPerRow
    if (Atomics.load(words, word) !== 0) continue
    raise(words, high, row + 1)
    if (Atomics.compareExchange(words, word, 0, taken) !== 0) continue
    if (tried < rotatingRows) Atomics.store(words, next, first + ((row - first + 1) % rotatingRows))
    return row
  }
  return undefined
}

function raise(words: Int32Array<SharedArrayBuffer>, at: number, value: number): void {
  for (let seen = Atomics.load(words, at); seen < value;) {
    const before = Atomics.compareExchange(words, at, seen, value)
    if (before === seen) return
    seen = before
  }
}
