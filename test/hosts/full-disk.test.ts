/** The commands of a host whose disk is full. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Bed } from '../../examples/index-files/hosts/bed.ts'
import { disk } from '../../examples/index-files/hosts/host.ts'
import { slowWithFaults } from './bed/needs.ts'

test('commands name a full disk, leave no empty files, and work once there is room', slowWithFaults(), async () => {
  await using bed = await Bed.start(1)
  const host = bed.host('h1')
  const home = `${disk}/cardumen`
  const run = (command: string): Promise<string> => host.startCardumen(command.split(' ')).output()
  await host.namespaces.shell(`mkdir ${home}; mount -n -t tmpfs -o size=1m small ${home}`)
  await bed.createSystem()
  await run('down')
  await host.namespaces.shell(`head -c 1m /dev/zero >${home}/filler || true`)
  for (const command of ['up', 'host serve', `host engine etcd://${host.address}/bed`])
    await assert.rejects(run(command), /\[disk-full\]: \S+\/main\/\S+ cannot be written: the disk is full/)
  assert.equal(await host.namespaces.shell(`rm ${home}/filler; find ${home} -type f -empty`), '')
  await run('up --members 0')
})
