/** JSON Schema, as far as this folder reads it, and the keyword that marks a form which stands for another type. */
import type { TemporalType } from '../base/temporal.ts'

export const typeKeyword = 'x-cardumen-type'
export type MarkedType =
  | 'bytes'
  | 'buffer'
  | 'url'
  | 'regexp'
  | 'bigint'
  | 'date'
  | 'map'
  | 'set'
  | 'capability'
  | 'number'
  | 'undefined'
  | TemporalType

/** The keywords that this folder reads. A subschema may also be a boolean, which has none of them. */
export interface JsonSchema {
  readonly [keyword: string]: unknown
  readonly [typeKeyword]?: MarkedType
  readonly $ref?: string
  readonly type?: string | readonly string[]
  readonly enum?: readonly unknown[]
  readonly required?: readonly string[]
  readonly properties?: Readonly<Record<string, JsonSchema>>
  readonly additionalProperties?: JsonSchema
  readonly prefixItems?: readonly JsonSchema[]
  readonly items?: JsonSchema
  readonly anyOf?: readonly JsonSchema[]
  readonly oneOf?: readonly JsonSchema[]
  readonly allOf?: readonly JsonSchema[]
}

export type Side = 'input' | 'output'

export function orNull(schema: JsonSchema): JsonSchema {
  return { anyOf: [schema, { type: 'null' }] }
}

/** Whether the value has the type `object` of JSON Schema. */
export function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype
}
