/** Reads the JSON that hosts store and exchange. It holds secrets, so the parser's errors, which quote it, are dropped. */
import type { Schema } from '../../../kernel/schemas.ts'

/** Undefined unless the text is JSON that fits the schema. */
export function checkedJson<Value>(schema: Schema<Value>, json: string | Uint8Array | undefined): Value | undefined {
  try {
    const result = schema['~standard'].validate(JSON.parse(Buffer.from(json ?? '').toString()))
    return 'value' in result ? result.value : undefined
  } catch {
    return undefined
  }
}
