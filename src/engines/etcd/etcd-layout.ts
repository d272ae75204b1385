/**
 * What the engine keeps in etcd, under the data prefix of its address, and how etcd's numbers become the engine's.
 *
 *     system               the `SystemRecord`, as JSON; every write is conditional on its revision
 *     rows/<key>           the engine's entries, with their values unchanged
 *     writers/<id>         the last group of writes of one engine object, under a lease (`fenced-writes.ts`)
 *     holders/<host>/<id>  the process that holds a lease, under that lease (`host-deaths.ts`)
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { attempt } from '../../base/thrown.ts'
import type { LeaseId } from '../../platform/engine.ts'
import { firstFormat, systemFormat } from '../system-format.ts'
import type { EtcdAddress } from './etcd-address.ts'

export interface SystemRecord {
  readonly format: number
  readonly systemId: string
  /** Added to etcd's revisions, so that those of a system that was moved here continue above its earlier ones. */
  readonly revisionOffset: number
  /** The rows were written before this record, so watches cannot start earlier. */
  readonly restored?: boolean
  /** A sentence that says why the system must not be opened, for example because it was moved. */
  readonly closed?: string
}

export type Layout = Readonly<Record<'system' | 'rows' | 'writers' | 'holders', string>>

export function layoutOf({ dataPrefix }: EtcdAddress): Layout {
  return {
    system: `${dataPrefix}system`,
    rows: `${dataPrefix}rows/`,
    writers: `${dataPrefix}writers/`,
    holders: `${dataPrefix}holders/`,
  }
}

/** @throws CardumenError `state-newer`, `state-damaged`. */
export function parseSystemRecord(value: Buffer, address: EtcdAddress): SystemRecord {
  const record = objectIn<SystemRecord>(value)
  const { format, systemId, revisionOffset } = record
  if (typeof format === 'number' && format > systemFormat) {
    const message = `The system ${address.prefix} in etcd has format ${format}; this version reads format ${systemFormat}.`
    throw new CardumenError('state-newer', message, { hint: 'Upgrade Cardumen on this host.' })
  }
  const hasFormat = typeof format === 'number' && Number.isInteger(format) && format >= firstFormat
  if (hasFormat && typeof systemId === 'string' && Number.isSafeInteger(revisionOffset)) return record as SystemRecord
  throw new CardumenError('state-damaged', `The key ${layoutOf(address).system} in etcd does not describe a system.`, {
    hint: 'Choose another prefix, or restore a backup.',
  })
}

/** Has no fields if the value is not a JSON object. */
export function objectIn<Shape>(value: Buffer): { readonly [Field in keyof Shape]?: unknown } {
  return { ...attempt(() => JSON.parse(value.toString()) as object) }
}

/** The hexadecimal form, which `etcdctl` also uses. */
export function leaseIdOf(number: bigint): LeaseId {
  return number.toString(16).padStart(16, '0')
}

/** Any other text becomes a number that etcd never grants by itself. */
export function leaseNumberOf(id: LeaseId): bigint {
  return (/^[0-7][0-9a-f]{15}$/.test(id) && BigInt(`0x${id}`)) || -1n
}
