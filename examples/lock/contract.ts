/** The operations of the lock and the counter. A *token* is the number of a grant, and only increases. */
import { defineService } from 'cardumen'
import { z } from 'zod'

const token = z.int().positive()

export const Lock = defineService('lock', {
  /** Returns the token of the grant, or null if another client holds the lock. */
  acquire: { output: token.nullable() },
  /** Frees the lock if this grant still holds it. */
  release: { input: z.object({ token }) },
})

export const Counter = defineService('counter', {
  /** Returns null if the token is stale. */
  read: { input: z.object({ token }), output: z.int().nullable() },
  /** Returns false, and writes nothing, if the token is stale. */
  write: { input: z.object({ token, value: z.int() }), output: z.boolean() },
})
