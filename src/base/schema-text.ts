/**
 * Describes what a schema accepts, like a type of TypeScript, for a person who must write such a value.
 *
 * It reads the JSON Schema of the libraries that offer one (Standard JSON Schema). That leaves out refinements and
 * coercions, so the text is a hint, and never a reason to refuse a value.
 */
import type { StandardJSONSchemaV1, StandardSchemaV1 } from '@standard-schema/spec'
import { abridged } from './text.ts'
import { attempt } from './thrown.ts'

const schemaTextCharactersMax = 300
const levelsMax = 4
const unknown = 'unknown'
const conversion = { target: 'draft-2020-12', libraryOptions: { unrepresentable: 'any' } }

interface JsonSchema {
  readonly type?: string | readonly string[]
  readonly const?: unknown
  readonly enum?: readonly unknown[]
  readonly anyOf?: readonly JsonSchema[]
  readonly oneOf?: readonly JsonSchema[]
  readonly items?: JsonSchema
  readonly prefixItems?: readonly JsonSchema[]
  readonly properties?: Readonly<Record<string, JsonSchema>>
  readonly required?: readonly string[]
  readonly $ref?: string
  readonly $defs?: Readonly<Record<string, JsonSchema>>
}

const texts = new WeakMap<StandardSchemaV1, string>()

/** Undefined if the schema accepts anything, or does not say what. */
export function schemaTextOf(schema: StandardSchemaV1): string | undefined {
  const text = texts.getOrInsertComputed(schema, describe)
  return text === unknown ? undefined : text
}

function describe(schema: StandardSchemaV1): string {
  const { jsonSchema } = schema['~standard'] as Partial<StandardJSONSchemaV1.Props>
  const text = attempt(() => {
    const root: JsonSchema = jsonSchema?.input(conversion) ?? {}
    return choicesOf(root, root, 0).join(' | ')
  })
  return abridged(text ?? unknown, schemaTextCharactersMax)
}

function choicesOf(schema: JsonSchema, root: JsonSchema, level: number): readonly string[] {
  if (level > levelsMax) return ['…']
  const inner = (part: JsonSchema): readonly string[] => choicesOf(part, root, level + 1)
  const { $ref, anyOf = schema.oneOf, type = unknown, items = {}, prefixItems, properties, required = [] } = schema
  if ($ref !== undefined) return inner($ref === '#' ? root : (root.$defs?.[$ref.replace('#/$defs/', '')] ?? {}))
  const values = 'const' in schema ? [schema.const] : schema.enum
  if (values !== undefined) return values.map((value) => JSON.stringify(value))
  if (anyOf !== undefined) return anyOf.flatMap(inner)
  return [type].flat().map((name) => {
    if (name === 'array' && prefixItems !== undefined)
      return `[${prefixItems.map((item) => inner(item).join(' | ')).join(', ')}]`
    if (name === 'array') {
      const choices = inner(items)
      return choices.length === 1 ? `${choices[0]}[]` : `(${choices.join(' | ')})[]`
    }
    const fields = Object.entries((name === 'object' && properties) || {}).map(
      ([field, part]) => `${JSON.stringify(field)}${required.includes(field) ? '' : '?'}: ${inner(part).join(' | ')}`,
    )
    return fields.length === 0 ? name : `{ ${fields.join(', ')} }`
  })
}
