/**
 * Extracts the data that identifies an item of `step.map`, for items that cannot be encoded as they are. A hash of that
 * data is recorded with the item's step, so that a replay notices if the list has changed.
 *
 * An item may refer to a client or a connection, whose state differs in each replay. So an instance of a class is
 * represented by its `toJSON` or its public fields, and an instance inside another only by its `toJSON`. The hashes are
 * stored, so these rules must not change.
 */
import { isBareInstance } from '../../../base/codec/bare-instances.ts'
import { isRefusedName, kindOf } from '../../../base/codec/sendable.ts'
import { attempt } from '../../../base/thrown.ts'
import { fieldsOf, hasToJson, isContainer, isLive, mapParts } from '../values/result-copy.ts'

const levelsMax = 32
const objectsMax = 100_000
const arrayItemsMax = 10_000_000

export function dataOfItem(item: unknown): unknown {
  const ancestors = new Set<object>()
  let count = 0
  let itemCount = 0

  const dataOf = (value: unknown, isInInstance: boolean): unknown => {
    if (typeof value === 'function') return value.name
    if (typeof value === 'symbol') return value.description
    if (typeof value !== 'object' || value === null) return value
    if (ancestors.has(value) || ancestors.size >= levelsMax || ++count > objectsMax) return undefined
    ancestors.add(value)
    const data = attempt(() => dataOfObject(value, isInInstance))
    ancestors.delete(value)
    return data
  }

  const dataOfObject = (value: object, isInInstance: boolean): unknown => {
    // Stored hashes cover only the items of an array.
    if (Array.isArray(value)) {
      itemCount += value.length
      return itemCount > arrayItemsMax ? undefined : Array.from(value, (part) => dataOf(part, isInInstance))
    }
    if (isContainer(value) || isBareInstance(value)) return mapParts(value, (part) => dataOf(part, isInInstance))
    if (kindOf(value) !== 'refused') return value
    if (isLive(value)) return undefined
    if (hasToJson(value)) return dataOf(value.toJSON(), true)
    if (isInInstance) return undefined
    const isCollection = value instanceof Map || value instanceof Set
    return mapParts(isCollection ? value : publicFieldsOf(value), (part) => dataOf(part, true))
  }

  return dataOf(item, false)
}

/** A getter may have effects, so getters are read only if the instance has no public field. */
function publicFieldsOf(instance: object): object {
  const fields = Object.entries(instance).filter(([name]) => !name.startsWith('_') && !isRefusedName(name))
  return fields.length > 0 ? Object.fromEntries(fields) : fieldsOf(instance, false)
}
