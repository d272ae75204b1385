/** The services that a member loads at their first use. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { playOnHosts } from '../simulator/members/fixtures/on-hosts.ts'
import { Parts } from './parts.ts'
import type { SystemEnvironment } from './system-environment.ts'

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
    const preloaded = { FileStore: failingOnce('files'), Groups: failingOnce('groups') }
    const machine = { preloaded } as SystemEnvironment
    const parts = new Parts(world.system('m1').internals.member, machine, undefined, undefined as never)
    await assert.rejects(parts.files.store(), /files/)
    assert.equal(await parts.files.store(), await parts.files.store())
    await assert.rejects(parts.coordination.group('/group').members(), /groups/)
    assert.deepEqual(await parts.coordination.group('/group').members(), [])
  }))
