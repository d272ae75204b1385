/** A member on a real etcd that goes away. `src/system/engine-away.test.ts` has the other cases, in virtual time. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { it } from 'node:test'
import { defineService, join } from '../../../src/cardumen.ts'
import { slowWithEtcd, startEtcd } from '../../engines/fixtures/etcd.ts'
import { temporaryFolder } from '../../support/temporary-folder.ts'

const options = { ...slowWithEtcd, timeout: 120_000 }
const Desk = defineService('desk', { ping: {}, stay: {} })

it('a signal cancels joining when etcd falls silent half-way', options, async () => {
  using home = temporaryFolder()
  await using etcd = await startEtcd()
  const node = await etcd.leader()
  const stopper = new AbortController()
  const joining = join({
    home: home.path,
    engine: etcd.access('shop').address,
    signal: stopper.signal,
    // Read when the engine is open and the member asks for its lease.
    get leaseTtlMs() {
      node.signal('SIGSTOP')
      setImmediate(() => stopper.abort())
      return 10_000
    },
  })
  await assert.rejects(joining, { code: 'cancelled' })
})

it('an owner stops while etcd is down, continues when it is back, and can close without it', options, async () => {
  using home = temporaryFolder()
  await using etcd = await startEtcd()
  const node = await etcd.leader()
  await using system = await join({ home: home.path, engine: etcd.access('shop').address })
  const served = await system.serve(
    Desk,
    {
      ping: () => undefined,
      stay: async (_, { signal }) => void (await Promise.all([once(signal, 'abort'), node.kill()])),
    },
    { identity: 'desk' },
  )
  const desk = system.open(Desk, served.capability)
  await assert.rejects(desk.stay(), { code: 'lease-lost', executed: 'unknown' })
  await assert.rejects(desk.ping(undefined, { timeoutMs: 2_000 }), { executed: 'no' })
  await node.start()
  while (!served.isOurs() && system.internals.member.endError === undefined) await system.sleep(50)
  await desk.ping()
  node.signal('SIGSTOP')
  await system.close()
  assert.equal(await system.ended, 'left')
})
