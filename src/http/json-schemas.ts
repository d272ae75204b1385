/**
 * The JSON Schemas of a service's arguments and results, from Standard JSON Schema (`~standard.jsonSchema`).
 *
 * They describe the JSON forms of `plain-value.ts`. A form that stands for another type, such as a string for a Date, is
 * marked with `x-cardumen-type`, which `revived-value.ts` follows. The standard has no word for those types, so they are
 * recognised only in zod's schemas (`zod-forms.ts`). A schema that cannot describe itself becomes one that allows any JSON.
 */
import type { StandardJSONSchemaV1, StandardSchemaV1 } from '@standard-schema/spec'
import { messageOf } from '../base/thrown.ts'
import { type JsonSchema, orNull, type Side } from './json-schema.ts'
import { asItem, correctionOf, type ZodSchema } from './zod-forms.ts'

const refStart = '#/components/schemas/'

export class JsonSchemas {
  /** By name, as `components.schemas` of an OpenAPI document. */
  readonly components: Record<string, JsonSchema> = {}
  /** A sentence for each schema that could not describe itself. */
  readonly gaps: string[] = []
  readonly #undescribed = new Set<JsonSchema>()
  readonly #refs = { input: new Map<object, JsonSchema>(), output: new Map<object, JsonSchema>() }

  /** Returns a schema that refers to the component, which gets `wanted` as its name if it is new. */
  add(schema: StandardSchemaV1, side: Side, wanted: string): JsonSchema {
    const known = this.#refs[side].get(schema)
    if (known !== undefined) return known
    const name = this.#reserve(wanted)
    const own = { $ref: refStart + name }
    const ref = side === 'output' ? resultOf(schema, own) : own
    this.#refs[side].set(schema, ref)
    try {
      this.#store(name, this.#convert(schema, side, name))
    } catch (error) {
      const gap = `${name} is described as any JSON: ${messageOf(error)}`
      this.gaps.push(gap)
      this.#undescribed.add((this.components[name] = { description: `${gap}. The service still checks it.` }))
    }
    return ref
  }

  /** Whether the component stands for a schema that could not describe itself. */
  isGap(component: JsonSchema): boolean {
    return this.#undescribed.has(component)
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
    const part = (inner: ZodSchema, role: string): JsonSchema => this.add(inner, side, `${name}.${role}`)
    const override = (found: { zodSchema: ZodSchema; jsonSchema: JsonSchema }): void =>
      void Object.assign(found.jsonSchema, correctionOf(found.zodSchema, found.jsonSchema, side, part))
    const libraryOptions = vendor === 'zod' ? { unrepresentable: 'any', override } : {}
    return jsonSchema[side]({ target: 'draft-2020-12', libraryOptions })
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

/** Undefined if the schema refuses the value, or needs time to decide. */
export function outcomeOf(schema: StandardSchemaV1, value: unknown): { readonly value: unknown } | undefined {
  try {
    const result = schema['~standard'].validate(value)
    if (!(result instanceof Promise)) return result.issues ? undefined : result
    result.catch(() => undefined)
  } catch {
    // A schema that throws refuses the value.
  }
  return undefined
}

function resultOf(schema: StandardSchemaV1, json: JsonSchema): JsonSchema {
  if (schema['~standard'].vendor === 'zod' && '_zod' in schema) return asItem(schema as ZodSchema, json)
  const outcome = outcomeOf(schema, undefined)
  return outcome !== undefined && outcome.value === undefined ? orNull(json) : json
}
