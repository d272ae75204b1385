/**
 * Writes a result as JSON that its JSON Schema allows, so that a generated client can read it.
 *
 * The forms are those of `plain-value.ts`. The schema decides only for the few values whose form it may exclude: a bigint
 * becomes a number where the schema wants one, and a value that has no allowed form is an error.
 */
import { exactJsonOf } from '../base/exact-json.ts'
import { refused } from '../base/schema-check.ts'
import { plain } from '../core/node/local/plain-value.ts'
import { isRecord, type JsonSchema, typeKeyword } from './json-schema.ts'
import type { JsonSchemas } from './json-schemas.ts'

/** A part of a result. Its schemas are looked up only when a value needs them. */
interface JsonPosition {
  readonly value: unknown
  readonly parent?: JsonPosition
  readonly key?: string | number
  /** Without references or unions; the value fits one of them. */
  alternatives?: readonly JsonSchema[]
}

const anyJson: JsonSchema = {}

export class ResultWriter {
  readonly #subject: string
  readonly #schemas: JsonSchemas
  readonly #alternatives: readonly JsonSchema[]
  #hasBigint = false

  /** @param subject - `service.operation`. */
  constructor(subject: string, schema: JsonSchema | undefined, schemas: JsonSchemas) {
    this.#subject = subject
    this.#schemas = schemas
    this.#alternatives = this.#flattened(schema ?? anyJson)
  }

  /** @throws CardumenError `output-refused`. */
  jsonOf(value: unknown): string {
    const form = this.#formAt({ value, alternatives: this.#alternatives })
    return this.#hasBigint ? exactJsonOf(form) : JSON.stringify(form)
  }

  #formAt(position: JsonPosition): unknown {
    const { value } = position
    if (typeof value === 'bigint') return this.#bigintAt(position, value)
    const isList = Array.isArray(value) || value instanceof Set || value instanceof Map
    if (isList)
      return Array.from(value as Iterable<unknown>, (item, key) => this.#formAt({ value: item, parent: position, key }))
    if (isRecord(value)) return this.#recordAt(position, value)
    // A capability in a result is meant for the caller, so it is given as its text.
    const form = plain(value, true)
    const isOdd = value instanceof Date ? !/^\d{4}-/.test(String(form)) : typeof value !== 'object' && form !== value
    if (!isOdd || this.#alternativesAt(position).some((schema) => allows(schema, form))) return form
    const what = value instanceof Date ? 'a date that is invalid, or outside the years 0 to 9999' : String(value)
    const why = `${pathOf(position)} is ${what}, which its JSON Schema excludes`
    throw refused({ code: 'output-refused', executed: 'yes', subject: this.#subject }, why)
  }

  #recordAt(position: JsonPosition, record: Readonly<Record<string, unknown>>): object {
    const isRequired = (key: string): boolean =>
      this.#containersAt(position).every(({ required }) => required?.includes(key) === true)
    return Object.fromEntries(
      Object.entries(record)
        .filter(([key, value]) => value !== undefined || isRequired(key))
        .map(([key, value]) => [key, this.#formAt({ value, parent: position, key })]),
    )
  }

  /** Where any JSON is allowed, a long number of an argument has become a bigint, and goes back as it came. */
  #bigintAt(position: JsonPosition, value: bigint): bigint | string {
    const alternatives = this.#alternativesAt(position)
    const digits = String(value)
    if (alternatives.some((each) => each[typeKeyword] === 'bigint' || this.#schemas.isGap(each))) return digits
    const isNumber = alternatives.some(isUntyped)
      ? !Number.isSafeInteger(Number(value))
      : alternatives.some(({ type }) => [type].flat().some((each) => each === 'integer' || each === 'number'))
    this.#hasBigint ||= isNumber
    return isNumber ? value : digits
  }

  #alternativesAt(position: JsonPosition): readonly JsonSchema[] {
    const { parent, key = '' } = position
    return (position.alternatives ??= this.#containersAt(parent as JsonPosition).flatMap((container) => {
      if (this.#schemas.isGap(container)) return [container]
      const { prefixItems, items, properties = {}, additionalProperties } = container
      if (typeof key === 'number') return this.#flattened(prefixItems?.[key] ?? items ?? anyJson)
      return this.#flattened((Object.hasOwn(properties, key) ? properties[key] : additionalProperties) ?? anyJson)
    }))
  }

  /** The alternatives that may describe a list or an object. Constant fields tell the members of a union apart. */
  #containersAt(position: JsonPosition): readonly JsonSchema[] {
    const { value } = position
    const mayFit = ({ type, properties = {} }: JsonSchema): boolean =>
      [type ?? ['object', 'array']].flat().includes(isRecord(value) ? 'object' : 'array') &&
      Object.entries(properties).every(([key, { const: constant }]) => {
        const field = (value as Readonly<Record<string, unknown>>)[key]
        return constant === undefined || field === undefined || constant === plain(field, true)
      })
    const fitting = [...new Set(this.#alternativesAt(position))].filter(mayFit)
    return fitting.length === 0 ? [anyJson] : fitting
  }

  #flattened(schema: JsonSchema, seen = new Set<JsonSchema>()): readonly JsonSchema[] {
    if ((schema as unknown) === false || seen.has(schema)) return []
    seen.add(schema)
    const referred = this.#schemas.referredBy(schema)
    const inner = referred ? [referred] : (schema.anyOf ?? schema.oneOf ?? (schema.type ? undefined : schema.allOf))
    return inner?.flatMap((each) => this.#flattened(each, seen)) ?? [schema]
  }
}

function allows(schema: JsonSchema, form: unknown): boolean {
  if (isUntyped(schema)) return true
  if (schema['const'] !== undefined) return schema['const'] === form
  if (schema.enum !== undefined) return schema.enum.includes(form)
  const isAnyText = schema['format'] === undefined && schema[typeKeyword] === undefined
  return [schema.type].flat().includes(form === null ? 'null' : isAnyText ? 'string' : '')
}

function isUntyped({ type, enum: choices, const: constant }: JsonSchema): boolean {
  return type === undefined && choices === undefined && constant === undefined
}

function pathOf({ parent, key }: JsonPosition): string {
  return parent === undefined ? 'result' : pathOf(parent) + (typeof key === 'number' ? `[${key}]` : `.${key}`)
}
