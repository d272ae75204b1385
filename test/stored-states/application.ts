/** What the applications of all stored states share. Each was run by its writer, and is run again by its test. */
import { step } from 'cardumen'
import { z } from 'zod'

interface Keyed {
  readonly key: string
}

export const forever = { retentionMs: Infinity } as const
export const century = 100 * 365 * 86_400_000

/** In a writer, bodies fail, hang or kill the process, and so leave the state that the test expects. In a test, they succeed. */
export const phase = { isWriting: false }

/** The bodies and jobs that have run since the state was opened, in the order in which they began. */
export const ran: string[] = []

/** Notes that `name` has run, and returns the value. */
export function effect<Value>(name: string, value: Value): Value {
  ran.push(name)
  return value
}

/** The body of a step that succeeds. */
export const noted = ({ key }: Keyed): string => effect(key, key)

/** The body of a step in which the writer was killed. */
export const hangs = ({ key }: Keyed): string | Promise<string> =>
  effect(key, phase.isWriting ? new Promise<string>(() => {}) : key)

/** The body of a step that failed in the writer. */
export function fails({ key }: Keyed): string {
  ran.push(key)
  if (phase.isWriting) throw new Error('The provider is down.')
  return key
}

/** Waits for a message, so that the run rests until the test sends it. */
export const word = (): Promise<string> => step.receive('word', z.string())
