/** Holders of a lock that are stopped and killed, as real processes. `src/coordination/locks/` has the cases in virtual time. */
import assert from 'node:assert/strict'
import { readFile, writeFile } from 'node:fs/promises'
import { it } from 'node:test'
import type { JoinOptions, System } from '../../src/cardumen.ts'
import { listQueues } from '../../src/coordination/locks/client.ts'
import { MemberProcess } from '../kernel/calls/fixtures/member-process.ts'
import { TestSystem, within } from '../kernel/calls/fixtures/test-system.ts'
import { slow } from '../support/effort.ts'
import { slowWithEtcd, startEtcd } from '../engines/fixtures/etcd.ts'

async function untilTickets(system: System, count: number): Promise<void> {
  while (((await listQueues(system.internals.member.engine))[0]?.tickets.length ?? 0) < count) await system.sleep(20)
}

async function assertExclusion(options: JoinOptions): Promise<void> {
  await using test = await TestSystem.begin()
  await using stack = new AsyncDisposableStack()
  const system = await test.join(options)
  await system.offerDirectory()
  const start = (name: string, leaseTtlMs: number, ...file: string[]): MemberProcess => {
    const joining = JSON.stringify({ ...options, home: test.home, name, leaseTtlMs })
    return stack.use(new MemberProcess(name, new URL('./fixtures/lock-holder.ts', import.meta.url), [joining, ...file]))
  }
  const tokenOf = async (holder: MemberProcess): Promise<number> => Number((await holder.line('holds')).split(' ')[1])

  const stopped = start('stopped', 4_000)
  const tokens = [await tokenOf(stopped)]
  await assert.rejects(system.lock('/locks/a').holdAsync({ timeoutMs: 0 }), { code: 'timed-out' })
  stopped.signal('SIGSTOP')
  // With so long a lease, only noticing the death frees the lock in time.
  const killed = start('killed', 600_000)
  tokens.push(await tokenOf(killed))
  stopped.signal('SIGCONT')
  assert.equal(await stopped.line('aborted'), 'aborted lease-lost')
  assert.equal(await stopped.ended(), 0)

  const file = `${test.home}/tokens`
  await writeFile(file, '')
  const writers = ['a', 'b', 'c'].map((name) => start(name, 60_000, file))
  await within(untilTickets(system, 4), 'all writers wait')
  await killed.kill()
  for (const writer of writers) assert.equal(await writer.ended(), 0, writer.complaints)
  tokens.push(...(await readFile(file, 'utf8')).trim().split('\n').map(Number))
  assert.equal(new Set(tokens).size, 152)
  assert.deepEqual(
    tokens,
    tokens.toSorted((left, right) => left - right),
  )
}

it('a lock passes from a stopped and a killed holder to one task at a time, with growing tokens', slow, () =>
  assertExclusion({}),
)

it('a lock does the same on etcd', slowWithEtcd, async () => {
  await using etcd = await startEtcd()
  await assertExclusion({ engine: etcd.access('shop').address })
})
