/** The public names: deprecated ones do what their successors do, and logged objects show no internals. */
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

  it('reads the directory by the old names too', async () => {
    const { directory } = system
    await directory.create('/shared')
    assert.deepEqual(await directory.getmasks('/shared'), await directory.getMasks('/shared'))
    const paths = ['/shared', '/absent']
    assert.deepEqual(await directory.setlookup(paths), await directory.lookupMany(paths))
  })

  it('makes the same capability with expiresAt as with expiresAtMs, and applies the earlier of both', () => {
    const { capability } = system.directory
    assert.ok(capability.restrict({ expiresAt: 5 }).equals(capability.restrict({ expiresAtMs: 5 })))
    assert.equal(capability.restrict({ expiresAt: 5, expiresAtMs: 9 }).expiresAtMs, 5)
    assert.equal(capability.restrict({ expiresAt: 9, expiresAtMs: 5 }).expiresAtMs, 5)
  })

  it('sends getParams and setParams under the names that stored restrictions contain', async () => {
    let value: ParameterValue = 0
    const size: Parameter = { type: 'number', description: '', get: () => value, set: (_, to) => void (value = to) }
    await using served = await system.serve(Probe, { look: () => {} }, { objects: { parameters: { size } } })
    const client = system.standard(served.capability.restrict({ operations: ['std.getparams', 'std.setparams'] }))
    await client.setParams({ size: 1 })
    assert.equal((await client.getparams())['size']?.value, 1)
    await client.setparams({ size: 2 })
    assert.equal((await client.getParams())['size']?.value, 2)
  })

  it('reports a member that leaves to onMemberLeft and to onMemberParted', async () => {
    const heard = (['onMemberLeft', 'onMemberParted'] as const).map(
      (name) => new Promise((resolve) => system[name](({ id }) => resolve(id))),
    )
    await (await join({ home, name: 'guest' })).close()
    assert.deepEqual(await Promise.all(heard), ['guest', 'guest'])
  })

  for (const option of ['memoryMegabytesMax', 'heapMegabytesMax']) {
    it(`limits the memory of jobs with ${option}`, slow, async () => {
      await using _offer = await system.offerRun({ threads: 1, [option]: 48 })
      const jobs = system.import<{ fill(): void }>(new URL('./services/fixtures/fill-memory.ts', import.meta.url))
      await assert.rejects(jobs.fill(), { code: 'worker-exited', message: /48 MB/ })
    })
  }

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
