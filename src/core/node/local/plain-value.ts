/**
 * Converts a value from another member to one that JSON can represent. Types that JSON lacks are approximated.
 *
 * Bytes become base64, maps and sets become lists, large integers, URLs, patterns and Temporal's values become strings. Capabilities are redacted, as in logs,
 * since output is often saved; their secret text is included only on request. The result is for reading and for scripts: it
 * can be converted back only with a schema (`src/http/revived-value.ts`).
 */
import { Capability } from '../../../kernel/capabilities/capability.ts'
import { temporalTypeOf } from '../../../base/temporal.ts'

export function plain(
  value: unknown,
  withSecrets: boolean,
  factsOf = ({ name, message }: Error): object => ({ name, message }),
): unknown {
  const inner = (each: unknown): unknown => plain(each, withSecrets, factsOf)
  if (value === undefined) return null
  if (typeof value === 'bigint') return value.toString()
  if (typeof value === 'number' && !Number.isFinite(value)) return String(value)
  if (value === null || typeof value !== 'object') return value
  if (value instanceof Capability) return withSecrets ? Capability.toText(value) : value.toString()
  if (value instanceof Uint8Array) return Buffer.from(value).toString('base64')
  if (value instanceof Date) return Number.isNaN(value.getTime()) ? null : value.toISOString()
  if (value instanceof URL || value instanceof RegExp || temporalTypeOf(value) !== undefined) return String(value)
  if (value instanceof Error) return inner(factsOf(value))
  if (value instanceof Map) return [...value].map(([key, each]) => [inner(key), inner(each)])
  if (value instanceof Set) return [...value].map(inner)
  if (Array.isArray(value)) return value.map(inner)
  return Object.fromEntries(
    Object.entries(value)
      .filter(([, each]) => each !== undefined)
      .map(([name, each]) => [name, inner(each)]),
  )
}
