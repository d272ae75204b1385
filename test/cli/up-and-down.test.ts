/** Members come up and go down, whatever happens to them in between. */
import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { attempt } from '../../src/base/thrown.ts'
import { down as stopDaemons, join as joinSystem, System } from '../../src/cardumen.ts'
import type * as Jobs from '../compute/fixtures/jobs.ts'
import { until } from '../support/until.ts'
import { ended, isAlive, Sandbox } from './fixtures/sandbox.ts'
import { slow } from '../support/effort.ts'

const jobs = new URL('../compute/fixtures/jobs.ts', import.meta.url)

interface Started {
  readonly name: string
  readonly pid: number
  readonly isNew: boolean
}

const names = (list: readonly { readonly name: string }[]): readonly string[] => list.map((each) => each.name)

describe('up and down', () => {
  it('up starts the requested members, which answer when it returns; a second adds what is missing; down ends all', async () => {
    await using sandbox = new Sandbox()
    const { code, stdout, stderr } = await sandbox.run(['up', '--members', '2'])
    assert.equal(code, 0, stderr)
    assert.match(stdout, /^m1 {2}pid \d+\nm2 {2}pid \d+\n2 members started\.\n$/)
    const members = await sandbox.members()
    assert.deepEqual(names(members), ['m1', 'm2'])
    assert(members.every((member) => member.state === 'live' && member.services.includes('run') && isAlive(member.pid)))

    const second = await sandbox.json<readonly Started[]>(['up', '--members', '3'])
    const pids = second.map(({ pid }) => pid)
    assert.deepEqual(second, [
      { name: 'm1', pid: members[0]?.pid, isNew: false },
      { name: 'm2', pid: members[1]?.pid, isNew: false },
      { name: 'm3', pid: pids[2], isNew: true },
    ])

    const down = await sandbox.run(['down'])
    assert.equal(down.code, 0, down.stderr)
    assert.match(down.stdout, /^(?:m[123] {2}pid \d+ {2}left\n){3}3 members stopped\.\n$/)
    assert.deepEqual(pids.filter(isAlive), [])
    const again = await sandbox.run(['down'])
    assert.deepEqual([again.code, again.stdout, again.stderr], [0, '', 'Nothing was running.\n'])
  })

  it('two ups at once in one folder both succeed, and there is one member of each name', slow, async () => {
    await using sandbox = new Sandbox()
    const both = await Promise.all([1, 2].map(() => ended(sandbox.start(['up', '--members', '2']))))
    assert.deepEqual(
      both.map(({ code, stderr }) => [code, stderr]),
      [
        [0, ''],
        [0, ''],
      ],
    )
    assert.deepEqual(names(await sandbox.members()), ['m1', 'm2'])
    // The daemons that came too late have ended.
    const daemons = join(sandbox.home, 'main', 'daemons')
    await until(() => readdirSync(daemons).length === 2, 'two daemons are left')
  })

  it('a member that was killed is missed by status at once, and replaced by up', async () => {
    await using sandbox = new Sandbox()
    await sandbox.run(['up', '--members', '2'])
    const pid = await sandbox.pidOf('m1')
    process.kill(pid, 'SIGKILL')
    await until(() => !isAlive(pid), 'its process is gone')
    assert.deepEqual(names(await sandbox.members()), ['m2'])
    const again = await sandbox.json<readonly Started[]>(['up', '--members', '2'])
    assert.deepEqual(
      again.map(({ name, isNew }) => [name, isNew]),
      [
        ['m1', true],
        ['m2', false],
      ],
    )
    assert.notEqual(again[0]?.pid, pid)
  })

  it('down lets a job end', async () => {
    await using sandbox = new Sandbox()
    await sandbox.run(['up', '--members', '1'])
    await using system = await joinSystem({ home: sandbox.home })
    const begun = join(sandbox.folder, 'begun')
    // Longer than down waits for a member that does not answer.
    const result = system.import<typeof Jobs>(jobs).leaveLine(begun, 1, 4_000)
    await until(() => existsSync(begun), 'the job runs')
    const { stdout } = await sandbox.run(['down'])
    assert.match(stdout, /^m1 {2}pid \d+ {2}left\n/)
    assert.equal(await result, 1)
  })

  it('a member drains after one Ctrl-C, and ends at once after a second', async () => {
    await using sandbox = new Sandbox()
    await sandbox.run(['up', '--members', '1'])
    const pid = await sandbox.pidOf('m1')
    await using system = await joinSystem({ home: sandbox.home })
    const begun = join(sandbox.folder, 'begun')
    const log = () => readFileSync(join(system.stateFolder, 'logs', 'm1.log'), 'utf8')
    const result = system.import<typeof Jobs>(jobs).leaveLine(begun, 1, 120_000)
    await until(() => existsSync(begun), 'the job runs')
    process.kill(pid, 'SIGINT')
    await until(() => log().includes('leaving: SIGINT'), 'the member drains')
    // The earliest of these count as copies of the first.
    using _repeating = setInterval(() => attempt(() => process.kill(pid, 'SIGINT')), 100)
    await assert.rejects(result, { code: 'member-died', executed: 'unknown' })
    await until(() => !isAlive(pid), 'the member has ended')
    assert.doesNotMatch(log(), /m1 left/)
  })

  it('down if nothing ever ran makes no folder', async () => {
    await using sandbox = new Sandbox()
    assert.equal((await sandbox.run(['down'])).code, 0)
    assert.deepEqual(readdirSync(sandbox.folder), [])
  })

  it('down gives a member 3 seconds to answer, and then signals it', async (t) => {
    await using sandbox = new Sandbox()
    await sandbox.run(['up', '--members', '1'])
    const stop = t.mock.fn((_request: unknown, _options: unknown) => Promise.reject(new Error('no answer')))
    t.mock.method(System.prototype, 'open', () => ({ stop }))
    const [stopped] = await stopDaemons({ home: sandbox.home })
    t.mock.restoreAll()
    assert.deepEqual(stop.mock.calls[0]?.arguments[1], { timeoutMs: 3_000 })
    assert.notEqual(stopped?.how, 'asked')
  })

  it('a stopped member is shown as unresponsive, refused by up, and ended by down', async () => {
    await using sandbox = new Sandbox()
    await sandbox.run(['up', '--members', '1'])
    const pid = await sandbox.pidOf('m1')
    process.kill(pid, 'SIGSTOP')
    const status = await sandbox.members()
    assert.deepEqual(
      status.map(({ name, state }) => [name, state]),
      [['m1', 'unresponsive']],
    )
    const up = await sandbox.run(['up', '--members', '1'])
    assert.equal(up.code, 1)
    assert.match(up.stderr, new RegExp(`^error \\[timed-out\\]: .*m1 \\(pid ${pid}\\)\\.\nnext: .*kill -CONT ${pid}`))
    const down = await sandbox.run(['down'])
    assert.equal(down.code, 0, down.stderr)
    assert.match(down.stdout, /m1 {2}pid \d+ {2}ended by SIGTERM/)
    assert(!isAlive(pid))
  })

  it('a member that was stopped for longer than its lease is still found by status and down', slow, async () => {
    await using sandbox = new Sandbox()
    await sandbox.run(['up', '--members', '1'])
    const pid = await sandbox.pidOf('m1')
    process.kill(pid, 'SIGSTOP')
    await until(async () => {
      const [stopped] = await sandbox.members()
      return stopped?.detail === 'stopped, and no longer a member'
    }, 'its lease has ended')
    const [replaced] = await sandbox.json<readonly Started[]>(['up', '--members', '1'])
    assert.deepEqual([replaced?.name, replaced?.isNew], ['m1', true])
    const down = await sandbox.run(['down'])
    assert.equal(down.code, 0, down.stderr)
    assert.match(down.stdout, /2 members stopped/)
    assert(!isAlive(pid))
  })

  it('an up that is killed half-way leaves nothing that a later up cannot use', slow, async () => {
    await using sandbox = new Sandbox()
    const child = sandbox.start(['up', '--members', '2'])
    const daemons = join(sandbox.home, 'main', 'daemons')
    await until(() => countOf(daemons) > 0, 'the first daemon has started')
    child.kill('SIGKILL')
    await ended(child)
    const { code, stderr } = await sandbox.run(['up', '--members', '2'])
    assert.equal(code, 0, stderr)
    assert.deepEqual(names(await sandbox.members()), ['m1', 'm2'])
  })
})

function countOf(folder: string): number {
  try {
    return readdirSync(folder).length
  } catch {
    return 0
  }
}
