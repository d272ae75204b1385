/** The order under Vitest, with a mock in place of the payment provider. */
import { checkCrashes, testRun } from 'cardumen/testing'
import { expect, it, vi } from 'vitest'
import { orders } from '@/lib/orders'
import { charge } from '@/lib/payments'

vi.mock('@/lib/payments', () => ({ charge: vi.fn(async () => 'a mock receipt') }))

it('ships an order that is packed', async () => {
  const run = testRun(orders.order, ['tea'])
  run.send('packed', true)
  expect(await run.result()).toBe('tea shipped with a mock receipt')
})

it('gives up after a day', async () => {
  expect(await testRun(orders.order, ['tea']).result()).toBe('tea is out of stock')
})

it('charges with one key, wherever it crashes', async () => {
  const { mock } = vi.mocked(charge)
  const report = await checkCrashes(orders.order, ['tea'], {
    beforeEach: () => void vi.clearAllMocks(),
    observe: () => new Set(mock.calls.map(([, key]) => key)).size,
  })
  expect(report.repeated).toEqual(['test/charge'])
})
