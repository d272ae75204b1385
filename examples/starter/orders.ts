/** A workflow is a function that names its steps. Cardumen records the outcome of each. */
import { defineWork, step } from 'cardumen'
import { z } from 'zod'

const retried = { attempts: 5, timeoutMs: 10_000 }

/** A step may run twice, so a payment provider gets its key as the idempotency key. */
function charge(item: string, key: string): string {
  console.log(`Charging for the ${item}.`)
  return `receipt ${key}`
}

export const orders = defineWork('orders', {
  async order(item: string) {
    const receipt = await step('charge', ({ key }) => charge(item, key), retried)
    const isApproved = await step.receive('approval', z.boolean())
    if (!isApproved) return await step('refund', () => `Refunded ${receipt}.`, retried)
    return await step('ship', () => `Shipped the ${item} with ${receipt}.`, retried)
  },
})
