/** An order is charged, and then waits for a day until the warehouse has packed it. */
import { defineWork, step } from 'cardumen'
import { z } from 'zod'
import { charge } from '@/lib/payments'

export const orders = defineWork('orders', {
  async order(item: string): Promise<string> {
    const receipt = await step('charge', ({ key }) => charge(item, key), { attempts: 3 })
    const isPacked = await Promise.race([step.receive('packed', z.literal(true)), step.sleep('a day', 86_400_000)])
    return isPacked ? `${item} shipped with ${receipt}` : `${item} is out of stock`
  },
})
