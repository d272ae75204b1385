/** What a member tells a meter provider that is registered with the real API. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Attributes, type BatchObservableCallback, type Meter, metrics } from '@opentelemetry/api'
import { defineService, join } from '../../../../src/cardumen.ts'
import { joinAsCommand } from '../../../../src/system/node/join.ts'
import { Sandbox } from '../../../cli/fixtures/sandbox.ts'

const Shop = defineService('shop', { sell: {}, refuse: {} })

test('members that join after a provider is registered report their calls, a last time after they have left', async () => {
  const callbacks = new Set<BatchObservableCallback>()
  const durations: (Attributes | undefined)[] = []
  const meter: Partial<Meter> = {
    createHistogram: () => ({ record: (_seconds, attributes) => void durations.push(attributes) }),
    createObservableCounter: (name) => name as never,
    createObservableGauge: (name) => name as never,
    addBatchObservableCallback: (callback) => void callbacks.add(callback as BatchObservableCallback),
    removeBatchObservableCallback: (callback) => void callbacks.delete(callback as BatchObservableCallback),
  }
  const collect = async (): Promise<Record<string, number>> => {
    const values: Record<string, number> = {}
    for (const callback of callbacks)
      await callback({
        observe: (name: unknown, value, by) => (values[`${String(by?.['cardumen.member'])} ${String(name)}`] = value),
      })
    return values
  }
  await using sandbox = new Sandbox()
  await using before = await join({ home: sandbox.home, name: 'before' })
  metrics.setGlobalMeterProvider({ getMeter: () => meter as Meter })
  await using _command = await joinAsCommand('ls', { home: sandbox.home })
  await using server = await join({ home: sandbox.home, name: 'server' })
  const { capability } = await server.serve(Shop, { sell: () => undefined, refuse: () => assert.fail() })
  const shop = before.open(Shop, capability)
  await Promise.all(Array.from({ length: 30 }, () => shop.sell(undefined, { timeoutMs: 60_000 })))
  assert.partialDeepStrictEqual(await collect(), { 'server cardumen.calls': 30, 'server cardumen.call.errors': 0 })
  await assert.rejects(shop.refuse(undefined, { timeoutMs: 60_000 }))
  await server.close()
  const last = await collect()
  assert.partialDeepStrictEqual(last, { 'server cardumen.calls': 31, 'server cardumen.call.errors': 1 })
  assert.ok(Object.keys(last).every((name) => name.startsWith('server ')))
  assert.deepEqual(
    durations,
    Array.from({ length: 31 }, () => ({ 'cardumen.member': 'server' })),
  )
  assert.deepEqual(await collect(), {})
})
