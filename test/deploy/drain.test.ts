/** `cardumen drain` on real hosts. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { after, before, describe, test } from 'node:test'
import { join } from '../../src/cardumen.ts'
import { until } from '../cli/fixtures/sandbox.ts'
import { slowWithEtcd } from '../engine/fixtures/etcd.ts'
import { assertFails, Machine, Machines } from '../enrolment/fixtures/machines.ts'

interface Jobs {
  where(): string
  hold(began: string, released: string): string
}

const jobsText = `
import { existsSync, writeFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
export const where = () => process.env.CARDUMEN_HOME
export async function hold(began, released) {
  writeFileSync(began, '')
  while (!existsSync(released)) await delay(20)
  return where()
}
`

describe('drain', slowWithEtcd, () => {
  let machines: Machines
  let a: Machine
  let b: Machine
  const jobsUrl = (): URL => pathToFileURL(`${a.folder}/jobs.js`)
  const daemons = async (): Promise<string> =>
    (await a.members()).flatMap(({ name }) => (/^\w\.m\d$/.test(name) ? [name] : [])).join()

  before(async () => {
    machines = new Machines()
    a = await machines.init()
    b = await machines.join('b', 1)
    for (const machine of [a, b]) machine.write('jobs.js', jobsText)
  })
  after(() => machines[Symbol.asyncDispose]())

  test('refuses an unknown host, the last host with members, and a machine that is not a host', async () => {
    await assertFails(a.run(['drain', 'z']), /No host is named "z"/)
    await assertFails(a.run(['drain', 'b']), /No other host has members that could take the work of "b"/)
    await assertFails(a.run(['drain', 'b', '--undo', '--until-restart']), /cannot be used with/)
    assert.equal(await a.output(['drain', 'b', '--undo']), 'The host "b" was not drained.')
    await using alone = new Machine('alone')
    await assertFails(alone.run(['drain']), /system-absent/)
  })

  test('lets a job finish and names it at the timeout, while new jobs and the directory go elsewhere', async () => {
    await using system = await join({ home: a.home })
    const jobs = system.import<Jobs>(jobsUrl())
    const held = jobs.hold(`${b.folder}/began`, `${b.folder}/released`)
    await until('the job runs', () => existsSync(`${b.folder}/began`))
    await a.output(['up', '--members', '1', '--threads', '1'])
    const timedOut = /timed-out.*"b" still has the member b\.m1 \(running run\.call/
    await until('the timeout names the job', async () =>
      timedOut.test((await a.run(['drain', 'b', '--timeout', '0'])).stderr),
    )
    assert.match(await a.output(['host', 'ls']), /^b .* up, draining /m)
    await until('b offers nothing', () => system.member.servers('run').length === 1)
    assert.equal(await jobs.where(), a.home)
    await a.output(['mkdir', '/meanwhile'])
    b.write('released', '')
    assert.equal(await held, b.home)
    assert.equal(await a.output(['drain', 'b']), 'The host "b" is drained.')
    assert.match(await a.output(['status']), /^host b .* up, drained$/m)
    await assertFails(a.run(['drain']), /No other host has members/)
  })

  test('outlasts a restart of the host, and its members return after --undo', async () => {
    await a.output(['drain', 'b'])
    await b.output(['down'])
    const { code, stderr } = await b.run(['up', '--members', '1', '--threads', '1'])
    assert.equal(code, 0, stderr)
    assert.match(stderr, /This host is drained/)
    await until('b is ready', async () => (await b.run(['host', 'ready'])).code === 0)
    await until('only a has members', async () => (await daemons()) === 'a.m1')
    assert.equal(await b.output(['drain', '--undo']), 'The host "b" may take work again.')
    assert.equal(await daemons(), 'a.m1,b.m1')
    assert.doesNotMatch(await a.output(['host', 'ls']), /drain/)
  })

  test('does not pass to a new host of the same name', async () => {
    await a.output(['drain', 'b'])
    await b.output(['host', 'leave'])
    await machines.join('b')
    assert.doesNotMatch(await a.output(['host', 'ls']), /drain/)
  })
})
