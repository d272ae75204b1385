/** The contract. `quote` is not marked idempotent, so no call is ever sent twice to hide a failure. */
import { defineService } from 'cardumen'
import { z } from 'zod'

export const Prices = defineService('prices', { quote: { input: z.int(), output: z.number() } })
