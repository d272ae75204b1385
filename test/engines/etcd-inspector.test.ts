/** What `doctor` and the agent learn about a node of etcd. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'
import { describe, it } from 'node:test'
import { etcdProblems } from '../../src/admin/host-health.ts'
import { hostAndPort } from '../../src/engines/etcd/etcd-address.ts'
import { EtcdInspector } from '../../src/engines/etcd/etcd-inspector.ts'
import { createAuthority, issueLeaf } from '../../src/core/node/hosts/certificates.ts'
import { EtcdRelay } from './fixtures/etcd-relay.ts'
import { slowWithEtcd, startEtcd } from './fixtures/etcd.ts'

const permissionDenied = 7
const hourMs = 3_600_000

describe('the inspector of etcd', slowWithEtcd, () => {
  it('learns version, size and quota although only root may ask for the status', async (context) => {
    await using etcd = await startEtcd({ flags: ['--quota-backend-bytes=50000000'] })
    using relay = await EtcdRelay.to(etcd)
    relay.onRequest = (request) =>
      request.method === 'Maintenance/Status'
        ? request.refuse(permissionDenied, 'etcdserver: permission denied')
        : request.pass()
    // Like etcd, this serves gRPC and pages on one port.
    const front = createServer((near) =>
      near.once('data', (first: Buffer) => {
        const far = connect(hostAndPort(first.includes('GET /') ? etcd.nodes[0].endpoint : relay.endpoint))
        far.write(first)
        pipeline(near, far, near, () => undefined)
      }),
    )
    await once(front.listen(0, '127.0.0.1'), 'listening')
    context.after(() => front.close())
    using direct = new EtcdInspector(etcd.access('shop'))
    using denied = new EtcdInspector({ address: `etcd://127.0.0.1:${(front.address() as AddressInfo).port}/shop` })
    const [expected, report] = [await direct.inspect(), await denied.inspect()]
    assert.match(expected.version ?? '', /^3\.\d+\.\d+$/)
    assert.partialDeepStrictEqual(report, { version: expected.version, quotaBytes: 50_000_000, isFull: false })
    assert((report.sizeBytes ?? 0) > 0)
    assert.deepEqual(etcdProblems(report), [])
  })

  for (const ending of ['node', 'authority'])
    it(`warns when the certificate of the ${ending} is near its end`, async () => {
      const soon = { validity: { fromMs: Date.now() - hourMs, untilMs: Date.now() + 2 * hourMs } }
      const authority = createAuthority({ name: 'authority', ...(ending === 'authority' && soon) })
      const leaf = issueLeaf(authority, { name: 'node', addresses: ['127.0.0.1'], ...(ending === 'node' && soon) })
      await using etcd = await startEtcd({ tls: { ca: authority.certificate, ...leaf } })
      using inspector = new EtcdInspector(etcd.access('shop'))
      const report = await inspector.inspect()
      assert.equal(report.quotaBytes, 2 ** 31)
      assert.match(etcdProblems(report)[0]?.detail ?? '', /certificate of etcd .* expires in 1 h/)
    })
})
