/**
 * Keeps the stacks of errors out of simulated messages.
 *
 * Real members send the whole stack, so that a caller sees where a handler failed. A simulated world does not: a stack
 * contains the path of the checkout and the callers, and its length would change how long a message takes. Instead, the
 * stack is stored here under the error's name and message, and restored on arrival. The switch applies to the whole
 * process, because every encoder must follow it: a real member beside a running simulation sends no stacks either.
 */
import { BoundedMap } from './bounded-map.ts'

/** Stored stacks; beyond this the oldest are dropped, and their errors arrive without a stack. */
const asideMax = 1_000
/** Errors with a longer message arrive without a stack. */
const messageCharactersMax = 8_192

const aside = new BoundedMap<string, string>(asideMax)
let worlds = 0

/** Stores stacks locally until the returned function is called; call it once. Simulated worlds may overlap. */
export function keepStacksAside(): () => void {
  worlds++
  return () => {
    worlds--
    if (worlds === 0) aside.clear()
  }
}

/** @param stack - the error's own stack. It is sent as well-formed text. */
export function stackToSend(name: string, message: string, stack: string): string {
  if (worlds === 0) return stack.toWellFormed()
  if (message.length > messageCharactersMax) return ''
  const key = keyOf(name, message)
  aside.delete(key)
  aside.set(key, stack)
  return ''
}

/** @param sent - the stack that came with the error; empty if none did. */
export function stackReceived(name: string, message: string, sent: string): string {
  return sent !== '' || worlds === 0 ? sent : (aside.get(keyOf(name, message)) ?? '')
}

function keyOf(name: string, message: string): string {
  return `${name}: ${message}`
}
