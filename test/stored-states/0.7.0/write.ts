/** The writer of this folder's archives, and the model for the next release's. `../write.sh` runs it, and it kills itself at work. */
import process from 'node:process'
import { setTimeout as sleep } from 'node:timers/promises'
import { join } from 'cardumen'
import { until } from '../../support/until.ts'
import { phase, ran } from '../application.ts'
import { office } from './office.ts'

phase.isWriting = true
const system = await join({ leaseTtlMs: 15_000, release: '1' })
const reach = (state: string, key: string) =>
  until(async () => (await system.runs.get(key).describe()).state === state, `${key} ${state}`)
await system.serve(office)
const work = system.open(office)

await work.order.with({ key: 'order' }).start({ id: 7, at: '2027-01-05' })
await work.fallback.with({ key: 'fallback' }).start()
await work.values.with({ key: 'values' }).start()
await work.trip.with({ key: 'trip' }).start('lima')
for (const key of ['order', 'fallback', 'values', 'trip']) await reach('waiting', key)
await system.runs.get('trip').cancel()
await until(() => ran.includes('unbook lima'), 'unbook')
await work.mail.with({ key: 'mail' }).start('ana')
await reach('running', 'mail')

await system.queue('/queues/slots', { concurrency: 1, keepSlot: true }).describe()
await work.parent.with({ key: 'pedido ñ/7', queue: '/queues/slots' }).start('first')
await reach('waiting', 'pedido ñ/7')
await work.plain.with({ key: 'behind', queue: '/queues/slots' }).start('behind')

await system.schedule('/digests/ana', '0 9 2 1 *', work.digest, { args: ['ana'], missed: 'none' })
await system.schedules.get('/digests/ana').reschedule('0 18 3 1 *', { timeZone: 'America/Lima' })
// The worker stores what it has recorded in the background, and nothing announces the end of that.
await sleep(5_000)
process.kill(process.pid, 'SIGKILL')
