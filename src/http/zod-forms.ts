/**
 * Corrects zod's JSON Schemas where they do not describe the JSON forms of `plain-value.ts`: for the types that JSON
 * lacks, and for `undefined`, which is left out of an object and is `null` everywhere else.
 */
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { Capability } from '../kernel/capabilities/capability.ts'
import { plain } from '../core/node/local/plain-value.ts'
import { type JsonSchema, orNull, type Side, typeKeyword } from './json-schema.ts'
import { temporalTypes } from '../base/temporal.ts'

/** What zod documents for authors of libraries. Each type has only some of the fields of `def`. */
export interface ZodSchema extends StandardSchemaV1 {
  readonly _zod: {
    readonly def: Readonly<Record<'keyType' | 'valueType' | 'element' | 'innerType' | 'out' | 'left', ZodSchema>> & {
      readonly type: string
      readonly shape: Readonly<Record<string, ZodSchema>>
      readonly items: readonly ZodSchema[]
      readonly rest: ZodSchema | null
      readonly options: readonly ZodSchema[]
      readonly values: readonly unknown[]
      readonly defaultValue: unknown
      readonly checks?: readonly ZodSchema[]
      readonly pattern?: RegExp
    }
    readonly bag: { readonly Class?: unknown }
    /** What a lazy schema stands for. */
    readonly innerType: ZodSchema
    /** The schema of which this one is a copy, with a further check or a description. */
    readonly parent?: ZodSchema
  }
}

/** Returns a reference to the description of a part that zod does not describe itself. */
type Part = (schema: ZodSchema, role: string) => JsonSchema

const untyped = ['any', 'unknown', 'transform']

/** The keywords to add to zod's description. One that is undefined is removed. */
export function correctionOf(schema: ZodSchema, json: JsonSchema, side: Side, part: Part): JsonSchema {
  return { ...formOf(schema, json, side, part), ...(side === 'output' && withUndefinedParts(schema, json)) }
}

/** The description of a result or an item, which is `null` if its value is undefined. */
export function asItem(schema: ZodSchema, json: JsonSchema): JsonSchema {
  const allowsNull = [...untyped, 'void', 'undefined'].includes(internalsOf(schema).def.type)
  return !allowsNull && mayGiveUndefined(schema) ? orNull(json) : json
}

function formOf(schema: ZodSchema, json: JsonSchema, side: Side, part: Part): object | undefined {
  const { def } = internalsOf(schema)
  const instanceOf = classOf(schema)
  if (def.type === 'date' || instanceOf === Date) return { [typeKeyword]: 'date', type: 'string', format: 'date-time' }
  if (instanceOf === Capability) return { [typeKeyword]: 'capability', type: 'string', pattern: '^cap:' }
  if (instanceOf === URL) return { [typeKeyword]: 'url', type: 'string' }
  if (instanceOf === RegExp) return { [typeKeyword]: 'regexp', type: 'string', pattern: '^/.+/[a-z]*$' }
  if (instanceOf === Buffer) return { [typeKeyword]: 'buffer', type: 'string', contentEncoding: 'base64' }
  if (instanceOf === Uint8Array) return { [typeKeyword]: 'bytes', type: 'string', contentEncoding: 'base64' }
  const temporalType = temporalTypes.find((type) => instanceOf === Temporal[type])
  if (temporalType !== undefined) return { [typeKeyword]: temporalType, type: 'string' }
  switch (def.type) {
    case 'bigint':
      return { [typeKeyword]: 'bigint', type: side === 'input' ? ['string', 'integer'] : 'string', pattern: '^-?\\d+$' }
    case 'set':
      return { [typeKeyword]: 'set', type: 'array', items: part(def.valueType, 'item') }
    case 'map': {
      const prefixItems = [part(def.keyType, 'key'), part(def.valueType, 'value')]
      return { [typeKeyword]: 'map', type: 'array', items: { type: 'array', prefixItems, minItems: 2, maxItems: 2 } }
    }
    case 'void':
    case 'undefined':
      return literalOf(undefined)
    case 'nan':
      return literalOf(NaN)
    case 'literal':
      if (def.values.every((value) => plain(value, false) === value)) return undefined
      return { type: undefined, const: undefined, enum: undefined, anyOf: def.values.map(literalOf) }
    case 'default':
    case 'catch':
      if (json['default'] === undefined) return undefined
      return { default: plain(def.type === 'default' ? def.defaultValue : json['default'], false) }
    case 'string': {
      // A pattern of JSON Schema has no flags, so it would refuse text that the schema accepts.
      const hasFlags = def.checks?.some((check) => /[ims]/.test(internalsOf(check).def.pattern?.flags ?? ''))
      return hasFlags === true ? { pattern: undefined, allOf: undefined } : undefined
    }
    default:
      return undefined
  }
}

function literalOf(value: unknown): JsonSchema {
  if (value === undefined) return { [typeKeyword]: 'undefined', type: 'null' }
  const form = plain(value, false)
  if (form === value) return value === null ? { type: 'null' } : { type: typeof value, const: value }
  return { [typeKeyword]: typeof value === 'bigint' ? 'bigint' : 'number', type: 'string', const: form }
}

function withUndefinedParts(schema: ZodSchema, { required, items, prefixItems }: JsonSchema): object | undefined {
  const { def } = internalsOf(schema)
  switch (def.type) {
    case 'object':
    case 'record': {
      const always = required?.filter((key) => !mayGiveUndefined(def.shape?.[key] ?? def.valueType))
      return { required: always?.length === 0 ? undefined : always }
    }
    case 'array':
      return { items: items && asItem(def.element, items) }
    case 'tuple':
      return {
        prefixItems: prefixItems?.map((item, at) => asItem(def.items[at] as ZodSchema, item)),
        items: items && def.rest ? asItem(def.rest, items) : items,
      }
    default:
      return undefined
  }
}

/** In doubt it says yes. */
function mayGiveUndefined(schema: ZodSchema, seen = new Set<ZodSchema>()): boolean {
  if (seen.has(schema)) return false
  seen.add(schema)
  const internals = internalsOf(schema)
  const { def } = internals
  const also = (inner: ZodSchema): boolean => mayGiveUndefined(inner, seen)
  switch (def.type) {
    case 'custom':
      return classOf(schema) === undefined
    case 'literal':
      return def.values.includes(undefined)
    case 'union':
      return def.options.some(also)
    case 'intersection':
      return also(def.left)
    case 'pipe':
      return also(def.out)
    case 'lazy':
      return also(internals.innerType)
    case 'nullable':
    case 'readonly':
    case 'catch':
    case 'prefault':
      return also(def.innerType)
    default:
      return [...untyped, 'optional', 'void', 'undefined'].includes(def.type)
  }
}

/** The class of `z.instanceof`, which only the original schema records. */
function classOf(schema: ZodSchema): unknown {
  const { bag, parent } = internalsOf(schema)
  return parent === undefined || bag.Class !== undefined ? bag.Class : classOf(parent)
}

function internalsOf({ _zod: internals }: ZodSchema): ZodSchema['_zod'] {
  return internals
}
