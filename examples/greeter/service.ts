/** The contract: the operations and their results. The types of server and client are both derived from it. */
import { defineService } from 'cardumen'
import { z } from 'zod'

export const Greeter = defineService('greeter', {
  /** Running it twice is harmless, so if a server dies during a call, another one gets it automatically. */
  greet: { input: z.object({ name: z.string().min(1) }), output: z.string(), idempotent: true },
  /** Counts down, a number at a time. */
  countDown: { input: z.object({ from: z.int().max(1_000) }), output: z.int(), stream: true },
})
