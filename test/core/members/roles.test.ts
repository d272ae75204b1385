/** A tag is a label: whatever a program's tags are called, it acts as a program, and others treat it as one. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { membersOf } from '../../../src/admin/shown-members.ts'
import { defineWork, join } from '../../../src/cardumen.ts'
import { commandOf, productTagsOf, roleOf } from '../../../src/kernel/member-role.ts'
import { joinAsCommand, joinAsDaemon } from '../../../src/system/node/join.ts'
import { daemonsOf } from '../../../src/core/node/local/daemon-records.ts'
import { Sandbox } from '../../cli/fixtures/sandbox.ts'
import { until } from '../../support/until.ts'

const mails = defineWork('mails', {
  send(): void {
    throw new Error('the mail server refuses')
  },
})

for (const tags of [
  { command: 'worker' },
  { command: 'mount', daemon: 1 },
  { daemon: 1, threads: 8 },
  { role: 'daemon', disk: 'cache', lent: 1, supervisor: 'm1' },
] as const) {
  it(`a program with the tags ${JSON.stringify(tags)} is a program`, async () => {
    await using sandbox = new Sandbox()
    const logged = [] as unknown[]
    const logger = { warn: () => undefined, error: (text: unknown) => void logged.push(text) }
    await using system = await join({ home: sandbox.home, name: 'shop', tags, logger })

    await using observer = await joinAsCommand('status', { home: sandbox.home })
    const [entry, ...others] = membersOf(observer)
    assert.ok(entry !== undefined)
    assert.deepEqual([entry.id, entry.tags, others], ['shop', tags, []])
    assert.deepEqual([roleOf(entry), commandOf(entry), productTagsOf(entry)], ['program', undefined, {}])
    assert.deepEqual([entry.isCaller, daemonsOf(observer)], [true, []])

    await system.serve(mails)
    const run = await system.open(mails).send.with({ attempts: 1 }).start()
    await assert.rejects(run.result(), /refuses/)
    await until(() => logged.length > 0, 'the failure is logged')
  })
}

it('the member of a console can stay out of the lists, and is still a program', async () => {
  await using sandbox = new Sandbox()
  await using system = await join({ home: sandbox.home, tags: { command: 'console' } })
  assert.deepEqual([membersOf(system), system.members().map(roleOf)], [[], ['program']])
})

it('a program cannot give itself a role', async () => {
  await using sandbox = new Sandbox()
  for (const given of [{ role: 'daemon' }, { command: 'status' }])
    await assert.rejects(join({ home: sandbox.home, ...given }), { code: 'option-invalid' })
})

it('daemons, mounts and commands have tags by which a program can select them', async () => {
  await using sandbox = new Sandbox()
  await using daemon = await joinAsDaemon({ home: sandbox.home, name: 'a', tags: { threads: 2 } })
  await using _mount = await joinAsCommand('mount', { home: sandbox.home, name: 'b' })
  await using _command = await joinAsCommand('work runs', { home: sandbox.home, name: 'c' })
  await until(() => daemon.members().length === 3, 'all have joined')
  const entries = daemon.members().toSorted((left, right) => left.id.localeCompare(right.id))
  assert.deepEqual(
    entries.map((entry) => [roleOf(entry), entry.tags]),
    [
      ['daemon', { daemon: 1, threads: 2 }],
      ['mount', { command: 'mount' }],
      ['command', { command: 'work runs' }],
    ],
  )
})
