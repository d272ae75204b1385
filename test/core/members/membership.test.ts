/** Who is a member, for how long, and how it learns that it was expelled. */
import assert from 'node:assert/strict'
import { connect } from 'node:net'
import { rm } from 'node:fs/promises'
import { join as joinPath } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { type Capability, join, type MemberEntry, type System } from '../../../src/cardumen.ts'
import { answered, outcomeOf } from '../../kernel/calls/fixtures/outcomes.ts'
import { Probe } from '../../kernel/calls/fixtures/probe-service.ts'
import { TestSystem, within } from '../../kernel/calls/fixtures/test-system.ts'
import { slow } from '../../support/effort.ts'
import { temporaryFolder } from '../../support/temporary-folder.ts'
import { until } from '../../support/until.ts'

describe('a member', () => {
  let test: TestSystem
  let system: System
  before(async () => {
    test = await TestSystem.begin()
    system = await test.join({ name: 'first' })
  })
  after(() => test[Symbol.asyncDispose]())

  const departureOf = (name: string): Promise<MemberEntry> =>
    new Promise((resolve) => {
      const stop = system.onMemberLeft((entry) => {
        if (entry.id !== name) return
        stop()
        resolve(entry)
      })
    })

  /** Where the member listens, as its row says. */
  async function socketOf(name: string): Promise<string> {
    const entry = await system.internals.member.engine.get(`member/${name}`)
    const row = JSON.parse(new TextDecoder().decode(entry?.value)) as { readonly endpoints: readonly string[] }
    return row.endpoints[0]?.replace('unix:', '') ?? ''
  }

  it('cannot have the name of a live member, or an invalid name', slow, async () => {
    await assert.rejects(test.join({ name: 'first' }), { code: 'name-taken' })
    for (const name of ['', 'Upper', '-a', 'a b', 'a/b', 'x'.repeat(129)])
      await assert.rejects(test.join({ name }), { code: 'name-invalid' })
    await assert.rejects(test.join({ leaseTtlMs: Number.NaN }), { code: 'option-invalid' })
    assert.deepEqual(
      system.members().map(({ id }) => id),
      ['first'],
    )
  })

  it('that is killed is noticed, and its name is free at once for its next life', async () => {
    const server = await test.startServer('reborn')
    await until(() => system.members().some(({ id }) => id === 'reborn'), 'it is seen')
    const gone = departureOf('reborn')
    void server.kill()
    const entry = await within(gone, 'its end')
    const next = await test.startServer('reborn')
    assert.ok(!next.lines.includes(`serving ${entry.address}`), 'a new life has a new address')
    await next.kill()
    // There is no wait in between, so the dead member's row may still exist.
    const third = await test.startServer('reborn')
    assert.equal(await system.open(Probe, 'probe').run({ id: 'reborn', behaviour: 'now' }), 'reborn')
    await third.kill()
  })

  it('that leaves takes its names with it, and its own calls fail with a code', slow, async () => {
    const leaving = await test.join({ name: 'leaving' })
    await test.serveHere(leaving, { name: 'leaving-service' })
    const server = await test.startServer('server')
    const call = outcomeOf(leaving.open(Probe, 'probe').run({ id: 'of-leaving', behaviour: 'hold' }))
    await server.line('running of-leaving')
    const gone = departureOf('leaving')
    await leaving.close()
    assert.equal(await leaving.ended, 'left')
    assert.deepEqual(await call, { code: 'closed', executed: 'unknown' })
    assert.deepEqual(await outcomeOf(leaving.open(Probe, 'probe').run({ id: 'after-leaving', behaviour: 'now' })), {
      code: 'closed',
      executed: 'no',
    })
    await assert.rejects(test.serveHere(leaving, {}), { code: 'closed' })
    await within(gone, 'its end')
    await until(() => system.internals.member.servers('leaving-service').length === 0, 'the name is free')
    await server.line('given-up of-leaving')
    await server.kill()
  })

  it('that is stopped for longer than its lease is taken for dead, and learns it', slow, async () => {
    const server = await test.startServer('server')
    const stopped = await test.startCaller('stopped', { leaseTtlMs: 3_000 })
    const stoppedServer = await test.startServer('stopped-server', {
      join: { leaseTtlMs: 3_000 },
      serve: { name: 'stopped-probe' },
    })
    stopped.call({ id: 'of-stopped', behaviour: 'hold' })
    await server.line('running of-stopped')
    const toStopped = outcomeOf(system.open(Probe, 'stopped-probe').run({ id: 'to-stopped', behaviour: 'hold' }))
    await stoppedServer.line('running to-stopped')
    const gone = Promise.all([departureOf('stopped'), departureOf('stopped-server')])

    stopped.signal('SIGSTOP')
    stoppedServer.signal('SIGSTOP')
    await within(gone, 'the end of both')
    await server.line('given-up of-stopped')
    assert.deepEqual(await toStopped, { code: 'member-died', executed: 'unknown' })

    stopped.signal('SIGCONT')
    stoppedServer.signal('SIGCONT')
    await stopped.line('ended expelled')
    await stoppedServer.line('ended expelled')
    assert.equal(await stopped.line('failed of-stopped'), 'failed of-stopped lease-lost unknown')
    stopped.call({ id: 'afterwards', behaviour: 'now' })
    assert.equal(await stopped.line('failed afterwards'), 'failed afterwards lease-lost no')
    assert.equal(test.executions('to-stopped'), 1)
    await Promise.all([server.kill(), stopped.kill(), stoppedServer.kill()])
  })

  it('whose runtime folder went with a logout is reached again, at its new address', async () => {
    const runtime = temporaryFolder().path
    const usual = process.env['XDG_RUNTIME_DIR']
    process.env['XDG_RUNTIME_DIR'] = runtime
    const member = await test.join({ name: 'logged-out' })
    await test.serveHere(member, { name: 'logged-out-probe' })
    const before = await socketOf('logged-out')
    assert.ok(before.startsWith(runtime))
    await rm(runtime, { recursive: true })
    const moved = async (): Promise<void> => {
      while ((await socketOf('logged-out')) === before) await new Promise((resolve) => setTimeout(resolve, 2))
    }
    await within(moved(), 'its new address')
    if (usual === undefined) delete process.env['XDG_RUNTIME_DIR']
    else process.env['XDG_RUNTIME_DIR'] = usual
    const probe = system.open(Probe, 'logged-out-probe')
    assert.equal(await probe.run({ id: 'after-logout', behaviour: 'now' }), 'after-logout')
    await member.close()
  })

  it('continues though garbage comes to its socket while calls flow', slow, async () => {
    await using server = await test.startServer('pestered')
    const probe = system.open(Probe, 'probe')
    const socket = await socketOf('pestered')
    let isDone = false
    const pester = async (garbage: Uint8Array): Promise<void> => {
      while (!isDone) {
        await new Promise<void>((resolve) => {
          const connection = connect(socket)
          connection.on('error', () => undefined).on('close', () => resolve())
          connection.end(garbage)
          connection.resume()
        })
      }
    }
    const random = new Uint8Array(4_096).map((_, index) => (index * 2_654_435_761) >>> 13)
    const pesterers = [
      random,
      new Uint8Array(64),
      new Uint8Array(9).fill(255),
      new TextEncoder().encode('GET / HTTP/1.1\r\n\r\n'),
    ].map(pester)
    const calls = Array.from({ length: 32 }, async (_, lane) => {
      for (let index = 0; index < 50; index++)
        assert.deepEqual(await outcomeOf(probe.run({ id: `p-${lane}-${index}`, behaviour: 'now' })), answered)
    })
    await within(Promise.all(calls), 'the calls')
    isDone = true
    await Promise.all(pesterers)
    assert.equal(server.hasEnded, false)
  })

  it('in which an invariant of ours breaks ends, and its callers hear of its death', async () => {
    await using server = await test.startServer('broken', { serve: { name: 'broken' } })
    const call = outcomeOf(system.open(Probe, 'broken').run({ id: 'break', behaviour: 'break' }))
    assert.deepEqual(await within(call, 'the outcome'), { code: 'member-died', executed: 'unknown' })
    assert.notEqual(await server.ended(), 0)
    assert.match(server.complaints, /BrokenInvariant: broken for break/)
  })

  it('can be joined over TCP, by options, and calls as over Unix sockets', async () => {
    const other = await test.join({ name: 'over-tcp', network: 'tcp' })
    const served = await test.serveHere(other, { name: 'tcp-probe' })
    assert.equal(await system.open(Probe, 'tcp-probe').run({ id: 'tcp', behaviour: 'now' }), 'tcp')
    const capability: Capability = served.capability
    const third = await test.join({ name: 'third-over-tcp', network: 'tcp' })
    assert.equal(await third.open(Probe, capability).run({ id: 'tcp-2', behaviour: 'now' }), 'tcp-2')
  })

  it('whose joining is cancelled is not a member and leaves nothing open', async () => {
    const before = system.members().length
    await assert.rejects(test.join({ name: 'given-up', signal: AbortSignal.abort() }), { code: 'cancelled' })
    await assert.rejects(join({ home: joinPath(test.log, 'below-a-file'), name: 'nowhere' }), {
      code: 'state-unwritable',
    })
    assert.equal(system.members().length, before)
  })
})
