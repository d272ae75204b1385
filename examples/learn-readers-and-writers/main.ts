/**
 * Readers and writers (Courtois, Heymans and Parnas, 1971): many may read a page at once, but a writer must be alone.
 *
 * Shows what goes wrong without a lock, then that an `RWLock` lets readers in together and writers alone, and last what its
 * preference decides: who goes first when a reader is inside, and a writer, another reader and another writer come.
 *
 * A thread can be preempted anywhere, but rarely at the point that matters. So this program decides who runs when: it starts the next
 * thread only when the previous one has ended or is blocked.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { Event, reportThreads, RWLock, SharedArray, Thread } from 'cardumen/threads'
import type { Room } from './work.ts'

const work = new URL('./work.ts', import.meta.url)
const lookEveryMs = 5

/** Starts a thread and waits until it has ended or is blocked. */
async function start<Result>(functionName: string, name: string, ...args: unknown[]): Promise<Thread<Result>> {
  const thread = new Thread<Result>(work, functionName, { name, args })
  thread.start()
  while (thread.isAlive && !(await isBlocked(name))) await sleep(lookEveryMs)
  return thread
}

/** A blocked thread cannot report its state, so this reads the report of all threads. */
async function isBlocked(name: string): Promise<boolean> {
  return (await reportThreads()).includes(`thread "${name}"  blocked`)
}

/** A writer stops in the middle of the page, and three readers come. @returns how many of them saw it half written. */
async function sawHalfWritten(lock: RWLock | undefined): Promise<number> {
  const page = new SharedArray('int32', 64)
  const goOn = new Event()
  const writer = await start('writePage', 'writer', page, lock, goOn)
  const readers: Thread<boolean>[] = []
  for (const number of [1, 2, 3]) readers.push(await start('readPage', `reader ${number}`, page, lock))
  goOn.set()
  await writer.joinAsync()
  const saw = await Promise.all(readers.map((reader) => reader.joinAsync()))
  return saw.filter(Boolean).length
}

async function readersTogether(): Promise<void> {
  const lock = new RWLock({ name: 'page' })
  const room: Room = { lock, inside: new SharedArray('int32', 4), letGo: new Event() }
  const readers: Thread[] = []
  for (const number of [1, 2, 3]) readers.push(await start('readInside', `reader ${number}`, room, number))
  console.log(`readers inside at once: ${room.inside.load(0)}; a writer could enter now: ${lock.tryAcquireWrite()}`)
  room.letGo.set()
  await Promise.all(readers.map((reader) => reader.joinAsync()))
}

/** Reader 1 stays inside until the others have arrived, one by one. @returns the order in which they entered. */
async function orderWith(prefer: 'readers' | 'writers' | 'fair'): Promise<string[]> {
  const names = ['reader 1', 'writer 1', 'reader 2', 'writer 2']
  const room: Room = {
    lock: new RWLock({ prefer }),
    inside: new SharedArray('int32', names.length + 1),
    letGo: new Event(),
  }
  const threads = [await start('readInside', 'reader 1', room, 0)]
  threads.push(await start('write', 'writer 1', room, 1))
  threads.push(await start('read', 'reader 2', room, 2))
  threads.push(await start('write', 'writer 2', room, 3))
  room.letGo.set()
  await Promise.all(threads.map((thread) => thread.joinAsync()))
  return room.inside.slice(1).map((number) => names[number] ?? '')
}

console.log(`without a lock, readers who saw the page half written: ${await sawHalfWritten(undefined)} of 3`)
console.log(`with an RWLock, readers who saw the page half written: ${await sawHalfWritten(new RWLock())} of 3`)
await readersTogether()
for (const prefer of ['readers', 'writers', 'fair'] as const)
  console.log(`prefer ${prefer.padEnd(8)} ${(await orderWith(prefer)).join(', ')}`)
