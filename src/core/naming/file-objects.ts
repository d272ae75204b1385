/** Tells the capability of a file from others by its number. The directory needs that, to keep the rows of removed files. */
import type { Random } from '../../base/random.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'

/** Files have an arbitrary range of object numbers, so that most other capabilities are told apart without a read. */
const objectCount = 2 ** 44

const firstObject = 0x1e7 * objectCount
const objectDigits = 14

export const recordPrefix = 'file/'

export function drawObject(random: Random): number {
  return firstObject + random.below(2 ** 22) * 2 ** 22 + random.below(2 ** 22)
}

export function mayBeFile(capability: Capability): boolean {
  const object = objectIn(capability)
  return object >= firstObject && object < firstObject + objectCount
}

export function objectIn(capability: Capability): number {
  return Capability.partsOf(capability).object
}

export function recordKeyOf(object: number): string {
  return recordPrefix + object.toString(16).padStart(objectDigits, '0')
}

/** Marked as in use by the first file of a system. */
export const filesFeature = 'files'
