/** What 0.7.0 added to the state is whole, and its work goes on. */
import assert from 'node:assert/strict'
import { eventually } from '../../support/eventually.ts'
import { until } from '../../support/until.ts'
import { ran } from '../application.ts'
import { assertHas } from '../assert-has.ts'
import { itOpens, timeoutMs } from '../stored-state.ts'
import { office } from './office.ts'

itOpens('0.7.0', ['sqlite', 'postgres', 'backup'], async (state) => {
  const { check, engine, way } = state
  const system = await state.join({ release: '2' })
  const { runs } = system
  const ranOf = (...words: string[]): string[] =>
    ran.filter((line) => words.some((word) => line.startsWith(`${word} `)))
  const answer = async (key: string) => {
    await runs.get(key).send('word', 'yes')
    return runs.get(key).result()
  }
  // On a server, the killed writer owns the directory until its lease has expired.
  await system.directory.lookup('/digests', { timeoutMs: 2 * timeoutMs })
  await system.serve(office)
  if (engine !== undefined) await state.cardumen('database', '--confirm')

  await check('checked arguments are transformed as before', async () => {
    assert.equal(await answer('order'), '7 2027 none yes')
  })

  await check('a step that has failed for good stays failed', async () => {
    assert.equal(await answer('fallback'), 'failed yes')
  })

  await check('recorded values come back', async () => {
    assert.deepEqual(await answer('values'), [
      {
        at: new Date(1e12),
        big: 2n ** 70n,
        bytes: Uint8Array.of(1, 2),
        set: new Set(['ñ']),
        long: 'x'.repeat(200_000),
      },
      'yes',
    ])
  })

  await check('a cancelled run finishes its cleanup, and repeats no recorded step', async () => {
    await assert.rejects(runs.get('trip').result(), { code: 'cancelled' })
    assert.deepEqual(ranOf('book', 'unbook', 'refund'), ['refund lima'])
  })

  await check('a first step that was cut off runs again', async () => {
    await runs.get('mail').result()
    assert.deepEqual(ranOf('mail'), ['mail ana'])
  })

  await check('a parent keeps its slot for its child', async () => {
    assert.deepEqual(ranOf('plain'), [])
    const child = await eventually(
      async () =>
        (await Array.fromAsync(runs.list({ state: 'waiting' }))).find(({ parent }) => parent !== undefined) ??
        assert.fail('No child waits.'),
    )
    await answer(child.key)
    assert.equal(await runs.get('pedido ñ/7').result(), 'first yes')
    await runs.get('behind').result()
  })

  await check("a customer's time survives a new declaration", async () => {
    const schedule = await system.schedule('/digests/ana', '0 9 2 1 *', system.open(office).digest, {
      args: ['ana'],
      missed: 'none',
    })
    assertHas(await schedule.describe(), { pattern: '0 18 3 1 *', timeZone: 'America/Lima', isRescheduled: true })
  })

  if (way !== 'sqlite')
    await check('a start and a message from SQL take effect', async () => {
      assert.equal(await eventually(() => runs.get('ticket-7').result()), '7 from SQL')
    })

  if (engine !== undefined) {
    await check('a role keeps its right to start runs', async () => {
      await state.sql(`set role shop; select cardumen.start('office', 'plain', '["sql"]')`)
      await until(() => ran.includes('plain sql'), 'its job')
    })
  }
})
