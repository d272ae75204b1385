/** What travels fits the OpenAPI document: random contracts are served, and an independent validator reads the answers. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { Ajv2020 } from 'ajv/dist/2020.js'
import formats from 'ajv-formats'
import { z } from 'zod'
import { defineService, type System } from '../../src/cardumen.ts'
import { type OpenApiDocument, openApiOf, serveHttp } from '../../src/http.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { slow } from '../support/effort.ts'
import { fc } from '../support/seeded-properties.ts'

/** A schema, its source for the report of a failure, and values that it accepts. */
interface Shape {
  readonly source: string
  readonly schema: z.ZodType
  readonly values: fc.Arbitrary<unknown>
}

const shape = (source: string, schema: z.ZodType, values: fc.Arbitrary<unknown>): Shape => ({ source, schema, values })
const dates = fc.date({ min: new Date('0000-01-01'), max: new Date('9999-12-31'), noInvalidDate: true })
const doubles = fc.double({ noNaN: true, noDefaultInfinity: true })
const anything = fc.oneof(fc.constantFrom(undefined, null, NaN, -Infinity, 'a', 1e21), fc.bigInt(), dates)
const literals = [5n, undefined, Infinity, 'a', null] as const
const leaves = [
  shape('string', z.string(), fc.string()),
  shape('regex', z.string().regex(/^a$/i), fc.constantFrom('a', 'A')),
  shape('number', z.number(), doubles),
  shape('int', z.int(), fc.maxSafeInteger()),
  shape('nan', z.nan(), fc.constant(NaN)),
  shape('bigint', z.bigint(), fc.bigInt()),
  shape('int64', z.int64(), fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n)),
  shape('date', z.date(), dates),
  shape('bytes', z.instanceof(Uint8Array), fc.uint8Array()),
  shape(
    'buffer',
    z.instanceof(Buffer),
    fc.uint8Array().map((bytes) => Buffer.from(bytes)),
  ),
  shape('address', z.instanceof(URL), fc.constant(new URL('https://a.test/ñ?b'))),
  shape('day', z.instanceof(Temporal.PlainDate), fc.constant(Temporal.PlainDate.from('2030-01-02'))),
  shape('regexp', z.instanceof(RegExp), fc.constantFrom(/a\/b/giu, new RegExp(''))),
  shape('error', z.instanceof(Error), fc.constant(new Error('no'))),
  shape('null', z.null(), fc.constant(null)),
  shape('void', z.void(), fc.constant(undefined)),
  shape('undefined', z.undefined(), fc.constant(undefined)),
  shape('unknown', z.unknown(), anything),
  shape('custom', z.custom(), anything),
  shape('literals', z.literal(literals), fc.constantFrom(...literals)),
  shape('catch', z.bigint().catch(1n), fc.bigInt()),
  shape('default', z.date().default(new Date(0)), fc.option(dates, { nil: undefined })),
]

function around({ source, schema, values }: Shape, other: Shape): readonly Shape[] {
  const orUndefined = fc.option(values, { nil: undefined, freq: 2 })
  const few = { maxLength: 3 }
  const fields = (of: Record<string, fc.Arbitrary<unknown>>) => fc.record(of, { noNullPrototype: true })
  const lazy = z.lazy(() => schema)
  const kinds = [
    z.object({ kind: z.literal(1), a: schema }),
    z.object({ kind: z.literal(2), a: other.schema }),
  ] as const
  const ofKinds = fc.oneof(
    fields({ kind: fc.constant(1), a: values }),
    fields({ kind: fc.constant(2), a: other.values }),
  )
  const both = fields({ a: values, b: other.values })
  const pairs = fc.tuple(values, other.values)
  return [
    shape('optional', schema.optional(), orUndefined),
    shape('nullable', schema.nullable(), fc.option(values)),
    shape('described', schema.describe('A value.'), values),
    shape('lazy', lazy, values),
    shape('array', z.array(schema).max(3), fc.array(values, few)),
    shape(
      'set',
      z.set(schema),
      fc.array(values, few).map((items) => new Set(items)),
    ),
    shape(
      'map',
      z.map(schema, other.schema),
      fc.array(pairs, few).map((items) => new Map(items)),
    ),
    shape('tuple', z.tuple([schema], other.schema), pairs),
    shape('object', z.object({ a: schema, b: other.schema }), both),
    shape('record', z.record(z.enum(['a']), schema), fields({ a: values })),
    shape('intersection', z.object({ a: schema }).and(z.object({ b: other.schema })), both),
    shape('union', z.union([schema, other.schema]), fc.oneof(values, other.values)),
    shape('kinds', z.discriminatedUnion('kind', kinds), ofKinds),
  ].map((each) => ({ ...each, source: `${each.source}(${source}, ${other.source})` }))
}

function shapes(depth: number): fc.Arbitrary<Shape> {
  if (depth === 0) return fc.constantFrom(...leaves)
  const inner = shapes(depth - 1)
  const built = fc.tuple(inner, inner).chain(([one, other]) => fc.constantFrom(...around(one, other)))
  return fc.oneof(inner, built, built)
}

/** Returns a function that asserts that a value fits the schema at a position of the document. */
function validatorOf(document: OpenApiDocument): (position: readonly string[], value: unknown) => void {
  const options = { strict: false, validateSchema: false, meta: false, code: { optimize: false } }
  const ajv = formats.default(new Ajv2020(options)).addSchema(document, 'document')
  return (position, value) => {
    const steps = ['paths', ...position, 'schema'].map((step) => step.replaceAll('/', '~1'))
    const validate = ajv.getSchema(`document#/${steps.join('/')}`)
    assert.ok(
      validate?.(value),
      `${JSON.stringify(value)} at ${position.join(' ')}: ${ajv.errorsText(validate?.errors)}`,
    )
  }
}

/** A schema of another library, which accepts every value and describes itself as it is told. */
function describedAs(json: Record<string, unknown>): StandardSchemaV1 {
  const jsonSchema = { input: () => json, output: () => json }
  const props = { version: 1, vendor: 'other', validate: (value: unknown) => ({ value }), jsonSchema } as const
  return { '~standard': props }
}

describe('the OpenAPI document and the wire', () => {
  const sandbox = new Sandbox()
  let system: System
  let serviceCount = 0

  before(async () => void (system = await sandbox.member('m1')))
  after(() => sandbox[Symbol.asyncDispose]())

  /** Serves `one` and the stream `many`, which fails after its item. Each answer is checked against the document. */
  async function serving(input: StandardSchemaV1, output: StandardSchemaV1, resultOf: (input: unknown) => unknown) {
    const service = defineService(`shapes${serviceCount++}`, {
      one: { input, output },
      many: { input, output, stream: true },
    })
    const handlers = {
      one: resultOf,
      async *many(given: unknown) {
        yield resultOf(given)
        throw new Error('the end')
      },
    }
    const served = await system.serve(service, handlers)
    const http = await serveHttp(system, service, { target: served.capability })
    const check = validatorOf(openApiOf(service))
    async function post(operation: string, body = ''): Promise<string> {
      const headers = { 'content-type': 'application/json' }
      const response = await fetch(http.url + operation, { method: 'POST', headers, body })
      const text = (await response.text()).trim()
      const position = [`/${operation}`, 'post', 'responses', response.ok ? `${response.status}` : 'default', 'content']
      for (const line of text.split('\n'))
        check([...position, `${response.headers.get('content-type')}`], JSON.parse(line))
      return `${response.status} ${text}`
    }
    return { post, [Symbol.asyncDispose]: () => http.close().then(() => served.close()) }
  }

  it('agree on every result, item and error of a random contract', slow, async () => {
    const contracts = shapes(3).chain(({ source, schema, values }) =>
      fc.array(values, { minLength: 4, maxLength: 4 }).map((results) => ({ schema, results, toString: () => source })),
    )
    const property = fc.property(contracts, async ({ schema, results }) => {
      await using served = await serving(z.int(), schema, (at) => results[at as number])
      for (const [at, result] of results.entries()) {
        const status = schema.safeParse(result).success ? /^200 / : /^502 /
        assert.match(await served.post(at === 0 ? 'many' : 'one', `${at}`), status)
      }
    })
    await fc.assert(property, { numRuns: 30, endOnFailure: true })
  })

  it('require an argument only if the service does, and take null for one that is left out', async () => {
    const limit = z.object({ limit: z.int() })
    for (const [input, isRequired, answers] of [
      [limit, true, { '': 422, null: 422 }],
      [limit.optional(), false, { '': 'undefined', null: 'undefined', '{}': 422 }],
      [limit.nullish(), false, { '': 'undefined', null: 'object' }],
      [z.int().default(1), false, { '': 'number', null: 'number' }],
      [z.void(), false, { '': 'undefined', null: 'undefined', '{}': 'undefined', 1: 422 }],
      [z.tuple([z.undefined(), z.nan(), z.literal(5n)]), true, { '[null,"NaN","5"]': 'object' }],
    ] as const) {
      const document = JSON.stringify(openApiOf(defineService('any', { one: { input } })))
      assert.ok(document.includes(`"requestBody":{"required":${isRequired}`), document)
      await using served = await serving(input, z.string(), (given) => typeof given)
      for (const [body, answer] of Object.entries(answers))
        assert.match(await served.post('one', body), answer === 422 ? /^422 / : new RegExp(`^200 "${answer}"$`), body)
    }
  })

  it('give a long number back as it came, where any JSON is allowed', async () => {
    const schema = z.looseObject({ big: z.bigint(), free: z.array(z.unknown()) })
    await using served = await serving(schema, schema, (given) => given)
    const sent = '{"big":"1234567890123456789","free":[1234567890123456789,1e+21],"more":-9007199254740993}'
    assert.equal(await served.post('one', sent), `200 ${sent}`)
    assert.ok((await served.post('many', sent)).startsWith(`200 {"item":${sent}}`))
  })

  it('turn a result that has no form in the document into an error, and log its path', async (test) => {
    const warned = test.mock.method(system.internals.member.background, 'warn', () => undefined)
    const numbers = describedAs({ type: 'object', required: ['a'], properties: { a: { type: 'number' } } })
    for (const [output, result, answer] of [
      [numbers, { a: Infinity }, /^502 .*output-refused.*result\.a is Infinity/],
      [numbers, { a: undefined }, /^502 .*result\.a is undefined/],
      [numbers, { a: 5n }, /^200 \{"a":5\}$/],
      [numbers, undefined, /^200 null$/],
      [z.array(z.date()), [new Date(8e15)], /^502 .*result\[0\] is a date/],
      [z.instanceof(Date), new Date(NaN), /^502 .*result is a date/],
    ] as const) {
      await using served = await serving(z.void(), output, () => result)
      warned.mock.resetCalls()
      const text = await served.post('one')
      assert.doesNotMatch(text, /result[.[]\w|is a date/)
      assert.match([text, ...warned.mock.calls.flatMap((call) => call.arguments)].join(' '), answer)
    }
  })

  it('name the operation in every error', async () => {
    await using served = await serving(z.int(), z.int(), () => 1)
    for (const body of ['{', '"a"', ' '.repeat(2_000_000)])
      assert.match(await served.post('one', body), /^4\d\d .*"message":"[^"]*shapes\d+\.one.*"operation":"one"/)
    assert.match(await served.post('many', '1'), /\{"error":.*"operation":"many"/)
  })
})
