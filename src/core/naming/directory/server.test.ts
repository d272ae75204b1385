/** The first server of a new system's directory, in a simulated world. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { playOnHosts } from '../../../simulator/members/fixtures/on-hosts.ts'
import { rootObject } from './interface.ts'
import { headKeyOf } from './rows.ts'

it('a look-up that arrives while the root is being created waits for it', () =>
  playOnHosts(
    (world) =>
      world.on('m1', async (system) => {
        const { engine } = system.internals.member
        const transact = engine.transact.bind(engine)
        const lookUp = () => assert.rejects(system.directory.lookup('/topics/orders'), { code: 'name-unknown' })
        let early: Promise<void> | undefined
        engine.transact = async (transaction) => {
          if (early === undefined && transaction.then.some(({ key }) => key === headKeyOf(rootObject))) {
            early = lookUp()
            await system.sleep(300)
          }
          return await transact(transaction)
        }
        await lookUp()
        assert.ok(early !== undefined)
        await early
      }),
    { members: 1, hosts: 1, sites: 1 },
  ))
