/**
 * Describes the messages for which a run is waiting, so that the command line and the console can show what to send.
 * Only the thread that executes the run has their schemas. So it writes these notes when the run is suspended, and they
 * are stored with the run.
 */
import type { Redaction } from '../../../base/redaction.ts'
import { schemaTextOf } from '../../../base/schema-text.ts'
import type { MessageNote } from '../../model/journal.ts'
import type { PendingStep } from '../live-steps.ts'
import { outsideSteps } from '../step.ts'

/** Each type may cost a conversion of its schema at every suspension. */
const typesMax = 8

/** A message without a token or a describable schema gets no note, since its name is stored anyway. */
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
