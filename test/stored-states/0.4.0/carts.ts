/** A shop that hands carts to a partner. */
import { Capability, defineService, type System } from 'cardumen'
import { z } from 'zod'

export const Carts = defineService('carts', {
  open: { input: z.int(), output: z.instanceof(Capability) },
  checkOut: { input: z.instanceof(Capability), output: z.int() },
  number: { right: 'read', output: z.int() },
  add: { right: 'modify' },
  drop: { right: 'destroy' },
})

export async function serveCarts(system: System) {
  const served = await system.serve(
    Carts,
    {
      open: (number): Capability => served.capabilityFor(number),
      checkOut: (cart) => system.open(Carts, cart).number(),
      number: (_, { object }) => object,
      add() {},
      drop() {},
    },
    { identity: 'carts' },
  )
  return served
}
