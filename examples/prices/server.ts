/** An ordinary server. The system keeps it running; its argument is the price of one item. */
import { join } from 'cardumen'
import { Prices } from './service.ts'

const price = Number(process.argv[2])
if (Number.isNaN(price)) throw new RangeError(`"${process.argv[2]}" is not a price.`)

await using system = await join()
await system.serve(Prices, { quote: (count) => count * price })
await system.ended
