/** `work topics` and `work tuples`. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { z } from 'zod'
import { defineTopic } from '../../src/cardumen.ts'
import { slow } from '../support/effort.ts'
import { Sandbox } from './fixtures/sandbox.ts'

it('lists topics, and shows and steers a subscription', slow, async () => {
  await using sandbox = new Sandbox()
  const system = await sandbox.member('ana')
  const Orders = defineTopic('orders', z.string())
  for (const order of ['tea', 'rice']) {
    await system.publish(Orders, order, { key: 'bo' })
    const loop = system.subscribe(Orders, { as: 'billing', attempts: 1 })
    await loop.next()
    await loop.return()
  }
  const transcript = [
    ['', 0, /\/topics\/orders 2 2 7 ?d.* billing/],
    ['/topics/orders --json', 0, /"name":"billing".*"failed":2/],
    ['orders billing --cancel --message 1', 0, /billing active 0 0 1 0\n.*2 1 bo .*rice/s],
    ['orders billing --retry --message 1', 1, /not among the failed/],
    ['orders billing --retry', 0, /billing active 1 0 0 0/],
    ['orders billing --pause --json', 0, /"isPaused":true/],
    ['orders billing --replay 1h', 0, /billing paused 2 0 0 0/],
    ['orders billing --replay 2026', 2, /not a valid time/],
    ['orders billing --resume', 0, /billing active/],
    ['orders --pause', 2, /needs a topic and a subscription/],
    ['orders billing --remove', 0, /Removed/],
    ['orders billing', 1, /has no subscription "billing"/],
    ['typo', 1, /does not exist/],
  ] as const
  for (const [line, expectedCode, expected] of transcript) {
    const { code, stdout, stderr } = await sandbox.run(`work topics ${line}`.trim().split(' '))
    assert.match((stdout + stderr).replaceAll(/ +/g, ' '), expected)
    assert.equal(code, expectedCode, line)
  }
})

it('reports, lists and retries the failed tuples of a space', slow, async () => {
  await using sandbox = new Sandbox()
  const space = (await sandbox.member('ana')).tuples('/work', z.object({ order: z.string() }))
  await space.out({ order: 'tea' })
  await (await space.in({}, { attempts: 1 })).fail(new Error('No cups.'))
  const transcript = [
    ['status', /Failed: 1 tuple of \/work/],
    ['work tuples /work', /0 0 1\n.*tea.*No cups/s],
    ['work tuples /work --cancel --tuple 7', /not among the failed/],
    ['work tuples /work --retry --json', /"waiting":1.*"failedTuples":\[\]/],
    ['info /work', /1 tuple: 1 waiting/],
  ] as const
  for (const [line, expected] of transcript) {
    const { stdout, stderr } = await sandbox.run(line.split(' '))
    assert.match((stdout + stderr).replaceAll(/ +/g, ' '), expected)
  }
})
