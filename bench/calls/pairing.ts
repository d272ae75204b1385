/**
 * The start-up arguments of a contender's client and server processes.
 *
 *   bench ── starts ──> client's process ── starts ──> server's process
 *
 * If the client is pinned to a core, the server inherits that.
 */
import type { Contender, Setting } from './contender.ts'

export interface Pairing {
  /** The contender's module, as a string so that it can be serialised. */
  readonly module: string
  readonly setting: Setting
}

export async function loadContender(pairing: Pairing): Promise<Contender> {
  const { contender } = (await import(pairing.module)) as { contender: Contender }
  return contender
}
