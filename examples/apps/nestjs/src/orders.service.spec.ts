/** The provider under Jest, with a mock in place of the one that it depends on. */
import { expect, it, jest } from '@jest/globals'
import { defineWork } from 'cardumen'
import { testRun } from 'cardumen/testing'
import { OrdersService } from './orders.service'
import type { PaymentsService } from './payments.service'

it('tries a failed charge again with the same key, and ships', async () => {
  const charge = jest
    .fn<PaymentsService['charge']>()
    .mockRejectedValueOnce(new Error('The provider is busy.'))
    .mockResolvedValue('a mock receipt')
  const orders = defineWork('orders', new OrdersService({ charge }))

  const run = testRun(orders.order, ['tea'])
  run.send('packed', true)

  expect(await run.result()).toBe('tea shipped with a mock receipt')
  expect(charge.mock.calls.map(([, key]) => key)).toEqual(['test/charge', 'test/charge'])
})
