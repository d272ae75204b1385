/** Hosts that know each other by DNS names and IPv6 addresses. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Bed } from '../../examples/index-files/hosts/bed.ts'
import { disk, type Host } from '../../examples/index-files/hosts/host.ts'
import { slowWithFaults } from './bed/needs.ts'

function run(host: Host, command: string, input?: string): Promise<string> {
  return host.startCardumen(command.split(' ')).output(input)
}

test('a host whose own name resolves to loopback, and one on IPv6, reach each other', slowWithFaults(), async () => {
  await using bed = await Bed.start(2)
  const [h1, h2] = [bed.host('h1'), bed.host('h2')]
  for (const [index, host] of bed.hosts.entries())
    await host.namespaces.shell(`echo ${host === h1 ? '127.0.1.1' : h1.address} h1 >${disk}/hosts
      mount -n --bind ${disk}/hosts /etc/hosts
      ip address add fd99::${index + 1}/64 dev eth0 nodad`)
  await run(h1, `etcd-config h1 --out ${disk}/nodes`)
  await h1.namespaces.shell(`mv ${disk}/nodes/h1 ${disk}/etcd`)
  h1.startEtcd()
  assert.match(await run(h1, 'init --engine etcd://h1/shop --members 1'), /the host "h1" at h1,/)
  await run(h2, 'join - --address fd99::2 --members 1', await run(h1, 'token create'))
  await run(h1, 'call member.h2.m1 status')
  await run(h2, 'call member.h1.m1 status')
})

test('join points out a mistyped address, and too few ports', slowWithFaults(), async () => {
  await using bed = await Bed.start(1)
  const h1 = bed.host('h1')
  await bed.createSystem()
  const join = `join - --system second --name second --address ${h1.address}1 --ports 7400-7402 --members 2`
  await assert.rejects(run(h1, join, await run(h1, 'token create')), /does not have 10\.99\.0\.11.*7400-7402.* need 4/s)
  await run(h1, 'up --system second --members 1')
})
