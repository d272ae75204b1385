/** `cardumen lend` on enrolled hosts. A file on each says how long its owner has been away. */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync, renameSync } from 'node:fs'
import { after, before, describe, it } from 'node:test'
import { pathToFileURL } from 'node:url'
import type { Problem } from '../../src/admin/problems/system-problem.ts'
import { join } from '../../src/cardumen.ts'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { eventually } from '../support/eventually.ts'
import { until } from '../support/until.ts'
import { type Machine, Machines } from './enrolment/fixtures/machines.ts'

/** The second step keeps a core busy, and ends only on the host c. */
const workText = `
import { appendFileSync } from 'node:fs'
import { step } from 'cardumen'
export async function crunch(log, last) {
  await step('first', () => appendFileSync(log, 'first '))
  return await step('second', () => {
    appendFileSync(log, 'second ')
    while (process.env.CARDUMEN_HOME !== last);
    return 'done'
  })
}
`

describe('lend', slowWithEtcd, () => {
  let machines: Machines
  let [a, b, c]: Machine[] = []
  const say = (machine: Machine, text: string): void => renameSync(machine.write('new', text), `${machine.folder}/idle`)
  const lend = (machine: Machine) =>
    machine.start(['lend', '--members', '1', '--threads', '1', '--idle-command', `cat "${machine.folder}/idle"`])
  const problems = async (): Promise<string[]> =>
    (await a!.json<{ problems: Problem[] }>(['status'])).problems.map(({ kind, subject }) => `${kind} ${subject}`)

  before(async () => {
    machines = new Machines()
    a = await machines.init()
    b = await machines.join('b')
    c = await machines.join('c')
    for (const machine of [a, b, c]) machine.write('work.js', workText)
  })
  after(() => machines[Symbol.asyncDispose]())

  it('refuses a probe that gives no time', async () => {
    const { code, stderr } = await b!.run(['lend', '--idle-command', 'echo soon'])
    assert.notEqual(code, 0)
    assert.match(stderr, /Cannot tell whether the owner is away.*"soon"/s)
  })

  it('gives a busy workstation back, and its run continues on another', async () => {
    assert.ok(a && b && c)
    const [first, second] = [b, c]
    say(b, '600000')
    say(c, '0')
    const lenders = [b, c].map(lend)
    const hostsAre = (states: RegExp) => eventually(async () => assert.match(await a!.output(['host', 'ls']), states))
    await hostsAre(/^b .*up, lent.*^c .*up, in use/ms)

    await using system = await join({ home: a.home })
    await until(() => system.internals.member.servers('run').length > 0)
    const log = `${a.folder}/log`
    const work = system.import<{ crunch(log: string, last: string): Promise<string> }>(
      pathToFileURL(`${a.folder}/work.js`),
    )
    await work.crunch.with({ key: 'crunch' }).start(log, c.home)
    // A program executes its own runs when no daemon does.
    await system.close()
    await until(() => existsSync(log) && readFileSync(log, 'utf8').includes('second'))

    say(b, '0')
    await until(() => !('b.m1' in first.daemons()))
    say(c, '600000')
    await using observer = await join({ home: a.home })
    assert.equal(await observer.runs.get('crunch').result(), 'done')
    assert.equal(readFileSync(log, 'utf8').match(/first/g)?.length, 1)
    await hostsAre(/^b .*up, in use.*^c .*up, lent/ms)

    // A file that is written on a workstation has its only counted copy on the server.
    await c.output(['put', c.write('note', 'from c'), '/note', '--copies', '1'])
    await a.output(['put', a.write('memo', 'from a'), '/memo', '--copies', '3'])
    const digest = hash('sha256', 'from a').slice(-32)
    const hasMemo = ({ stateFolder }: Machine): boolean =>
      readdirSync(stateFolder, { recursive: true, encoding: 'utf8' }).some((path) => path.includes(digest))
    assert.deepEqual([a, b, c].map(hasMemo), [true, false, false])

    say(c, 'broken')
    await until(() => !('c.m1' in second.daemons()))
    await eventually(async () => assert.ok((await problems()).includes('lending-failed c')))

    for (const lender of lenders) lender.kill('SIGTERM')
    await Promise.all(lenders.map((lender) => once(lender, 'exit')))
    await Promise.all([b, c].map((machine) => machine.output(['down'])))
    assert.equal(await a.output(['cat', '/note']), 'from c')
    assert.deepEqual(
      (await problems()).filter((each) => /^(host-down|lending-failed)/.test(each)),
      [],
    )
  })
})
