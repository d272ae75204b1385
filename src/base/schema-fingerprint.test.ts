/** A fingerprint is the same for the same code, and changes with what a schema accepts or gives. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { z } from 'zod'
import { fingerprintOf } from './schema-fingerprint.ts'

function treeSchema(): z.ZodType {
  const Tree = z.object({
    name: z.string(),
    get children() {
      return z.array(Tree)
    },
  })
  return Tree
}

/** Each differs from the others in its shape. */
const shapes = [
  () => z.string(),
  () => z.string().min(3),
  () => z.string().min(4),
  () => z.email(),
  () => z.string().regex(/a/),
  () => z.string().refine((text) => text > 'a'),
  () => z.string().transform((text) => text.length),
  () => z.bigint().max(5n),
  () => z.enum(['a', 'b']),
  () => z.object({ id: z.string() }),
  () => z.object({ default: z.string() }),
  () => z.object({ default: z.number() }),
  () => z.object({ id: z.string().default(() => crypto.randomUUID()) }),
  () => z.object({ at: z.date().default(() => new Date()) }),
  () => z.discriminatedUnion('kind', [z.object({ kind: z.literal('a') }), z.object({ kind: z.literal('b') })]),
  treeSchema,
]

describe('the fingerprint of a schema', () => {
  it('is the same for the same code, whether or not the schema has been used', () => {
    for (const make of shapes) {
      const used = make()
      for (const value of ['text', 1n, { kind: 'a' }, { name: 'a', children: [] }]) used.safeParse(value)
      assert.deepEqual(fingerprintOf([used]), fingerprintOf([make()]), String(make))
      assert.notEqual(fingerprintOf([used]).whole, null, String(make))
    }
  })

  it('has another shape for other fields or checks', () => {
    assert.equal(new Set(shapes.map((make) => fingerprintOf([make()]).shape)).size, shapes.length)
  })

  it('keeps its shape when a default or the text of a function changes', () => {
    for (const schemas of [
      [z.number().default(30), z.number().default(60)],
      [z.string().transform((text) => text.trim()), z.string().transform((text) => text.length)],
    ]) {
      const [before, after] = schemas.map((schema) => fingerprintOf([schema]))
      assert.equal(before?.shape, after?.shape)
      assert.notEqual(before?.whole, after?.whole)
    }
  })

  it('equals nothing if the schema cannot be read', () => {
    const own = { '~standard': { version: 1, vendor: 'own', validate: (value: unknown) => ({ value }) } } as const
    assert.deepEqual(fingerprintOf([own]), { shape: null, whole: null })
  })
})
