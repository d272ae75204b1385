/** The pause of all work outlasts a restore and a migration, on every engine. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { PostgresTransfer } from '../../../src/engines/postgres/postgres-transfer.ts'
import { restoreOnServer } from '../../../src/system/node/operations/server-backup.ts'
import { slowWithEtcd, startEtcd } from '../../engines/fixtures/etcd.ts'
import { furtherVariant, slow } from '../../support/effort.ts'
import { needsPostgres, TestPostgres } from '../../support/postgres.ts'
import { MovingMachine } from './fixtures/moving-machine.ts'

/** Begins in SQLite. @param moveAway - resolves to what the commands need to reach the next engine. */
async function checkPause(
  machine: MovingMachine,
  moveAway: () => Promise<{ engine?: string; restoring?: readonly string[] }>,
): Promise<void> {
  await machine.fill(2_500)
  await machine.json(['backup', 'working.db'])
  await machine.json(['work', 'pause'])
  await machine.json(['backup', 'paused.db'])
  const { engine, restoring = [] } = await moveAway()
  const output = (...args: string[]) => machine.output(args, { env: { CARDUMEN_ENGINE: engine } })
  if (engine !== undefined) {
    // Only the server's own batches have most of the rows. After the first, it alone still knows of the pause.
    let before = 0
    const onProgress = (done: number): void => {
      if (before === 1 && done > 0.7 && done < 1) throw new Error('It is killed.')
      before = done
    }
    const options = { folder: join(machine.folder, 'other'), revives: false, onProgress }
    await assert.rejects(restoreOnServer(join(machine.folder, 'working.db'), engine, options), /It is killed/)
    await using transfer = await PostgresTransfer.begin(engine)
    assert.equal(transfer.record?.stage, 'filling')
  }
  assert.match(
    await output('restore', 'working.db', ...restoring),
    /All work is paused, as it was in the previous state/,
  )
  assert.match(await output('work', 'resume'), /Work is resumed/)
  assert.match(
    await output('restore', 'paused.db', '--json', ...restoring),
    /"workPausedIn":"backup","isWorkPaused":true/,
  )
  assert.match(await output('work', 'resume'), /Work is resumed/)
}

describe('the pause of all work', () => {
  it('outlasts a restore in SQLite, which a damaged state does not prevent', slow, async () => {
    await using machine = new MovingMachine('a')
    await checkPause(machine, () => Promise.resolve({}))
    writeFileSync(join(machine.stateFolder, 'state.db'), 'x'.repeat(8_192))
    const { stdout, stderr } = await machine.run(['restore', 'working.db', '--json'])
    assert.match(stdout, /"isWorkPaused":false/)
    assert.match(stderr, /does not tell whether work was paused/)
  })

  it('outlasts a move to PostgreSQL, and a restore there that is killed and repeated', needsPostgres, async () => {
    await using server = await TestPostgres.start()
    await using machine = new MovingMachine('a')
    await checkPause(machine, async () => {
      const engine = server.newSystem()
      await machine.json(['migrate', '--to', engine])
      return { engine }
    })
  })

  it('outlasts a move to etcd, and a restore there', furtherVariant.skip ? furtherVariant : slowWithEtcd, async () => {
    await using etcd = await startEtcd()
    await using machine = new MovingMachine('a')
    await checkPause(machine, async () => {
      await machine.json(machine.migration(etcd.access('shop').address))
      return { restoring: machine.asRoot }
    })
  })
})
