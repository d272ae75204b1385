/** The public names: those that differ on the wire work, and logged objects show no internals. */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { after, before, describe, it } from 'node:test'
import { temporaryFolder } from '../test/support/temporary-folder.ts'
import { defineService, isCardumenError, join, type Parameter, type ParameterValue, type System } from './cardumen.ts'
import { slow } from '../test/support/effort.ts'

const Probe = defineService('probe', { look: {} })

describe('the entry point cardumen', () => {
  let home: string
  let system: System
  before(async () => {
    home = temporaryFolder().path
    system = await join({ home })
  })
  after(async () => {
    await system.close()
    await rm(home, { recursive: true, force: true })
  })

  it('sends getParams and setParams under the names that stored restrictions contain', async () => {
    let value: ParameterValue = 0
    const size: Parameter = { type: 'number', description: '', get: () => value, set: (_, to) => void (value = to) }
    await using served = await system.serve(Probe, { look: () => {} }, { objects: { parameters: { size } } })
    const client = system.standard(served.capability.restrict({ operations: ['std.getparams', 'std.setparams'] }))
    await client.setParams({ size: 1 })
    assert.equal((await client.getParams())['size']?.value, 1)
  })

  it('limits the memory of jobs with memoryMegabytesMax', slow, async () => {
    await using _offer = await system.offerRun({ threads: 1, memoryMegabytesMax: 48 })
    const jobs = system.import<{ fill(): void }>(new URL('./system/fixtures/fill-memory.ts', import.meta.url))
    await assert.rejects(jobs.fill(), { code: 'worker-exited', message: /48 MB/ })
  })

  it('gives a system a clock, random numbers, and a sleep that ends when its signal aborts', async () => {
    const startedAt = system.clock.now()
    await system.sleep(20)
    assert.ok(system.clock.now() - startedAt >= 19)
    const drawn = system.random.below(6)
    assert.ok(Number.isInteger(drawn) && drawn >= 0 && drawn < 6)
    const source = new AbortController()
    const sleeping = system.sleep(60_000, { signal: source.signal })
    source.abort()
    await assert.rejects(sleeping, (error) => isCardumenError(error, 'cancelled'))
  })

  it('has only public properties on a system, a directory and the context of a call', async () => {
    let keys: readonly string[] = []
    await using served = await system.serve(Probe, { look: (_, context) => void (keys = Object.keys(context)) })
    await system.open(Probe, served.capability).look()
    assert.deepEqual(keys, ['caller', 'remainingMs'])
    assert.deepEqual(Object.keys(system), ['environment'])
    assert.deepEqual(Object.keys(system.directory), ['capability'])
  })
})
