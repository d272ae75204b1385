/** Values as bytes, for queues and channels. Node's serializer copies neither a URL nor a value of Temporal, so these are packed first. */
import { types } from 'node:util'
import { deserialize, serialize } from 'node:v8'
import { checkSendable, type PackedArguments, unpackNow } from './arguments.ts'
import { isData, isRebuilt } from './sendable-check.ts'

/** The serializer's own bytes begin with 0xff. */
const packedForm = 0

export function serializeValue(value: unknown): Uint8Array {
  if (!hasRebuilt(value)) return serialize(value)
  return Buffer.concat([Uint8Array.of(packedForm), serialize(checkSendable(value, 'the value'))])
}

export function deserializeValue(bytes: Uint8Array): unknown {
  return bytes[0] === packedForm ? unpackNow(deserialize(bytes.subarray(1)) as PackedArguments)[0] : deserialize(bytes)
}

function hasRebuilt(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false
  const found = new Set([value])
  for (const each of found) {
    if (isRebuilt(each)) return true
    for (const part of partsOf(each)) if (typeof part === 'object' && part !== null) found.add(part)
  }
  return false
}

function partsOf(value: object): Iterable<unknown> {
  if (Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype) return Object.values(value)
  if (types.isMap(value) || types.isSet(value)) return value
  return isData(value) ? [] : Object.values(value)
}
