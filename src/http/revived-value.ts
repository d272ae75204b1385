/**
 * Turns the JSON forms in an argument into the types that its schema asks for: the reverse of `plain-value.ts`.
 *
 * It checks only the length of a bigint. A part that does not have the form stays as it is, and the service's own schema refuses it.
 */
import { attempt } from '../base/thrown.ts'
import { depthMax } from '../base/codec/sendable.ts'
import { bigintOf } from '../base/exact-json.ts'
import { parseTemporal, type TemporalType, temporalTypes } from '../base/temporal.ts'
import { Capability } from '../kernel/capabilities/capability.ts'
import { isRecord, type JsonSchema, type MarkedType, typeKeyword } from './json-schema.ts'
import type { JsonSchemas } from './json-schemas.ts'

const instant = /^(\d{4}-\d\d-\d\d)T\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:\d\d)$/i

/** Returns undefined for a value that does not have its form. */
type Reviver = (value: unknown) => unknown

const temporalRevivers = Object.fromEntries(
  temporalTypes.map((type): [TemporalType, Reviver] => [type, (value) => parseTemporal(type, value)]),
) as Record<TemporalType, Reviver>

const revivers: Readonly<Record<Exclude<MarkedType, 'undefined'>, Reviver>> = {
  ...temporalRevivers,
  bytes(value) {
    if (typeof value !== 'string') return undefined
    // Node skips the characters that it does not know.
    const bytes = Buffer.from(value, 'base64')
    return bytes.toString('base64') === value ? new Uint8Array(bytes) : undefined
  },
  buffer(value) {
    const bytes = revivers.bytes(value) as Uint8Array | undefined
    return bytes && Buffer.from(bytes.buffer)
  },
  url: (value) => (typeof value === 'string' ? attempt(() => new URL(value)) : undefined),
  regexp(value) {
    const [, source, flags] = (typeof value === 'string' && /^\/(.+)\/([a-z]*)$/.exec(value)) || []
    return source === undefined ? undefined : attempt(() => new RegExp(source, flags))
  },
  bigint: (value) => (isWhole(value) ? bigintOf(String(value)) : undefined),
  date(value) {
    const day = typeof value === 'string' ? instant.exec(value)?.[1] : undefined
    if (day === undefined || Number.isNaN(Date.parse(value as string))) return undefined
    // JavaScript takes 30 February for a day in March.
    return new Date(day).toISOString().startsWith(day) ? new Date(value as string) : undefined
  },
  number: (value) => (['NaN', 'Infinity', '-Infinity'].includes(value as string) ? Number(value) : undefined),
  set: (value) => (Array.isArray(value) ? new Set(value) : undefined),
  map: (value) =>
    Array.isArray(value) && value.every((pair) => Array.isArray(pair) && pair.length === 2)
      ? new Map(value)
      : undefined,
  capability(value) {
    try {
      return typeof value === 'string' ? Capability.parse(value) : undefined
    } catch {
      return undefined
    }
  },
}

/** The exact parser leaves a long number such as 10^18 a double, because that prints with the same digits. */
function isWhole(value: unknown): boolean {
  return ['string', 'number', 'bigint'].includes(typeof value) && /^-?\d+$/.test(String(value))
}

/** @param isRounded - the application has parsed the body, so a long number may have lost digits. */
export function revived(
  value: unknown,
  schema: JsonSchema | undefined,
  schemas: JsonSchemas,
  isRounded: boolean,
  depth = 0,
): unknown {
  // The codec refuses what is nested deeper.
  if (schema === undefined || depth > depthMax) return value
  const members = schema.anyOf ?? schema.oneOf
  // A member that takes numbers would round a long one.
  const exact = typeof value === 'bigint' ? members?.find((each) => each[typeKeyword] === 'bigint') : undefined
  const real =
    value === null ? members?.find(({ type, [typeKeyword]: marked }) => type === 'null' && !marked) : undefined
  const chosen = exact ?? real ?? members?.find((each) => fits(value, each, schemas))
  let result = value
  for (const each of [schemas.referredBy(schema), chosen, ...(schema.allOf ?? [])])
    result = revived(result, each, schemas, isRounded, depth)
  const inner = (part: unknown, of: JsonSchema | undefined): unknown => revived(part, of, schemas, isRounded, depth + 1)
  const { prefixItems, items, properties = {}, additionalProperties, type, [typeKeyword]: marked } = schema
  if (Array.isArray(result)) result = result.map((item, index) => inner(item, prefixItems?.[index] ?? items))
  else if (isRecord(result))
    result = Object.fromEntries(
      Object.entries(result).map(([key, field]) => [
        key,
        inner(field, Object.hasOwn(properties, key) ? properties[key] : additionalProperties),
      ]),
    )
  if (marked === 'undefined') return result ?? undefined
  if (isRounded && typeof result === 'number' && !Number.isSafeInteger(result)) return result
  if (marked !== undefined) return revivers[marked](result) ?? result
  // The parser makes a bigint of a long whole number.
  return typeof result === 'bigint' && [type].flat().includes('number') && Number.isFinite(Number(result))
    ? Number(result)
    : result
}

/** Chooses among the members of a union. It looks at an object's fields but no deeper, so the work stays linear. */
function fits(value: unknown, schema: JsonSchema, schemas: JsonSchemas, isField = false): boolean {
  const also = (other: JsonSchema): boolean => fits(value, other, schemas, isField)
  const { type, required = [], properties = {}, [typeKeyword]: marked } = schema
  if (marked === 'undefined') return value === null
  if (marked !== undefined)
    return (
      (marked === 'bigint' ? isWhole(value) : revivers[marked](value) !== undefined) &&
      [undefined, String(value)].includes(schema['const'] as string)
    )
  const referred = schemas.referredBy(schema)
  if (referred !== undefined && !also(referred)) return false
  if ((schema.anyOf ?? schema.oneOf)?.some(also) === false) return false
  if (type !== undefined && ![type].flat().some((each) => isOfType(value, each))) return false
  if (schema.enum?.includes(value) === false || (schema['const'] ?? value) !== value) return false
  if (isField || !isRecord(value)) return true
  return (
    required.every((key) => Object.hasOwn(value, key)) &&
    Object.entries(properties).every(([key, of]) => !Object.hasOwn(value, key) || fits(value[key], of, schemas, true))
  )
}

function isOfType(value: unknown, type: string): boolean {
  if (type === 'null') return value === null
  if (type === 'array') return Array.isArray(value)
  if (type === 'object') return isRecord(value)
  if (type === 'integer') return Number.isInteger(value)
  return type === (typeof value === 'bigint' ? 'number' : typeof value)
}
