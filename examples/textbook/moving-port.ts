/** A port migrates, as in Chorus: a service moves to another member with its state, and its client keeps the same stub. */
import { defineService, join } from 'cardumen'
import { z } from 'zod'

const Tickets = defineService('tickets', { next: { output: z.string() } })

await using north = await join({ name: 'north' })
await using south = await join({ name: 'south' })

await south.accept(Tickets, async (arrival) => {
  let last = z.int().parse(arrival.state)
  await arrival.serve({ next: () => `ticket ${++last} from south` })
})

let issued = 0
const served = await north.serve(Tickets, { next: () => `ticket ${++issued} from north` }, { name: 'tickets' })

const tickets = north.open(Tickets)
console.log(await tickets.next())
await served.moveTo('south', { state: () => issued })
console.log(await tickets.next())
