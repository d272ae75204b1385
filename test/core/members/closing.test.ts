/** How a member leaves when something is in its way: its callers hear at once, and no process crashes. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { hostname } from 'node:os'
import { join as joinPath } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { join, System } from '../../../src/cardumen.ts'
import type { Engine, Lease } from '../../../src/platform/engine.ts'
import { openSqliteEngine } from '../../../src/engines/sqlite/sqlite-engine.ts'
import { hostClock } from '../../../src/os/host-clock.ts'
import { ContentFolder } from '../../../src/core/node/platform/content-folder.ts'
import { Parts } from '../../../src/system/parts.ts'
import { hostCrypto } from '../../../src/core/node/platform/host-crypto.ts'
import { childProcesses } from '../../../src/compute/node/programs/child-processes.ts'
import { openSocketFolder } from '../../../src/os/socket-folder.ts'
import { UnixTcpNetwork } from '../../../src/core/node/platform/unix-tcp-network.ts'
import { workerThreads } from '../../../src/compute/node/jobs/job-workers.ts'
import { Member } from '../../../src/kernel/member.ts'
import { seededRandom } from '../../../src/base/random.ts'
import { outcomeOf } from '../../kernel/calls/fixtures/outcomes.ts'
import { probeHandlers } from '../../kernel/calls/fixtures/probe-handlers.ts'
import { Probe } from '../../kernel/calls/fixtures/probe-service.ts'
import { TestSystem, within } from '../../kernel/calls/fixtures/test-system.ts'
import { slow } from '../../support/effort.ts'
import { until } from '../../support/until.ts'

describe('a member that leaves', () => {
  let test: TestSystem
  before(async () => {
    test = await TestSystem.begin()
  })
  after(() => test[Symbol.asyncDispose]())

  it('fails pending calls before it waits for the engine', async () => {
    const system = await test.join({ name: 'server' })
    const running = Promise.withResolvers<void>()
    await test.serveHere(system, { name: 'probe' }, (what) => {
      if (what === 'running held') running.resolve()
    })
    const folder = joinPath(test.home, 'main')
    await using engine = await openSqliteEngine({ folder })
    const writeLock = Promise.withResolvers<void>()
    const network = new UnixTcpNetwork({ kind: 'unix', folder: await openSocketFolder(folder) })
    const own = { pid: process.pid, host: hostname(), user: 'tester' }
    const platform = { network, clock: hostClock, crypto: hostCrypto, random: seededRandom(1), process: own }
    const member = await Member.join(
      { ...platform, engine: revokingAfter(engine, writeLock.promise) },
      { name: 'leaving' },
    )
    const call = outcomeOf(member.open(Probe, 'probe').run({ id: 'held', behaviour: 'hold' }))
    await within(running.promise, 'the call')
    const closed = member.close()
    assert.deepEqual(await within(call, 'the outcome'), { code: 'closed', executed: 'unknown' })
    writeLock.resolve()
    await closed
    await until(() => !system.members().some(({ id }) => id === 'leaving'), 'its row is gone')
  })

  it('because it was asked to, and cannot close cleanly, warns instead of ending the process', async () => {
    const system = await join({ home: test.home, name: 'asked' })
    const { engine } = system.internals.member
    Object.defineProperty(engine, 'close', {
      configurable: true,
      value: () => Promise.reject(new Error('the disk is gone')),
    })
    const warned = once(process, 'warning')
    system.stop()
    const [warning] = (await within(warned, 'the warning')) as readonly Error[]
    assert.equal(warning?.name, 'CardumenWarning')
    assert.match(warning.message, /the disk is gone/)
    Reflect.deleteProperty(engine, 'close')
    await engine.close()
    await assert.rejects(system.close(), /the disk is gone/)
  })
})

describe('a member that was expelled', () => {
  it('says so, whatever is asked of it', slow, async () => {
    await using test = await TestSystem.begin()
    const other = await test.join({ name: 'other' })
    const expelled = Promise.withResolvers<void>()
    const folder = joinPath(test.home, 'main')
    const engine = await openSqliteEngine({ folder })
    const network = new UnixTcpNetwork({ kind: 'unix', folder: await openSocketFolder(folder) })
    const own = { pid: process.pid, host: hostname(), user: 'tester' }
    const platform = { network, clock: hostClock, crypto: hostCrypto, random: seededRandom(1), process: own }
    const member = await Member.join({ ...platform, engine: withLease(engine, { ended: expelled.promise }) })
    const system = await System.start(member, {
      ...{ stateFolder: folder, workers: workerThreads, processes: childProcesses, threadsDefault: 1 },
      ...{ freeMegabytes: () => 1_000, warn: assert.fail },
      Parts,
      isSimulated: true,
      contentFiles: new ContentFolder(folder, engine.systemId),
      processStatus: () => ({ pid: process.pid, upMs: 0, residentBytes: 0, cpuMs: 0, nodeVersion: '' }),
    })
    await other.directory.create('/shelf')
    const served = await test.serveHere(system, { name: 'probe' })
    const watch = system.directory.watch('/')[Symbol.asyncIterator]()
    const watched = outcomeOf(watch.next())
    expelled.resolve()
    assert.equal(await within(system.ended, 'its end'), 'expelled')
    assert.equal((await within(watched, 'the end of the watch')).code, 'lease-lost')
    const module = new URL('../../kernel/calls/fixtures/outcomes.ts', import.meta.url)
    const asked: Readonly<Record<string, () => Promise<unknown>>> = {
      'a call': () => system.open(Probe, 'probe').run({ id: 'late', behaviour: 'now' }),
      'a call by path': () => system.open(Probe, '/shelf/probe').run({ id: 'late', behaviour: 'now' }),
      'to serve': () => system.serve(Probe, probeHandlers(test.log, () => undefined).handlers),
      'to serve an identity': () =>
        system.serve(Probe, probeHandlers(test.log, () => undefined).handlers, { identity: 'late' }),
      'to offer its threads': () => system.offerRun(),
      'to offer the directory': () => system.offerDirectory(),
      'a job': () => system.import<{ answered(): Promise<void> }>(module).answered(),
      'a program': () => system.run(module),
      'a look-up': () => system.directory.lookup('/shelf'),
      'a new directory': () => system.directory.create('/late'),
      'a new watch': () => system.directory.watch('/')[Symbol.asyncIterator]().next(),
      'the audit': () => system.audit.read()[Symbol.asyncIterator]().next(),
      'to revoke a capability': () => system.revoke(served.capability),
      'to revoke what it served': () => served.revokeAll(0),
    }
    for (const [what, ask] of Object.entries(asked)) {
      const { code } = await within(outcomeOf(ask()), what)
      assert.equal(code, 'lease-lost', what)
    }
  })
})

/** The engine, whose leases are given back only after another has let go of the write lock. */
function revokingAfter(engine: Engine, writeLock: Promise<void>): Engine {
  return withLease(engine, { revoke: (lease) => writeLock.then(() => lease.revoke()) })
}

interface LeaseChanges {
  readonly ended?: Promise<void>
  readonly revoke?: (lease: Lease) => Promise<void>
}

function withLease(engine: Engine, { ended, revoke }: LeaseChanges): Engine {
  return new Proxy(engine, {
    get: (target, name) => {
      if (name !== 'grantLease') {
        const value: unknown = Reflect.get(target, name, target)
        return typeof value === 'function' ? (value.bind(target) as unknown) : value
      }
      return async (options: { readonly ttlMs: number }) => {
        const lease = await target.grantLease(options)
        return {
          id: lease.id,
          ended: ended ?? lease.ended,
          isLive: () => lease.isLive(),
          revoke: () => revoke?.(lease) ?? lease.revoke(),
        }
      }
    },
  })
}
