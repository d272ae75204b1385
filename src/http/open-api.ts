/** The OpenAPI 3.1 document of a service, as `http-handler.ts` serves it. */
import { checkOptionNames } from '../base/option-checks.ts'
import type { Capability } from '../kernel/capabilities/capability.ts'
import { hasState, type OperationDefinition, type Service } from '../kernel/service.ts'
import { mediaTypes } from './http-responses.ts'
import type { JsonSchema, Side } from './json-schema.ts'
import { JsonSchemas, outcomeOf } from './json-schemas.ts'

/** The options of a handler that its document depends on. */
export interface OpenApiOptions {
  /**
   * What is called: a name, a path or a capability. Default: the name of the service. For durable objects, a path that
   * ends with `/` is a directory, and each request names an object in it.
   */
  readonly target?: string | Capability | undefined
  /** Requests show this secret, of at least 16 characters, in `Authorization: Bearer`, and call `target`. */
  readonly token?: string | undefined
  /** Requests may show a capability in `Authorization: Bearer`, and call its object with its rights. */
  readonly acceptCapabilities?: boolean | undefined
}

/** The OpenAPI description of a service. */
export interface OpenApiDocument {
  readonly [field: string]: unknown
  readonly openapi: string
  readonly paths: Readonly<Record<string, object>>
  readonly components: { readonly schemas: Readonly<Record<string, object>> }
}

const text = { type: 'string' }
const failure = { $ref: '#/components/schemas/Failure' }
const failureSchema = {
  type: 'object',
  required: ['code', 'message', 'executed'],
  properties: {
    code: text,
    message: text,
    executed: { enum: ['no', 'yes', 'unknown'], description: 'Whether the operation ran.' },
    hint: text,
    operation: { ...text, description: 'The operation that was called.' },
    cause: { type: 'object', description: 'The error that the handler threw.', properties: { name: text, code: text } },
  },
}
const objectParameter = { name: 'object', in: 'path', required: true, schema: text }
const keyParameter = {
  name: 'Idempotency-Key',
  in: 'header',
  description: 'A repeated call with this key gets the first result.',
  schema: text,
}

/** Needs no system. The document contains no secret of the options. */
export function openApiOf(service: Service, options: OpenApiOptions = {}): OpenApiDocument {
  checkOptionNames('openApiOf', options, ['target', 'token', 'acceptCapabilities'])
  const schemas = schemasOf(service)
  const hasDirectory = directoryOf(service, options) !== undefined
  const hasBearer = options.token !== undefined || options.acceptCapabilities === true
  const paths = Object.entries(service.operations).map(([name, definition]) => {
    const hasKey = hasState(service) && definition.reads !== true
    const post = {
      operationId: name,
      parameters: [...(hasDirectory ? [objectParameter] : []), ...(hasKey ? [keyParameter] : [])],
      requestBody: requestOf(name, definition, schemas),
      responses: {
        ...successOf(name, definition, schemas),
        default: { description: 'The call failed.', content: { [mediaTypes.json]: { schema: failure } } },
      },
    }
    return [`${hasDirectory ? '/{object}' : ''}/${name}`, { post }] as const
  })
  return {
    openapi: '3.1.0',
    // A contract has no version, but the field is required.
    info: { title: service.name, version: '0' },
    paths: Object.fromEntries(paths),
    security: hasBearer ? [{ bearer: [] }] : [],
    components: {
      schemas: { ...schemas.components, Failure: failureSchema },
      ...(hasBearer && { securitySchemes: { bearer: { type: 'http', scheme: 'bearer' } } }),
    },
  }
}

export function schemasOf({ operations }: Service): JsonSchemas {
  const schemas = new JsonSchemas()
  for (const [name, definition] of Object.entries(operations))
    for (const side of ['input', 'output'] as const) schemaOf(name, definition, side, schemas)
  return schemas
}

export function schemaOf(
  name: string,
  definition: OperationDefinition,
  side: Side,
  schemas: JsonSchemas,
): JsonSchema | undefined {
  const schema = definition.raw === true ? undefined : definition[side]
  return schema && schemas.add(schema, side, `${name}.${side}`)
}

/** The path of the directory whose objects requests name, if the target is one. */
export function directoryOf(service: Service, { target }: OpenApiOptions): string | undefined {
  return hasState(service) && typeof target === 'string' && target.endsWith('/') ? target : undefined
}

function requestOf(name: string, definition: OperationDefinition, schemas: JsonSchemas): object | undefined {
  if (definition.raw === true) return { content: { [mediaTypes.bytes]: {} } }
  const schema = schemaOf(name, definition, 'input', schemas)
  const required = definition.input !== undefined && outcomeOf(definition.input, undefined) === undefined
  return schema && { required, content: { [mediaTypes.json]: { schema } } }
}

function successOf(name: string, definition: OperationDefinition, schemas: JsonSchemas): object {
  if (definition.raw === true) return { 200: { description: 'The result.', content: { [mediaTypes.bytes]: {} } } }
  const schema = schemaOf(name, definition, 'output', schemas)
  if (definition.stream === true) {
    const line = { type: 'object', properties: { item: schema ?? {}, end: { const: true }, error: failure } }
    const description =
      'One line or event for each item, and a last one with "end" or "error". The schema is that of a line.'
    return { 200: { description, content: { [mediaTypes.lines]: { schema: line }, [mediaTypes.events]: {} } } }
  }
  if (schema === undefined) return { 204: { description: 'The operation has no result.' } }
  return { 200: { description: 'The result.', content: { [mediaTypes.json]: { schema } } } }
}
