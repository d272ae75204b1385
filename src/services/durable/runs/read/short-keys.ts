/**
 * Finds a child by its *short key*: the key that it would have if none of its ancestors had an instance.
 *
 * Programs build `order-42/approval` from the parent's key and the step's name, but the child may be stored as
 * `order-42/@4430367310185610/approval`. A short key is not stored, and counts only if no run has that very key.
 */
import { isCardumenError } from '../../../../base/cardumen-error.ts'
import { attempt } from '../../../../base/thrown.ts'
import type { Engine } from '../../../../platform/engine.ts'
import { keyBelow } from '../../replay/step-requests.ts'
import { firstGenerationOf, readRun, unlessUnreadable } from '../state/rows.ts'

/** The parent's key, the number of its generation if it has continued, and the step. */
const shortKeyPattern = /^(.+?)(?:\/@([1-9]\d{0,14}))?\/([^/@][^/]*)$/
/** The search among the children of removed runs gives up beyond this many runs of one key. */
const removedParentsMax = 16

/** Asks about the run with this key, or else about the child with this short key. */
export async function withStoredKey<Answer>(
  engine: Engine,
  key: string,
  ask: (storedKey: string) => Promise<Answer>,
): Promise<Answer> {
  try {
    return await ask(key)
  } catch (error) {
    const storedKey = isCardumenError(error, 'run-unknown') ? await storedKeyOf(engine, key) : undefined
    if (storedKey === undefined) throw error
    return await ask(storedKey)
  }
}

/** Undefined unless exactly one child fits. */
async function storedKeyOf(engine: Engine, shortKey: string): Promise<string | undefined> {
  const keys = (await candidatesFor(engine, shortKey)).filter((key) => key !== shortKey)
  const runs = await Promise.all(keys.map((key) => readRun(engine, key)))
  const children = runs.filter((run) => run?.row.parent !== undefined)
  return children.length === 1 ? children[0]?.key : undefined
}

async function candidatesFor(engine: Engine, shortKey: string): Promise<string[]> {
  const [, head, number = '1', step = ''] = shortKeyPattern.exec(shortKey) ?? []
  const parentKey = head && attempt(() => decodeURI(head))
  if (parentKey === undefined || encodeURI(parentKey) !== head) return []
  const continuedCount = Number(number) - 1
  const parent = await readRun(engine, parentKey).catch(unlessUnreadable)
  if (parent !== undefined) return [keyBelow(parentKey, firstGenerationOf(parent.row) + continuedCount, step)]
  // The parent's key is short too, or the child has outlived its parent.
  const parentKeys = await candidatesFor(engine, parentKey)
  const instances = await instancesBelow(engine, parentKey)
  return [
    ...parentKeys.map((key) => keyBelow(key, continuedCount, step)),
    ...instances.map((instance) => keyBelow(parentKey, instance + continuedCount, step)),
  ]
}

/** The instances in the keys of a run's children. It reads one row for each. */
async function instancesBelow(engine: Engine, parentKey: string): Promise<number[]> {
  const prefix = `${encodeURI(parentKey)}/@`
  const instances: number[] = []
  let after = prefix
  for (let reads = 0; reads <= removedParentsMax; reads++) {
    const [entry] = await engine.runs.find({ prefix }, { by: 'key', after: { key: after }, runsMax: 1 })
    if (entry === undefined) return instances
    const [number = ''] = entry.key.slice(prefix.length).split('/')
    if (/^\d{16}$/.test(number)) instances.push(Number(number) - 1)
    // "0" is the character after "/".
    after = `${prefix}${number}0`
  }
  return []
}
