/**
 * Keeps a stored file from being garbage-collected while a durable run refers to it, for example in a job's arguments.
 *
 * A file is referred to by a *capability*, a token that names it and grants rights to it. The *collector* deletes files
 * whose capability is stored nowhere. It notices newly stored ones by watching the engine's log of changed keys, but
 * writes to runs do not appear in that log. So every write to a run is scanned here. If it contains capabilities, the
 * transaction also puts their beginnings under one ordinary key, where the collector sees them.
 *
 * Such a beginning is a *mention*. It has the version, a random port of 16 bytes, and an object number of 16 bytes
 * whose first 9 are zero, either as bytes or in base64. It grants no rights. Other data that looks like one costs only
 * the put.
 */
import { concatBytes } from '../base/bytes.ts'
import { toUtf8 } from '../base/text.ts'
import type { CheckedTransaction } from './checked-transaction.ts'
import type { RunWrite } from './run-store.ts'

/**
 * The key under which mentions are put. Only the write matters: the value that stays there protects no file. The
 * collector empties it when no run mentions a file or a directory.
 */
export const runMentionsKey = 'file-upkeep/mentioned'

const none = new Uint8Array(0)
const letterA = 0x41
const asBytes = { first: 1, zero: 0, zerosStart: 17, zerosEnd: 26, length: 33 }
const inBase64 = { first: letterA, zero: letterA, zerosStart: 23, zerosEnd: 34, length: 44 }
/**
 * A match with more zeros than this in its port is ignored. A random port never has so many, but an array of small
 * numbers does.
 */
const portZerosMax = 11

/**
 * Adds the put of the mentions, if there are any. It does not count towards the limits of the transaction, since the
 * caller knows nothing of it.
 */
export function withRunMentions(checked: CheckedTransaction): CheckedTransaction {
  const { transaction, sizeBytes } = checked
  if (transaction.runs === undefined) return checked
  const value = transaction.mentions ?? mentionsIn(transaction.runs)
  if (value.length === 0) return checked
  return {
    transaction: { ...transaction, then: [...transaction.then, { kind: 'put', key: runMentionsKey, value }] },
    sizeBytes: sizeBytes + value.length,
  }
}

/** All mentions in these writes, concatenated. */
export function mentionsIn(writes: readonly RunWrite[]): Uint8Array {
  const mentions: Uint8Array[] = []
  for (const write of writes) findInWrite(write, mentions)
  return mentions.length === 0 ? none : concatBytes(mentions)
}

export function hasMention(bytes: Uint8Array): boolean {
  const mentions: Uint8Array[] = []
  findInBytes(bytes, mentions)
  return mentions.length > 0
}

function findInWrite({ key, put, parts = [] }: RunWrite, mentions: Uint8Array[]): void {
  if (put !== undefined) findInBytes(put.details, mentions)
  if (put?.input !== undefined) {
    findInBytes(put.input, mentions)
    findInName(key, mentions)
    findInName(put.facts.group, mentions)
  }
  // A worker may add the tags of its defaults.
  put?.facts.tags?.forEach((tag) => findInName(tag, mentions))
  for (const { name, value } of parts) {
    if (value === undefined) continue
    findInName(name, mentions)
    findInBytes(value, mentions)
  }
}

function findInName(name: string, mentions: Uint8Array[]): void {
  if (name.includes('cap:')) findInBytes(toUtf8(name), mentions)
}

function findInBytes(bytes: Uint8Array, mentions: Uint8Array[]): void {
  findShape(asBytes, bytes, mentions)
  findShape(inBase64, bytes, mentions)
}

function findShape(shape: typeof asBytes, bytes: Uint8Array, mentions: Uint8Array[]): void {
  const { first, zero, zerosStart, zerosEnd, length } = shape
  const zeroCount = zerosEnd - zerosStart
  const lastStart = bytes.length - length
  for (let at = 0; at <= lastStart; at++) {
    // One byte that is not a zero rules out every start whose zeros would include it.
    if (bytes[at + zerosEnd - 1] !== zero) at += zeroCount - 1
    else if (
      bytes[at] === first &&
      countOf(zero, bytes, at + zerosStart, at + zerosEnd) === zeroCount &&
      countOf(zero, bytes, at + 1, at + zerosStart) <= portZerosMax
    )
      mentions.push(bytes.subarray(at, at + length))
  }
}

function countOf(wanted: number, bytes: Uint8Array, start: number, end: number): number {
  let count = 0
  for (let at = start; at < end; at++) if (bytes[at] === wanted) count++
  return count
}
