/** How the audit names what an operator does, so that the console and the command line write the same entries. */
import { redacted } from '../base/safe-text.ts'
import type { AuditAct } from '../kernel/standard/audit.ts'
import { hiddenFields } from './hiding.ts'

/** By the flag of a command of `cardumen work`, alone or after the command's name, or by the `action` of a change in the console. */
export const actsByAction: ReadonlyMap<unknown, AuditAct> = new Map([
  ['retry', 'retried'],
  ['cancel', 'cancelled'],
  ['empty', 'cancelled'],
  ['discard', 'cancelled'],
  ['send', 'sent'],
  ['pause', 'paused'],
  ['resume', 'resumed'],
  ['start', 'started'],
  ['rerun', 'started-again'],
  ['fork', 'forked'],
  ['undos retry', 'undo-retried'],
  ['retryUndos', 'undo-retried'],
  ['waive', 'undo-waived'],
  ['waiveUndos', 'undo-waived'],
  ['runNow', 'ran-now'],
  ['unpin', 'unpinned'],
  ['skip', 'skipped'],
  ['replay', 'replayed'],
  ['purge', 'purged'],
  ['delete', 'purged'],
  ['clean', 'purged'],
  ['remove', 'purged'],
])

/** Viewers read the audit, so it never has the value of a message or the arguments of a run. */
const unrecorded: ReadonlySet<string> = new Set(['json', 'value', 'carried', 'revision', 'wasFailed', 'failedKeys'])

/** Such as `order-42 force=true`, or `state="failed"` for all that a filter matches. */
export function subjectText(names: readonly unknown[], details: object): string {
  const facts = Object.entries(details)
    .filter(([name, value]) => value !== undefined && value !== false && value !== '' && !unrecorded.has(name))
    .filter(([, value]) => typeof value !== 'string' || !value.startsWith('cap:'))
    .map(([name, value]) => `${name}=${JSON.stringify(value)}`)
  const words = [...names.filter((name) => typeof name === 'string'), hiddenFields().inText(facts.join(' '))]
  return redacted(words.join(' ').trim())
}
