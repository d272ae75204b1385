/** `verify`, `copies` and `drain` on three real hosts. Daemons repair at the same time, so only end states are asserted. */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { existsSync, globSync, rmSync, writeFileSync } from 'node:fs'
import { join as joinPath } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { join, type System } from '../../src/cardumen.ts'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { assertFails, type Machine, Machines } from '../hosts/enrolment/fixtures/machines.ts'
import { until } from '../support/until.ts'

const timeoutMs = 60_000
const large = 'large'.repeat(300_000)

function copyOn({ stateFolder }: Machine, text: string): string | undefined {
  return globSync(joinPath(stateFolder, 'contents/*', hash('sha256', text)))[0]
}

describe('files on three hosts', slowWithEtcd, () => {
  let machines: Machines
  let a: Machine
  let b: Machine
  let c: Machine
  let system: System
  const holders = (text: string): Machine[] => [a, b, c].filter((machine) => copyOn(machine, text) !== undefined)
  const putOn = async ({ home }: Machine, path: string, text: string, copies: number): Promise<void> => {
    await using writer = await join({ home })
    await writer.files.put(path, text, { copies, parents: true })
  }

  before(async () => {
    machines = new Machines()
    a = await machines.init(1)
    b = await machines.join('b', 1)
    c = await machines.join('c', 1)
    system = await join({ home: a.home })
  })
  after(async () => {
    await system?.close()
    await machines[Symbol.asyncDispose]()
  })

  test('verify replaces a damaged copy, and names a file whose only copy is damaged', async () => {
    await putOn(a, '/kept/large', large, 3)
    await putOn(a, '/single', 'single', 1)
    writeFileSync(copyOn(b, large) as string, large.toUpperCase())
    writeFileSync(copyOn(a, 'single') as string, 'SINGLE')
    const { code, stdout } = await a.run(['verify'])
    assert.match(stdout, /^lost +0 of 1 +\/single\n2 files, 1.5 MB: 1 lost, 0 short/)
    assert.equal(code, 1)
    assert.equal(await a.output(['verify', '/kept', '--dry-run']), '1 file, 1.5 MB: 0 lost, 0 short of copies.')
    await system.files.remove('/single')
  })

  test('copies refuses wrong input, and sets the bandwidth', async () => {
    await assertFails(a.run(['copies', '/kept', '0']), /from 1 to 16/)
    await assertFails(a.run(['copies', '/absent']), /name-unknown/)
    assert.equal(await a.output(['copies', '--set-bandwidth', 'unlimited']), 'Repairs send without a limit.')
  })

  test('a lost disk loses nothing, and its host returns with copies that are no longer needed', async () => {
    await putOn(c, '/note', 'old', 2)
    await c.switchOff()
    await until(() => system.members().every(({ host }) => host !== 'c'), 'c has gone', timeoutMs)
    const { code, stdout } = await a.run(['verify'])
    assert.match(stdout, /^short +2 of 3 +\/kept\/large +\(a, b\)\n2 files/)
    assert.equal(code, 1)
    await system.files.put('/note', 'new')
    await a.output(['copies', '/kept', '2'])
    await b.output(['down'])
    rmSync(joinPath(b.stateFolder, 'contents'), { recursive: true })
    assert.equal(await system.files.text('/kept/large'), large)
    await b.output(['up', '--members', '1'])
    await c.output(['up', '--members', '1'])
    const isRepaired = async (): Promise<boolean> =>
      (await a.run(['verify'])).code === 0 && holders(large).length === 2 && holders('new').length === 2
    await until(isRepaired, 'each file has two copies', timeoutMs)
    await using returned = await join({ home: c.home })
    assert.equal(await returned.files.text('/note'), 'new')
  })

  test('drain ends when the only copy of a file has left the host', async () => {
    await putOn(c, '/only', 'only', 1)
    await a.output(['drain', 'c'])
    assert.ok([a, b].some((machine) => existsSync(copyOn(machine, 'only') ?? '')))
    assert.match(await a.output(['verify']), /3 files, .* 0 lost, 0 short/)
  })
})
