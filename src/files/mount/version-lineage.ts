/** What mounts record with each version, so that they can tell a changed file from a replaced one. */
import { sha256 } from '@noble/hashes/sha2.js'
import { toUtf8 } from '../../base/text.ts'
import { attempt } from '../../base/thrown.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import type { FileStat } from '../storage/interface.ts'
import type { Attempt, Stamp } from './unsaved-changes.ts'

const stampsMax = 16

interface Lineage {
  /** The same in all versions that mounts make from one file, under any name. */
  readonly file: string
  /** Changes when bytes are overwritten or cut off, but not when they are added. */
  readonly edition: string
  /** The last changes of the latest writers, newest first. They show whether a put without an answer took effect. */
  readonly stamps: readonly Stamp[]
}

/** A version without a recorded lineage begins its own. */
export function lineageOf({ lineage, capability }: FileStat): Lineage {
  const fields: unknown = lineage && attempt(() => JSON.parse(lineage) as unknown)
  const [file, edition, ...stamps] = Array.isArray(fields) ? (fields as unknown[]) : []
  if (typeof file === 'string' && typeof edition === 'string' && stamps.every(Array.isArray))
    return { file, edition, stamps: stamps as unknown as Stamp[] }
  return { file: identityOf(capability), edition: '', stamps: [] }
}

export function lineageAfter(version: FileStat, stamp: Stamp, keepsBytes: boolean): string {
  const { file, edition, stamps } = lineageOf(version)
  const others = stamps.filter(([writer]) => writer !== stamp[0]).slice(0, stampsMax - 1)
  return JSON.stringify([file, keepsBytes ? edition : stamp.join('.'), stamp, ...others])
}

export function includes(version: FileStat, [writer, number]: Stamp): boolean {
  return lineageOf(version).stamps.some((stamp) => stamp[0] === writer && stamp[1] >= number)
}

/** Whether the version still has a stamp of every writer that came after the attempt's base. */
export function remembersSince(version: FileStat, { file, lastStamp }: Attempt): boolean {
  const { file: own, stamps } = lineageOf(version)
  return own === file && (stamps.length < stampsMax || stamps.some((stamp) => stamp.join() === lastStamp?.join()))
}

export function isSameLineage(one: FileStat, other: FileStat): boolean {
  return lineageOf(one).file === lineageOf(other).file
}

/** Whether `later` was made from `earlier` without changing any of its bytes. */
export function isExtensionOf(later: FileStat, earlier: FileStat): boolean {
  return (
    later.lineage !== undefined &&
    later.sizeBytes >= earlier.sizeBytes &&
    isSameLineage(later, earlier) &&
    lineageOf(later).edition === lineageOf(earlier).edition
  )
}

export function identityOf(capability: Capability): string {
  const { port, object } = Capability.partsOf(capability)
  return `${port}/${object}`
}

export function shortHashOf(text: string): string {
  return sha256(toUtf8(text)).subarray(0, 8).toHex()
}
