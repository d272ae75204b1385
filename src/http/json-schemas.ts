/**
 * The JSON Schemas of a service's arguments and results, from Standard JSON Schema (`~standard.jsonSchema`).
 *
 * They describe the JSON forms of `plain-value.ts`. A form that stands for another type, such as a string for a Date, is
 * marked with `x-cardumen-type`, which `revived-value.ts` follows. The standard has no word for those types, so they are
 * recognised only in zod's schemas. A schema that cannot describe itself becomes one that allows any JSON.
 */
import type { StandardJSONSchemaV1, StandardSchemaV1 } from '@standard-schema/spec'
import { messageOf } from '../base/thrown.ts'
import { Capability } from '../kernel/capabilities/capability.ts'

export const typeKeyword = 'x-cardumen-type'
export type MarkedType = 'bytes' | 'bigint' | 'date' | 'map' | 'set' | 'capability'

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

type Side = 'input' | 'output'

/** What zod documents for authors of libraries. */
interface ZodInternals {
  readonly def: { readonly type: string; readonly keyType: StandardSchemaV1; readonly valueType: StandardSchemaV1 }
  readonly bag: { readonly Class?: unknown }
  /** The schema of which this one is a copy, with a further check or a description. */
  readonly parent?: { readonly _zod: ZodInternals }
}

const refStart = '#/components/schemas/'

export class JsonSchemas {
  /** By name, as `components.schemas` of an OpenAPI document. */
  readonly components: Record<string, JsonSchema> = {}
  /** A sentence for each schema that could not describe itself. */
  readonly gaps: string[] = []
  readonly #refs = { input: new Map<object, JsonSchema>(), output: new Map<object, JsonSchema>() }

  /** Returns a reference to the schema's component, which gets `wanted` as its name if it is new. */
  add(schema: StandardSchemaV1, side: Side, wanted: string): JsonSchema {
    const known = this.#refs[side].get(schema)
    if (known !== undefined) return known
    const name = this.#reserve(wanted)
    const ref = { $ref: refStart + name }
    this.#refs[side].set(schema, ref)
    try {
      this.#store(name, this.#convert(schema, side, name))
    } catch (error) {
      const gap = `${name} is described as any JSON: ${messageOf(error)}`
      this.gaps.push(gap)
      this.components[name] = { description: `${gap}. The service still checks it.` }
    }
    return ref
  }

  /** The schema that `$ref` leads to, if there is one. */
  referredBy({ $ref }: JsonSchema): JsonSchema | undefined {
    return $ref === undefined ? undefined : this.components[$ref.slice(refStart.length)]
  }

  #reserve(wanted: string): string {
    let name = wanted.replace(/[^\w.-]/g, '_')
    while (name in this.components) name += '_'
    this.components[name] = {}
    return name
  }

  #convert(schema: StandardSchemaV1, side: Side, name: string): JsonSchema {
    const { vendor, jsonSchema } = schema['~standard'] as Partial<StandardJSONSchemaV1.Props>
    if (jsonSchema === undefined) throw new Error(`its schema, from ${vendor}, has no Standard JSON Schema`)
    const override = (found: { zodSchema: { _zod: ZodInternals }; jsonSchema: object }): void => {
      const { _zod: internals } = found.zodSchema
      Object.assign(found.jsonSchema, this.#formOf(internals, side, name))
    }
    const libraryOptions = vendor === 'zod' ? { unrepresentable: 'any', override } : {}
    return jsonSchema[side]({ target: 'draft-2020-12', libraryOptions })
  }

  #formOf(internals: ZodInternals, side: Side, name: string): JsonSchema | undefined {
    const { def } = internals
    const instanceOf = classOf(internals)
    const part = (schema: StandardSchemaV1, role: string): JsonSchema => this.add(schema, side, `${name}.${role}`)
    if (def.type === 'date' || instanceOf === Date)
      return { [typeKeyword]: 'date', type: 'string', format: 'date-time' }
    if (def.type === 'bigint')
      return { [typeKeyword]: 'bigint', type: side === 'input' ? ['string', 'integer'] : 'string', pattern: '^-?\\d+$' }
    if (def.type === 'set') return { [typeKeyword]: 'set', type: 'array', items: part(def.valueType, 'item') }
    if (def.type === 'map') {
      const prefixItems = [part(def.keyType, 'key'), part(def.valueType, 'value')]
      return { [typeKeyword]: 'map', type: 'array', items: { type: 'array', prefixItems, minItems: 2, maxItems: 2 } }
    }
    if (instanceOf === Capability) return { [typeKeyword]: 'capability', type: 'string', pattern: '^cap:' }
    if (instanceOf === Uint8Array) return { [typeKeyword]: 'bytes', type: 'string', contentEncoding: 'base64' }
    return undefined
  }

  /** References in a schema start at its own root. In a document they start at the document's, so definitions move there. */
  #store(name: string, { $schema: _, $id: _id, $defs = {}, ...root }: JsonSchema): void {
    const definitions = Object.entries($defs as Record<string, JsonSchema>)
    const parts = [
      { from: '#', to: name, schema: root },
      ...definitions.map(([key, schema]) => ({
        from: `#/$defs/${key.replaceAll('~', '~0').replaceAll('/', '~1')}`,
        to: this.#reserve(`${name}.${key}`),
        schema,
      })),
    ]
    const moved = new Map<unknown, string>(parts.map(({ from, to }) => [from, refStart + to]))
    const withMovedRefs = (key: string, value: unknown): unknown => (key === '$ref' && moved.get(value)) || value
    for (const { to, schema } of parts)
      this.components[to] = JSON.parse(JSON.stringify(schema, withMovedRefs)) as JsonSchema
  }
}

/** The class of `z.instanceof`, which only the original schema records. */
function classOf({ bag, parent }: ZodInternals): unknown {
  if (parent === undefined || bag.Class !== undefined) return bag.Class
  const { _zod: original } = parent
  return classOf(original)
}
