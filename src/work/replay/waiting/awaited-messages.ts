/** Says what the messages are that a suspended run awaits. Only its thread has the schemas, so the tools show these notes. */
import type { Redaction } from '../../../base/redaction.ts'
import { schemaTextOf } from '../../../base/schema-text.ts'
import type { MessageNote } from '../../model/journal.ts'
import type { PendingStep } from '../live-steps.ts'
import { outsideSteps } from '../step.ts'

/** Each type may cost a conversion of its schema at every suspension. */
const typesMax = 8

/** Leaves out the messages of which it knows only the name. */
export function notesOnMessages(listeners: readonly PendingStep[], redaction: Redaction): MessageNote[] {
  const notes = new Map<string, MessageNote>()
  for (const { request, identity } of listeners) {
    if (request.type !== 'receive') continue
    for (const [name, schema] of request.schemas) {
      if (notes.has(name)) continue
      // The conversion calls the functions that give defaults, whose times and ids the run must not record.
      const type = notes.size < typesMax ? outsideSteps(() => schemaTextOf(schema)) : undefined
      notes.set(name, {
        name,
        ...(request.token !== undefined && { callback: identity.name }),
        ...(type !== undefined && { type: redaction.ofMessage(type) }),
      })
    }
  }
  return [...notes.values()].filter(({ callback, type }) => (callback ?? type) !== undefined)
}
