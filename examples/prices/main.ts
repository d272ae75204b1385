/**
 * Keeps a service running in a system of its own: kills a copy, upgrades under load, and tries a version that is broken.
 *
 *     node examples/prices/main.ts
 */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join as joinPath } from 'node:path'
import { down, join, up } from 'cardumen'
import { Prices } from './service.ts'

const path = '/services/prices'
const server = new URL('./server.ts', import.meta.url)

await using stack = new AsyncDisposableStack()
const home = await mkdtemp(joinPath(tmpdir(), 'prices-'))
stack.defer(() => rm(home, { recursive: true, force: true }))
// A system of its own, even if CARDUMEN_ENGINE names a database.
const location = { home, engine: 'sqlite' }
stack.defer(async () => void (await down(location)))
await up({ ...location, members: 2 })
const system = stack.use(await join(location))
const prices = system.open(Prices, path)

await system.keep(path, server, { copies: 2, args: ['10'] })
const { copies } = await system.services.whenRunning(path)
console.log(`Two copies are running. Three items cost ${await prices.quote(3)}.`)

const pid = copies[0]?.pid
if (pid !== undefined) {
  process.kill(pid, 'SIGKILL')
  while ((await system.services.describe(path)).failures === 0) await system.sleep(20)
  console.log(`Two copies are running again, after ${(await system.services.whenRunning(path)).reason}.`)
}

const calls = { answered: 0, failed: 0, areWanted: true }
const load = (async () => {
  while (calls.areWanted)
    await prices.quote(1).then(
      () => calls.answered++,
      () => calls.failed++,
    )
})()
try {
  await system.services.upgrade(path, server, { args: ['12'] })
  console.log(`After the upgrade, three items cost ${await prices.quote(3)}.`)
  await system.services.upgrade(path, server, { args: ['twelve'] }).catch((error: Error) => console.log(error.message))
} finally {
  calls.areWanted = false
  await load
}
console.log(`Meanwhile ${calls.answered} calls were answered, and ${calls.failed} failed.`)
