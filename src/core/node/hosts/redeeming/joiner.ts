/** The new host's side of `redeeming-messages.ts`: it asks the token's agents in turn, and says nothing to one that it has not verified. */
import { X509Certificate } from 'node:crypto'
import { connect, type TLSSocket } from 'node:tls'
import { CardumenError, isCardumenError } from '../../../../base/cardumen-error.ts'
import { isErrorCode } from '../../../../base/error-codes.ts'
import { messageOf } from '../../../../base/thrown.ts'
import { fingerprintOf } from '../certificates.ts'
import type { HostLocation } from '../host-file.ts'
import { hostAndPort } from '../../../../engines/etcd/etcd-address.ts'
import { clockSkewMsMax } from '../member-certificates.ts'
import { unseal } from '../sealing.ts'
import { type Token, tokenKey } from '../token.ts'
import { exchangeMsMax, greetingSchema, lineOf, proofOf, receive, replySchema } from './redeeming-messages.ts'

interface Greeted extends Disposable {
  readonly socket: TLSSocket
  /** How far this machine's clock is ahead of the agent's. */
  readonly aheadMs: number
}

type Applicant = HostLocation & { readonly attempt: string }

const greetingMsMax = 5_000
const lineLengthMax = 2 * 1_048_576

/**
 * Returns the credentials of the new host.
 * @throws CardumenError `token-refused`, `name-taken`, `clock-wrong`, `unreachable`.
 */
export async function redeem(token: Token, applicant: Applicant): Promise<object> {
  const silences: string[] = []
  let refusal: CardumenError | undefined
  for (const agent of token.agents) {
    try {
      return await redeemAt(agent, token, applicant)
    } catch (error) {
      if (isCardumenError(error, 'name-taken')) throw error
      // The cause may lie with this agent: its clock, its way to the engine, or another system at its address.
      if (isCardumenError(error)) refusal ??= error
      else silences.push(`${agent}: ${messageOf(error)}`)
    }
  }
  const hint =
    'Run "cardumen up" on one of them, and open its port to this machine; or create a new token on a host that is up.'
  throw refusal ?? new CardumenError('unreachable', `No host in the token answers (${silences.join('; ')}).`, { hint })
}

/**
 * Connects to an agent and verifies it. Signatures decide that, not dates, so that a wrong clock can be named as such.
 * @throws CardumenError `token-refused` if its authority has another fingerprint; the errors of the socket.
 */
export async function greet(agent: string, fingerprint: string): Promise<Greeted> {
  const socket = connect({ ...hostAndPort(agent), minVersion: 'TLSv1.3', rejectUnauthorized: false })
  socket.on('error', () => undefined) // `receive` reports it.
  using _deadline = deadlineFor(socket, greetingMsMax)
  try {
    const { authority, certificate, nowMs } = await receive(socket, greetingSchema, lineLengthMax)
    const host = new X509Certificate(certificate)
    const isGenuine =
      fingerprintOf(authority) === fingerprint &&
      host.verify(new X509Certificate(authority).publicKey) &&
      socket.getPeerX509Certificate()?.verify(host.publicKey) === true
    if (isGenuine) return { socket, aheadMs: Date.now() - nowMs, [Symbol.dispose]: () => void socket.destroy() }
    throw new CardumenError('token-refused', `The host at ${agent} belongs to another system.`)
  } catch (error) {
    socket.destroy()
    throw error
  }
}

/** @throws CardumenError `clock-wrong` if the two hosts would refuse each other's certificates. */
export function checkClock(aheadMs: number, other: string): void {
  if (Math.abs(aheadMs) <= clockSkewMsMax) return
  const difference = `${Math.round(Math.abs(aheadMs) / 60_000)} minutes ${aheadMs > 0 ? 'ahead of' : 'behind'}`
  const message = `The clock of this machine shows ${new Date().toISOString()}, ${difference} that of ${other}.`
  throw new CardumenError('clock-wrong', message)
}

async function redeemAt(agent: string, token: Token, applicant: Applicant): Promise<object> {
  using greeted = await greet(agent, token.authority)
  const { socket, aheadMs } = greeted
  checkClock(aheadMs, `the host at ${agent}`)
  using _deadline = deadlineFor(socket, exchangeMsMax)
  socket.write(lineOf({ ...applicant, id: token.id, proof: proofOf(socket, tokenKey(token, 'proof')) }))
  const { sealed = '', refusal } = await receive(socket, replySchema, lineLengthMax)
  if (refusal !== undefined)
    throw new CardumenError(isErrorCode(refusal.code) ? refusal.code : 'token-refused', refusal.message, refusal)
  const json = unseal(tokenKey(token, 'seal'), sealed)
  if (json === undefined) throw new Error('its answer was not sealed for this token')
  return JSON.parse(json) as object
}

function deadlineFor(socket: TLSSocket, ms: number): Disposable {
  return setTimeout(() => socket.destroy(new Error(`no answer within ${ms} ms`)), ms)
}
