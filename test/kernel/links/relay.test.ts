/** Links that an engine carries, between members whose dials a test decides. */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { CardumenError } from '../../../src/base/cardumen-error.ts'
import { openSqliteEngine } from '../../../src/engines/sqlite/sqlite-engine.ts'
import { openHostNetwork } from '../../../src/core/node/hosts/host-network.ts'
import { slow } from '../../support/effort.ts'
import { temporaryFolder } from '../../support/temporary-folder.ts'
import { until } from '../../support/until.ts'
import { realSite } from './real-sockets.ts'
import { testHost } from './test-hosts.ts'

async function blockedPair(context: TestContext) {
  const site = await realSite(context, 'tcp')
  const engine = await openSqliteEngine({ folder: temporaryFolder().path })
  context.after(() => engine.close())
  const member = async (name: string) => {
    const lease = await engine.grantLease({ ttlMs: 600_000 })
    const { network, signer } = openHostNetwork({ ...testHost({ name }), relayEngine: engine }, site.network)
    const [listen, dial] = [network.listen.bind(network), network.dial.bind(network)]
    const dials = { areBlocked: true, count: 0 }
    network.listen = (own, onConnection) => listen(own, onConnection, undefined, lease.id)
    network.dial = async (endpoint, options) => {
      dials.count += Number(endpoint.startsWith('tls:'))
      if (dials.areBlocked) throw new CardumenError('unreachable', 'It is blocked.')
      return await dial(endpoint, options)
    }
    return Object.assign(await site.member(name, { network, signer }), { lease, dials })
  }
  const [ana, bruno] = [await member('ana#1'), await member('bruno#2')]
  ana.send(bruno, 'hello')
  await bruno.gets(1)
  return { engine, ana, bruno }
}

test('a relayed link carries messages of any size both ways, and breaks when a lease ends', async (context) => {
  const { ana, bruno } = await blockedPair(context)
  bruno.send(ana, new Uint8Array(2_000_000))
  await ana.gets(1)
  assert.deepEqual([ana.texts, ana.linkTo(bruno).route], [['2000000 bytes'], 'relayed'])
  await bruno.lease.revoke()
  await ana.sees('down bruno#2')
})

test('an idle relayed link writes nothing', slow, async (context) => {
  const { engine, ana } = await blockedPair(context)
  await until(() => ana.dials.count >= 2)
  const { writeCount } = engine
  await until(() => ana.dials.count >= 3)
  assert.equal(engine.writeCount, writeCount)
})

test('a relayed link gives way without a loss if the other end can dial, as from behind NAT', async (context) => {
  const { engine, ana, bruno } = await blockedPair(context)
  bruno.dials.areBlocked = false
  let sent = 1
  await until(() => {
    sent += Number(ana.send(bruno, 'more'))
    return ana.linkTo(bruno).route === 'direct'
  })
  await bruno.gets(sent)
  await until(async () => (await engine.list('relay/')).entries.length === 0)
  assert.equal(bruno.received.length, sent)
})

test('a member that answers neither way is reported as unreachable', slow, async (context) => {
  const { ana, bruno } = await blockedPair(context)
  await bruno.links.close()
  await bruno.lease.revoke()
  await ana.sees('down bruno#2')
  ana.send(bruno, 'anyone there?')
  await ana.sees('unreachable bruno#2 unreachable after it was up')
})
