/** Classifies errors as temporary or permanent, for all code that retries. */
import type { CardumenError } from './cardumen-error.ts'
import type { ErrorCode } from './error-codes.ts'

/**
 * What an error says about later calls. `gone`: the server can no longer answer, but another one may. `lost`: the server
 * took the call, but not to its end. `temporary`: it says nothing about the call itself, which may succeed later.
 */
const prospects: Readonly<Partial<Record<ErrorCode, 'gone' | 'lost' | 'temporary'>>> = {
  'address-unknown': 'gone',
  'member-died': 'gone',
  unreachable: 'gone',
  'reply-lost': 'lost',
  'worker-exited': 'lost',
  'try-again': 'lost',
  'disk-full': 'temporary',
  'engine-failed': 'temporary',
  'lease-lost': 'temporary',
  throttled: 'temporary',
  'timed-out': 'temporary',
}

/** The errors after which each kind of work is tried again, where that differs from `isTemporary`. */
const retried = {
  /**
   * Calls to one server. An unreachable member is not known to be dead; `lease-lost` means that the caller was
   * expelled.
   */
  oneServer: temporaryExcept('member-died', 'address-unknown', 'lease-lost'),
  /** Calls of the owner of a resource. Its `lease-lost` means that another member is the owner. */
  owner: temporaryExcept('disk-full', 'throttled', 'timed-out'),
  /** A full disk rarely passes by itself, so the publisher is told at once. */
  publish: temporaryExcept('disk-full'),
  transaction: temporaryExcept('timed-out'),
  /** A disk or a store that fails says nothing about the file. */
  file: [...temporaryExcept(), 'disk-failed', 'store-failed'],
  /** Engine requests for which a caller waits. A full disk is reported at once. */
  request: ['engine-failed', 'unreachable'],
  /** The writes of an owner, which also wait for room. */
  ownership: ['engine-failed', 'disk-full'],
  /** Work for which no caller waits. It also retries after faults that an operator has to repair. */
  background: [
    'engine-failed',
    'engine-refused',
    'compacted',
    'disk-full',
    'disk-failed',
    'store-failed',
    'unreachable',
    'try-again',
  ],
} satisfies Record<string, readonly ErrorCode[]>

/** The engine is away, full or overloaded, or was away for longer than its log reaches. */
export const engineOutage: readonly ErrorCode[] = [
  'engine-failed',
  'unreachable',
  'timed-out',
  'try-again',
  'disk-full',
  'compacted',
]

/** An `engineOutage`, or an outage of another member, a disk or the shared store. */
export const anyOutage: readonly ErrorCode[] = [
  ...engineOutage,
  'address-unknown',
  'name-unknown',
  'member-died',
  'reply-lost',
  'worker-exited',
  'throttled',
  'disk-failed',
  'store-failed',
  'content-missing',
]

/** These errors last until a repair or an upgrade. */
export const unreadableCodes: readonly ErrorCode[] = ['state-newer', 'state-damaged']

export type RetriedWork = keyof typeof retried

type Failed = Pick<CardumenError, 'code' | 'executed'>

/** The server can no longer answer, but another one may. */
export function isServerGone({ code }: Pick<Failed, 'code'>): boolean {
  return prospects[code] === 'gone'
}

/** The call may be sent again, here or elsewhere: no server has finished it, and it did not run or may run twice. */
export function mayCallAgain({ code, executed }: Failed, mayRunTwice: boolean): boolean {
  const prospect = prospects[code]
  return (prospect === 'gone' || prospect === 'lost') && (mayRunTwice || executed === 'no')
}

/** A later call may succeed, whatever became of this one. */
export function isTemporary({ code }: Pick<Failed, 'code'>): boolean {
  return prospects[code] !== undefined
}

export function isTemporaryFor(work: RetriedWork, { code }: Pick<Failed, 'code'>): boolean {
  return retried[work].some((each) => each === code)
}

function temporaryExcept(...exceptions: ErrorCode[]): ErrorCode[] {
  return (Object.keys(prospects) as ErrorCode[]).filter((code) => !exceptions.includes(code))
}
