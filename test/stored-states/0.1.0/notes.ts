/** The service whose capabilities 0.1.0 stored. */
import { defineService, type Served, type System } from 'cardumen'
import { z } from 'zod'

export const Note = defineService('note', {
  read: { right: 'read', output: z.string(), idempotent: true },
  write: { right: 'modify', input: z.string() },
})

export function serveNotes(system: System, identity: string): Promise<Served> {
  const handlers = {
    read: (_: void, { object }: { readonly object: number }) => `note ${object}`,
    write: () => undefined,
  }
  return system.serve(Note, handlers, { identity, name: identity })
}

/** What the writer noted for its reader, in `kept.json`. */
export interface Kept {
  readonly capabilities: Readonly<Record<string, string>>
  readonly environment: string
  readonly sequence: number
  readonly version: number
  readonly audited: number
  readonly bytes: string
}
