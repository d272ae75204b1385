/**
 * Describes each kind of primitive as a resource of a wait-for graph: how many units it has, who holds them, and who
 * could return one.
 *
 * A lock has one unit. Units of a semaphore are recorded with the parties that took them. A reader of a read-write lock
 * has one unit, and a writer has all. The missing units of a barrier belong to the parties that have used it before and
 * have not arrived now. The runner of a `Once` has its unit until it is done. For the other kinds it is not known which
 * party will set, notify or send, so any party may provide them. As a result, no deadlock over them is reported as
 * certain while any party can go on, and none is missed once no party can.
 */
import type { Holder, Resource } from '../../protocols/deadlock/wait-graph.ts'
import { arena } from '../memory/arena.ts'
import { ownWordsAt, type PrimitiveKind } from '../memory/primitives.ts'
import { word as barrierWord } from '../waiting/barrier-phase.ts'
import { ownerOfLock } from '../waiting/lock.ts'
import { runnerOf } from '../waiting/once.ts'
import { flags, word as semaphoreWord } from '../waiting/semaphore.ts'
import { mode, preferences, sharesMax, word as sharesWord, writerOf } from '../waiting/reader-writer-lock.ts'

export interface Shape extends Pick<Resource, 'kind' | 'providers' | 'isFair' | 'holders' | 'available'> {
  /** Units that a wait needs, by the mode in its row. */
  readonly unitsFor: (mode: number) => number
}

type Waiters = readonly { readonly party: number }[]

/** `recorded` has the primitive's entries in the holdings of all parties. */
export function shapeOf(kind: PrimitiveKind, index: number, recorded: readonly Holder[], waiters: Waiters): Shape {
  switch (kind) {
    case 'lock':
    case 'reentrant lock':
      return heldByOne('lock', ownerOfLock(index), false)
    case 'fair lock':
      return heldByOne('lock', ownerOfLock(index), true)
    case 'once':
      return heldByOne('once', runnerOf(index), false)
    case 'semaphore':
      return semaphore(index, recorded)
    case 'read-write lock':
      return readWriteLock(index, recorded)
    case 'resources':
      return resources(recorded)
    case 'barrier':
      return barrier(index, recorded, new Set(waiters.map(({ party }) => party)))
    case 'event':
    case 'condition':
    case 'channel':
      return givenByAnyone(kind)
    default:
      return givenByAnyone('other')
  }
}

function heldByOne(kind: Resource['kind'], owner: number, isFair: boolean): Shape {
  const holders = owner === 0 ? [] : [{ party: owner, count: 1 }]
  return { kind, providers: 'holders', isFair, holders, available: 1 - holders.length, unitsFor: one }
}

/** A semaphore that started without units is a signal: its units belong to no party. */
function semaphore(index: number, holders: readonly Holder[]): Shape {
  const options = ownWord(index, semaphoreWord.flags)
  return {
    kind: 'semaphore',
    providers: (options & flags.recovers) === 0 ? 'anyone' : 'usually-holders',
    isFair: (options & flags.fair) !== 0,
    holders,
    available: ownWord(index, semaphoreWord.units),
    unitsFor: (count) => count,
  }
}

/**
 * The queue counts as fair unless readers are preferred: with preferred writers, a reader that came after a waiting
 * writer waits for it, and one that came before it is served soon anyway.
 */
function readWriteLock(index: number, readers: readonly Holder[]): Shape {
  const writer = writerOf(index)
  const holders = writer === 0 ? readers : [{ party: writer, count: sharesMax }]
  const taken = holders.reduce((sum, { count }) => sum + count, 0)
  return {
    kind: 'reader-writer-lock',
    providers: 'holders',
    isFair: preferences[ownWord(index, sharesWord.preference)] !== 'readers',
    holders,
    available: Math.max(0, sharesMax - taken),
    unitsFor: (wanted) => (wanted === mode.write ? sharesMax : 1),
  }
}

/**
 * It is not known here what the banker will grant next, only that units are returned by their holders alone. A party
 * that was just granted units may not have recorded them yet, so deadlocks over resources are at most suspected.
 */
function resources(holders: readonly Holder[]): Shape {
  const available = holders.length === 0 ? 1 : 0
  return { kind: 'resources', providers: 'usually-holders', isFair: false, holders, available, unitsFor: one }
}

/**
 * The missing parties are known only if all parties have used the barrier before; even then a different party may
 * arrive instead.
 */
function barrier(index: number, known: readonly Holder[], arrived: ReadonlySet<number>): Shape {
  if (known.length !== ownWord(index, barrierWord.parties)) return givenByAnyone('barrier')
  const holders = known.filter(({ party }) => !arrived.has(party))
  const unitsFor = (): number => Math.max(1, holders.length)
  return { kind: 'barrier', providers: 'usually-holders', isFair: false, holders, available: 0, unitsFor }
}

function givenByAnyone(kind: Resource['kind']): Shape {
  return { kind, providers: 'anyone', isFair: false, holders: [], available: 0, unitsFor: one }
}

function one(): number {
  return 1
}

function ownWord(index: number, word: number): number {
  return Atomics.load(arena().words, ownWordsAt(index) + word)
}
