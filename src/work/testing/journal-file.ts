/** A run's journal as a file of JSON. Users commit these files, so every later release must read version 1. */
import { mkdir, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { withCallbackSecretsAs } from '../../base/safe-text.ts'
import { decode } from '../../base/codec/codec.ts'
import { attempt, messageOf } from '../../base/thrown.ts'
import { readTextSync } from '../../os/text-decoding.ts'
import type { Entry } from '../model/journal.ts'
import { tokenSecretBytes } from '../replay/values/token-text.ts'
import type { SavedRun } from '../runs/read/inspect.ts'

const format = 'cardumen-journal'
const version = 1
const fileBytesMax = 256 * 1_048_576
const blankSecret = Buffer.alloc(tokenSecretBytes).toString('base64url')
const stepTypes: readonly unknown[] = ['step', 'sleep', 'receive', 'call', 'start']
const kindsWithValue: readonly unknown[] = ['child', 'attempt', 'done', 'failed']
const stepKinds: readonly unknown[] = [...kindsWithValue, 'began', 'threw', 'undo']

type Fields = Readonly<Record<string, unknown>>

/** Creates the folders, and replaces the file. @throws CardumenError `option-invalid` if it cannot be written. */
export async function writeJournalFile(path: string, { input, carried, journal, ...head }: SavedRun): Promise<void> {
  const content = {
    format,
    version,
    ...head,
    isAsleep: undefined,
    hasPlainCleanups: head.hasPlainCleanups === true,
    input: base64Of(input),
    carried: carried && base64Of(carried),
    journal: journal.map(savedEntryOf),
  }
  try {
    await mkdir(dirname(path), { recursive: true })
    await writeFile(path, `${JSON.stringify(content, undefined, 2)}\n`, { mode: 0o600 })
  } catch (cause) {
    throw new CardumenError('option-invalid', `${path} cannot be written: ${messageOf(cause)}`, { cause })
  }
}

/** Leaves out what no replay reads. */
function savedEntryOf(entry: Entry): Fields {
  const fields = { ...entry, member: undefined, settings: undefined, traceContext: undefined }
  if (!('value' in entry)) return fields
  const abort = 'abort' in entry ? entry.abort : undefined
  return {
    ...fields,
    abort: abort && base64Of(abort),
    value: base64Of(entry.value),
  }
}

/** Each callback token gets a blank secret of the same length, so the bytes still decode, and its copies stay equal. */
function base64Of(bytes: Uint8Array): string {
  const blanked = withCallbackSecretsAs(blankSecret, Buffer.from(bytes).toString('latin1'))
  return Buffer.from(blanked, 'latin1').toString('base64')
}

/** @throws CardumenError `state-damaged`, `state-newer`. */
export function readJournalFile(path: string): SavedRun {
  const damaged = (why: string): CardumenError =>
    new CardumenError('state-damaged', `${path} is not a valid journal: ${why}`, {
      hint: 'Save it again, with "cardumen work journals" or saveJournal.',
    })
  const bytesOf = (text: unknown, what: string): Uint8Array => {
    const bytes = new Uint8Array(Buffer.from(String(text), 'base64'))
    if (Buffer.from(bytes).toString('base64') === text && attempt(() => [decode(bytes)]) !== undefined) return bytes
    throw damaged(`${what} cannot be decoded.`)
  }
  let content: Fields
  try {
    content = Object(JSON.parse(readTextSync(path, fileBytesMax))) as Fields
  } catch (error) {
    // The parser's message would quote the file.
    throw damaged(
      error instanceof SyntaxError && !isCardumenError(error) ? 'it is not JSON, or is cut off.' : messageOf(error),
    )
  }
  const { key, module, functionName, journal, attempt: count = 1, attempts = 1, startedAtMs = 0 } = content
  if (content['format'] !== format) throw damaged(`it lacks "format": "${format}".`)
  if (typeof content['version'] === 'number' && content['version'] > version)
    throw new CardumenError(
      'state-newer',
      `${path} has version ${content['version']} of the format: upgrade cardumen to read it.`,
    )
  if (content['version'] !== version) throw damaged('"version" is not valid.')
  if (typeof key !== 'string' || typeof module !== 'string' || typeof functionName !== 'string')
    throw damaged('"key", "module" and "functionName" must be texts.')
  if (!Array.isArray(journal) || typeof count !== 'number')
    throw damaged('"journal" must be a list, and "attempt" a number.')
  const entries = journal.map((each: unknown, index): Entry => {
    const entry = Object(each) as Fields
    if (!isEntry(entry)) throw damaged(`entry ${index + 1} is malformed.`)
    if (!kindsWithValue.includes(entry['kind'])) return entry as never
    const abort = 'abort' in entry && { abort: bytesOf(entry['abort'], `the error of entry ${index + 1}`) }
    return { ...entry, ...abort, value: bytesOf(entry['value'], `the value of entry ${index + 1}`) } as never
  })
  const input = entries.length === 0 ? new Uint8Array(0) : bytesOf(content['input'], '"input"')
  if (entries.length > 0 && !Array.isArray(decode(input))) throw damaged('"input" is not a list of arguments.')
  // JSON writes Infinity as null.
  const start = { attempts: Number(attempts ?? Infinity), startedAtMs: Number(startedAtMs) }
  const carried = 'carried' in content && { carried: bytesOf(content['carried'], '"carried"') }
  // Older files lack the field.
  const hasPlainCleanups = content['hasPlainCleanups'] !== false
  return { key, module, functionName, attempt: count, ...start, ...carried, hasPlainCleanups, input, journal: entries }
}

function isEntry({ kind, type, name, occurrence, after = '', upTo = 0, patches = [], readings = [] }: Fields): boolean {
  if (!Array.isArray(readings) || !readings.every(isStretchRecord)) return false
  if (!Array.isArray(patches) || !patches.every((patch: Fields | null) => typeof patch?.['isOn'] === 'boolean'))
    return false
  if (kind === 'retried' || kind === 'cancelled') return true
  const isStep = stepKinds.includes(kind) && stepTypes.includes(type) && typeof name === 'string'
  return (
    isStep &&
    typeof after === 'string' &&
    [occurrence, upTo].every((each) => Number.isSafeInteger(each) && Number(each) >= 0)
  )
}

function isStretchRecord(record: Fields | null): boolean {
  const { after, times = [], instants = [], numbers = [], uuids = [] } = record ?? {}
  if (typeof after !== 'string' || !Array.isArray(numbers) || !Array.isArray(uuids)) return false
  return [times, instants].every((list) => Array.isArray(list) && list.every(Array.isArray))
}
