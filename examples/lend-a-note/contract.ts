/** The operations of a note, and the right that each one needs. */
import { defineService } from 'cardumen'
import { z } from 'zod'

export const Note = defineService('note', {
  read: { right: 'read', output: z.string() },
  write: { right: 'modify', input: z.string() },
})
