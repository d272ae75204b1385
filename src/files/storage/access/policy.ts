/** Turns the options of `files.open` into a policy, and refuses combinations that cannot keep their promise. */
import { CardumenError, invalidOption } from '../../../base/cardumen-error.ts'
import { checkCount, checkDuration, checkOptionNames, checkWait } from '../../../base/option-checks.ts'
import { timerMsMax } from '../../../kernel/sleep.ts'
import {
  cacheNames,
  type OpenFileOptions,
  semanticsNames,
  transferNames,
  weakeningNames,
  writesNames,
} from './interface.ts'

/** A larger file is transferred in pieces of this size, so that a handle needs bounded memory. */
const wholeBytesMax = 64 * 1_048_576
export const waitMsDefault = 30_000
const blockBytesMax = 1_048_576

const optionNames = [
  'mode',
  'semantics',
  'transfer',
  'blockBytes',
  'cache',
  'writes',
  'delayMs',
  'maxAgeMs',
  'accept',
  'signal',
  'timeoutMs',
] satisfies (keyof OpenFileOptions)[]

export interface Policy {
  readonly mayWrite: boolean
  readonly semantics: (typeof semanticsNames)[number]
  readonly transfer: (typeof transferNames)[number]
  /** What one call fetches, and one entry of a cache holds. */
  readonly pieceBytes: number
  readonly cache: (typeof cacheNames)[number]
  /** When changes are stored. Central control leaves that to the semantics. */
  readonly stores: 'write-through' | 'delayed' | 'on-close'
  readonly isCentral: boolean
  readonly delayMs: number
  readonly maxAgeMs: number
}

/** @throws CardumenError `option-invalid` */
export function policyOf(options: OpenFileOptions): Policy {
  checkOptionNames('files.open', options, optionNames)
  checkWait(options)
  if ((options.semantics as string) === 'transaction')
    throw new CardumenError('option-invalid', 'A transaction spans many files: use files.transaction, not files.open.')
  const mayWrite = oneOf('mode', options.mode ?? 'read', ['read', 'write']) === 'write'
  const semantics = oneOf('semantics', options.semantics ?? 'unix', semanticsNames)
  const transfer = oneOf('transfer', options.transfer ?? 'whole', transferNames)
  const cache = oneOf('cache', options.cache ?? 'client-memory', cacheNames)
  const usual = semantics === 'unix' ? 'write-through' : 'on-close'
  const writes = oneOf('writes', options.writes ?? usual, writesNames)
  const { blockBytes = 8_192, delayMs = 1_000, maxAgeMs = 0, accept = [] } = options
  checkCount('blockBytes', blockBytes, 1, blockBytesMax)
  checkCount('delayMs', delayMs, 0, timerMsMax)
  checkDuration('maxAgeMs', maxAgeMs)
  if (!Array.isArray(accept)) throw invalidOption('accept', accept, 'a list of names')
  for (const name of accept) oneOf('An item of accept', name, weakeningNames)
  const isCentral = writes === 'central'
  const stores = isCentral ? usual : writes
  const pieceBytes = transfer === 'whole' ? wholeBytesMax : blockBytes
  const policy = { mayWrite, semantics, transfer, pieceBytes, cache, stores, isCentral, delayMs, maxAgeMs }
  checkPromise(policy, accept)
  return policy
}

function checkPromise(policy: Policy, accepted: readonly unknown[]): void {
  const { mayWrite, semantics, stores, isCentral, maxAgeMs } = policy
  const need = (name: (typeof weakeningNames)[number], why: string): void => {
    if (!accepted.includes(name)) throw refused(why, `Choose other options, or add accept: ['${name}'].`)
  }
  if (maxAgeMs > 0 && (semantics !== 'unix' || isCentral))
    throw refused('This handle asks for the version only when it opens, so maxAgeMs cannot apply.', 'Leave it out.')
  if (maxAgeMs > 0) need('stale-reads', 'With maxAgeMs a read can miss the last write, which UNIX semantics forbid.')
  if (!mayWrite) return
  if (semantics === 'unix' && stores !== 'write-through')
    need('late-writes', `With writes: '${stores}' other readers miss the last write, which UNIX semantics forbid.`)
  if (semantics === 'session' && stores !== 'on-close')
    need('early-writes', `With writes: '${stores}' changes appear before the close, which session semantics forbid.`)
  if (semantics === 'immutable' && stores !== 'on-close')
    throw refused(`With writes: '${stores}' an immutable file would change after it has appeared.`, "Use 'on-close'.")
}

function refused(why: string, hint: string): CardumenError {
  return new CardumenError('option-invalid', why, { hint })
}

function oneOf<const Name extends string>(option: string, value: unknown, names: readonly Name[]): Name {
  const name = names.find((each) => each === value)
  if (name === undefined) throw invalidOption(option, value, `one of ${names.join(', ')}`)
  return name
}
