/** Sends one module to the members that have refused its jobs, and remembers their tickets for later jobs. */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { messageOf } from '../../base/thrown.ts'
import type { Clock } from '../../platform/clock.ts'
import type { Bundles } from '../bundles/client.ts'
import { type BundleReference, cannotSend } from '../bundles/interface.ts'
import type { ExpectedVersion } from '../../work/model/expected-version.ts'
import type { JobServer } from './job-servers.ts'

/** After this long, single calls try the host's own copy again, which may have been put right. A map never does. */
const ticketKeptMs = 1_000
const receiveMsMin = 30_000
/** The slowest transfer that is waited for. */
const bytesPerMsMin = 500
const failuresOfSending = /^(?:module-differs|content-missing|unreachable|disk-|state-)/

export class ModuleSender {
  readonly #bundles: Bundles
  readonly #clock: Clock
  readonly #module: string
  readonly #version: ExpectedVersion
  readonly #tickets = new WeakMap<JobServer, { readonly ticket: number; readonly digest: unknown; untilMs: number }>()
  readonly #sending = new Map<JobServer, { readonly digest: unknown; readonly ticket: Promise<number> }>()
  /** The bundle of a map, which outlasts edits. */
  #pinned: BundleReference | undefined

  constructor(bundles: Bundles, clock: Clock, module: string, version: ExpectedVersion) {
    this.#bundles = bundles
    this.#clock = clock
    this.#module = module
    this.#version = version
  }

  ticketAt(site: JobServer): number | undefined {
    const known = this.#tickets.get(site)
    if (known === undefined || known.digest !== this.#version.digest) return undefined
    return this.#version.isGroup || this.#clock.now() < known.untilMs ? known.ticket : undefined
  }

  /** Resolves to a ticket for the caller's current version. */
  sendTo(site: JobServer): Promise<number> {
    const { digest } = this.#version
    const known = this.#sending.get(site)
    if (known !== undefined && known.digest === digest) return known.ticket
    this.#tickets.delete(site)
    const ticket = this.#send(site, digest).finally(() => {
      if (this.#sending.get(site)?.ticket === ticket) this.#sending.delete(site)
    })
    this.#sending.set(site, { digest, ticket })
    return ticket
  }

  async #send(site: JobServer, digest: unknown): Promise<number> {
    // Storing it again renews its time, which a long map may have exceeded.
    const stored = this.#version.wasEdited ? undefined : await this.#bundles.storeBriefly(this.#module)
    const bundle = this.#version.wasEdited ? this.#pinned : stored
    if (bundle === undefined) throw cannotSend('it was edited while the map ran.')
    if (this.#version.isGroup) this.#pinned = bundle
    const ticket = await site.run.receive(bundle, { timeoutMs: receiveTimeoutMs(bundle) })
    this.#tickets.set(site, { ticket, digest, untilMs: this.#clock.now() + ticketKeptMs })
    return ticket
  }
}

export function receiveTimeoutMs({ sizeBytes }: BundleReference): number {
  return receiveMsMin + Math.ceil(sizeBytes / bytesPerMsMin)
}

/** Whether the error concerns the bundle, so that a member with its own copy may still do the work. */
export function isFailureOfSending(error: unknown): error is CardumenError {
  return isCardumenError(error) && error.executed !== 'unknown' && failuresOfSending.test(error.code)
}

/** Adds to a refusal why sending did not help. */
export function notSent(refusal: CardumenError, cause: CardumenError): CardumenError {
  const why = messageOf(cause)
  const sentence = /The module cannot be sent: .*/s.exec(why)?.[0] ?? cannotSend(why).message
  return new CardumenError(refusal.code, `${refusal.message} ${sentence}`, {
    executed: 'no',
    hint: refusal.hint,
    cause,
  })
}
