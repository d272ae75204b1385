/**
 * Lets an operator edit the arguments of a run as JSON, although JSON shows neither their types nor their hidden fields.
 *
 * A part that comes back as it was shown keeps its stored value. A changed part takes the type of the part that it replaces.
 */
import { isDeepStrictEqual } from 'node:util'
import { CardumenError } from '../base/cardumen-error.ts'
import { bigintOf } from '../base/exact-json.ts'
import { hiddenMark } from '../base/hidden-fields.ts'
import { redacted } from '../base/safe-text.ts'
import { attempt } from '../base/thrown.ts'
import { parseTemporal, temporalTypeOf } from '../base/temporal.ts'
import { plain } from '../core/node/local/plain-value.ts'
import { hiddenFields } from './hiding.ts'

/** What `redacted` leaves of a secret. */
const redactedSecret = /(?:cap|join|invite)(?::|%3A)…|:…@|password=…|\.(?:never|\d{10,15})\.…/i

interface Original {
  readonly stored: unknown
  /** Unset if `stored` is only a neighbour in a list. It then gives its type, and never its value. */
  readonly shown?: unknown
}

export function argumentsText(args: readonly unknown[]): string {
  return redacted(JSON.stringify(plain(hiddenFields().inValue(args), false), undefined, 2))
}

/** @throws CardumenError `input-refused` if a part would lose its type, or be stored as the mark that hides it. */
export function editedArguments(stored: readonly unknown[], edited: readonly unknown[]): unknown[] {
  const shown = JSON.parse(argumentsText(stored)) as unknown[]
  return edited.map((each, at) => restored(each, { stored: stored[at], shown: shown[at] }, `args[${at}]`))
}

function restored(edited: unknown, { stored, shown }: Original, path: string): unknown {
  if (isDeepStrictEqual(edited, shown)) return stored
  if (edited === null) return null
  if (typeof edited === 'string' && (edited.includes(hiddenMark) || redactedSecret.test(edited)))
    throw refusalOf(path, 'has a hidden part that cannot be restored after this edit', 'Type its whole value.')
  if (Array.isArray(edited) && (stored instanceof Map || stored instanceof Set)) {
    const items = restoredItems(edited, [...stored], shown, path)
    if (stored instanceof Set) return new Set(items)
    if (items.every((item) => Array.isArray(item) && item.length === 2)) return new Map(items as [unknown, unknown][])
  }
  if (typeof stored === 'bigint' || (stored instanceof Object && !Array.isArray(stored) && !isRecord(stored)))
    return converted(edited, stored, path)
  if (Array.isArray(edited)) return restoredItems(edited, Array.isArray(stored) ? stored : [], shown, path)
  if (!isRecord(edited)) return edited
  return Object.fromEntries(
    Object.entries(edited).map(([name, field]) => [
      name,
      restored(field, { stored: ownField(stored, name), shown: ownField(shown, name) }, `${path}.${name}`),
    ]),
  )
}

/** Once items have moved, a position no longer says whose hidden fields an item has. Only an unchanged item then gets them. */
function restoredItems(edited: unknown[], stored: unknown[], shownList: unknown, path: string): unknown[] {
  const shown: unknown[] = Array.isArray(shownList) ? shownList : []
  const positions = Map.groupBy(shown.keys(), (at) => textOf(shown[at]))
  const changed = edited.filter((item, at) => !isDeepStrictEqual(item, shown[at]))
  const isInPlace = edited.length === shown.length && changed.length <= 1
  return edited.map((item, at) => {
    const [source, rival] = isInPlace ? [at] : (positions.get(textOf(item)) ?? [])
    const isKnown = source !== undefined && rival === undefined
    const neighbour = stored[source ?? Math.min(at, stored.length - 1)]
    return restored(item, { stored: neighbour, shown: isKnown ? shown[source] : undefined }, `${path}[${at}]`)
  })
}

function converted(edited: unknown, stored: bigint | object, path: string): unknown {
  const text = typeof edited === 'string' ? edited : textOf(edited).replaceAll('"', '')
  if (typeof stored === 'bigint' && /^-?\d+$/.test(text)) return bigintOf(text)
  if (stored instanceof Date && isInstant(text)) return new Date(text)
  if (stored instanceof URL && URL.canParse(text)) return new URL(text)
  const temporalType = typeof stored === 'object' ? temporalTypeOf(stored) : undefined
  const temporal = temporalType && parseTemporal(temporalType, text)
  if (temporal !== undefined) return temporal
  if (stored instanceof Uint8Array) {
    const bytes = Buffer.from(text, 'base64')
    if (bytes.toString('base64') === edited) return Buffer.isBuffer(stored) ? bytes : new Uint8Array(bytes)
  }
  throw refusalOf(
    path,
    `has the type ${stored.constructor.name}, and the new value cannot be read as that`,
    'Keep the form in which it was shown, or leave it unchanged.',
  )
}

/** `Date` would read a time without a zone as local time, and 30 February as a day in March. */
function isInstant(text: string): boolean {
  const day = /^(\d{4}-\d\d-\d\d)(?:T[\d:.]+(?:Z|[+-]\d\d:\d\d))?$/.exec(text)?.[1] ?? ''
  return !Number.isNaN(Date.parse(text)) && attempt(() => new Date(day).toISOString().startsWith(day)) === true
}

function textOf(json: unknown): string {
  return JSON.stringify(plain(json, false))
}

function ownField(value: unknown, name: string): unknown {
  return isRecord(value) && Object.hasOwn(value, name) ? value[name] : undefined
}

function isRecord(value: unknown): value is Record<string, unknown> {
  return value instanceof Object && Object.getPrototypeOf(value) === Object.prototype
}

function refusalOf(path: string, problem: string, hint: string): CardumenError {
  return new CardumenError('input-refused', `${path} ${problem}.`, { hint })
}
