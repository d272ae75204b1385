/** The services that a member loads at their first use. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { playOnHosts } from '../simulator/members/fixtures/on-hosts.ts'
import { type SystemEnvironment, Wiring } from './wiring.ts'

test('a failed load of files or groups is tried again at the next use', () =>
  playOnHosts(async (world) => {
    const failed = new Set<string>()
    const failingOnce = (name: string): unknown =>
      class {
        readonly members = (): Promise<unknown[]> => Promise.resolve([])
        constructor() {
          if (failed.size < failed.add(name).size) throw new Error(name)
        }
      }
    const machine = { FileStore: failingOnce('files'), Groups: failingOnce('groups') } as SystemEnvironment
    const wiring = new Wiring(world.system('m1').internals.member, machine, undefined, undefined as never)
    await assert.rejects(wiring.fileStore(), /files/)
    assert.equal(await wiring.fileStore(), await wiring.fileStore())
    await assert.rejects(wiring.group('/group').members(), /groups/)
    assert.deepEqual(await wiring.group('/group').members(), [])
  }))
