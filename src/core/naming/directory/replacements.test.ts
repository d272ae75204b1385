/** `replaceAll` with more rows than a transaction takes, in a simulated world. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { chunksOf } from '../../../base/chunks.ts'
import { objectIn } from '../file-objects.ts'
import { playDirectory } from './fixtures/directory-world.ts'

const names = Array.from({ length: 40 }, (_, at) => `row${at}`)
/** The root's flag, two parts, the mark, the check of the mark, two parts again, and the mark's deletion. */
const writeCount = 8
const commitNumber = 4

for (const fault of ['dies', 'loses the answer'] as const)
  it(`all rows are replaced or none, at whichever write the server ${fault}`, async () => {
    for (let failing = 1; failing <= writeCount; failing++)
      await playDirectory(
        async ({ world, on }) => {
          const reached = Promise.withResolvers<void>()
          const rows = await on('m1', async (root, system) => {
            const { capability } = root
            for (const chunk of chunksOf(names, 20))
              await root.install(chunk.map((path) => ({ kind: 'enter', path, capability })))
            const { engine } = system.internals.member
            const transact = engine.transact.bind(engine)
            let count = 0
            engine.transact = async (transaction) => {
              const result = await transact(transaction)
              if (!transaction.then.some(({ key }) => /^(replacement|directory)\//.test(key)) || ++count !== failing)
                return result
              reached.resolve()
              await system.sleep(1_000)
              throw new CardumenError('engine-failed', 'The answer was lost.', { executed: 'unknown' })
            }
            const same = { folder: capability, capability, expectedObject: objectIn(capability) }
            return await Array.fromAsync(root.list(), ({ name, version }) => ({ ...same, name, expected: version }))
          })
          const replacing = on('m2', (_, __, host) => Promise.allSettled([host.replaceAll(rows)]))
          await reached.promise
          if (fault === 'dies') world.crash('m1')
          const replacedCount = () =>
            on('m2', async (root) => {
              const now = await root.lookupMany(rows.map(({ name }) => name))
              return rows.filter(({ expected }, at) => now[at]?.version !== expected).length
            })
          if ((await replacedCount()) > 0) assert.equal(await replacedCount(), names.length)
          await replacing
          assert.equal(await replacedCount(), failing < commitNumber ? 0 : names.length, `write ${failing}`)
          const left = await on('m2', (_, system) => system.internals.member.engine.list('replacement/'))
          assert.deepEqual(left.entries, [])
        },
        { members: 2 },
      )
  })
