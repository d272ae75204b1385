/** The body of a checked function gets the outputs of its schemas, and its callers pass their inputs. */
import { checked, defineWork, step, type System } from 'cardumen'
import { z } from 'zod'

const Order = z.object({ id: z.number(), at: z.string().transform((text) => new Date(text)) })

const shop = defineWork(
  'shop',
  {
    order: checked([Order], async (order) => await step('year', () => order.at.getFullYear())),
    list: checked([z.string(), z.number().default(10)], (name, count) => name.repeat(count)),
    report: checked([z.string()], (name, { plannedAtMs }: { plannedAtMs: number }) => name.length + plannedAtMs),
  },
  { defaults: { functions: { order: { fromArguments: { key: 'order-{0.id}' } } } } },
)

export async function use(system: System): Promise<[number, string, number]> {
  const client = system.open(shop)
  // @ts-expect-error A caller passes the input of the schema, not its output.
  await client.order({ id: 1, at: new Date() })
  // @ts-expect-error Only an argument with a default may be left out.
  await client.list()
  // @ts-expect-error The function has no third parameter.
  await client.list('a', 1, 2)
  await system.schedule('/nightly', '0 3 * * *', client.report, { args: ['sales'] })
  return [
    await client.order({ id: 1, at: '2027-01-05' }),
    await client.list('a'),
    await client.report('sales', { plannedAtMs: 0 }),
  ]
}

// @ts-expect-error The body gets the output of the schema.
checked([Order], (order: { at: string }) => order.at)
defineWork(
  'shop',
  { order: checked([Order], (order) => order.id) },
  // @ts-expect-error An order has no such field.
  { defaults: { functions: { order: { fromArguments: { key: '{0.di}' } } } } },
)

export class Shop {
  readonly rate = 2
  readonly price = checked([z.number()], function (this: Shop, count) {
    return count * this.rate
  })
}
