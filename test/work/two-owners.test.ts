/** The owner of an object is stopped for longer than its lease, and wakes up believing that it still is the owner. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { execute, type Order, receiptsOf, serveAccounts } from '../../src/scenarios/durable/bank.ts'
import { slow } from '../support/effort.ts'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { workUrl } from '../hosts/bed/probe-work.ts'
import { Shop } from './fixtures/shop.ts'

for (const engine of ['SQLite', 'etcd'] as const)
  describe(`a former owner on ${engine}`, { ...(engine === 'etcd' ? slowWithEtcd : slow), concurrency: true }, () => {
    for (const [kind, accounts] of [
      ['call', ['/a']],
      ['transaction', ['/a', '/b']],
    ] as const)
      it(`can neither commit its ${kind} nor answer a read after a pause`, async () => {
        await using shop = await Shop.on(engine)
        const owner = await shop.addMember({ leaseTtlMs: 4_000, program: 'stalling-banker.ts' })
        const heir = await shop.join()
        const ask = (order: Order) => execute(heir, order, 90_000)
        const read: Order = {
          name: 'read',
          kind: 'call',
          hasKey: false,
          steps: accounts.map((account) => ({ account })),
        }
        const entries = async () => (await ask(read)).map((state) => state.entries)
        const booking = (name: string, extra: 'none' | 'run'): Order => ({
          name,
          kind,
          hasKey: true,
          steps: accounts.map((account) => ({ account, booking: { entry: `bank.${name}`, sum: 0, extra } })),
        })
        const first = await ask(booking('first', 'none'))
        owner.tell(JSON.stringify(booking('late', 'run')))
        await owner.line('stopping')

        await serveAccounts(heir, workUrl)
        // The heir only reads, so nothing but the fence stands in the way of the late change.
        assert.deepEqual(
          await entries(),
          accounts.map(() => ['bank.first']),
        )
        owner.signal('SIGCONT')
        assert.match(await owner.line('change'), /refused$/)
        assert.match(await owner.line('read '), /refused$/)

        assert.deepEqual(await receiptsOf(heir, 'bank'), [])
        assert.deepEqual(await ask(booking('first', 'none')), first)
        await ask(booking('next', 'none'))
        assert.deepEqual(
          await entries(),
          accounts.map(() => ['bank.first', 'bank.next']),
        )
      })
  })
