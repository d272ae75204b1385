/** The process of a host's pooler (`src/engines/postgres/pooler/connection-pooler.ts`). Its first user starts it, and it ends with its last. */
import { closeSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import process from 'node:process'
import { attempt } from '../base/thrown.ts'
import { cardumenVersion } from '../base/version.ts'
import { Pooler } from '../engines/postgres/pooler/connection-pooler.ts'
import type { Greeting } from '../engines/postgres/pooler/pooler-messages.ts'
import { SocketPort } from '../engines/postgres/pooler/socket-port.ts'
import { holdLifeLock } from '../core/node/local/life-lock.ts'
import { ownIdentity } from '../os/process-life.ts'
import { onInterruption } from './shell/interruption.ts'

/** Its starter may die before it connects. */
const unusedMsMax = 10_000
/** If another pooler has the lock, it gets this time to listen before the starter of this one dials again. */
const rivalMs = 500
const checkMs = 1_000
/** Linux's O_CLOEXEC. Node sets it on every descriptor that it opens. */
const closeOnExec = 0o2000000

closeInheritedDescriptors()
const [path = '', starterVersion] = process.argv.slice(2)
// After an upgrade in place, this code would send an older member's statements to newer procedures.
if (starterVersion !== cardumenVersion) throw new Error(`Cardumen ${cardumenVersion} has replaced ${starterVersion}`)
const unlock = attempt(() => holdLifeLock(`${path}.lock`, rivalMs)) ?? process.exit()
const owner = JSON.stringify(ownIdentity())
writeFileSync(`${path}.owner`, owner)
// Its starter's folder may be in a mount.
process.chdir('/')
process.title = 'cardumen pooler'
// A shutdown sends SIGTERM before the members have finished their work.
onInterruption(() => undefined)
for (const stream of [process.stdout, process.stderr]) stream.on('error', () => undefined)

let pooler: Pooler | undefined
let linkCount = 0
const server = createServer((socket) => {
  const port = new SocketPort(socket)
  linkCount++
  port.once('message', ({ address, role }: Greeting) => {
    pooler ??= new Pooler(address)
    pooler.serve(port, role)
  })
  port.once('close', () => {
    linkCount--
    void endIfUnused()
  })
})
rmSync(path, { force: true })
server.listen(path, () => process.stdout.write('ready\n'))
setTimeout(() => void endIfUnused(), unusedMsMax)
// A logout or a cleanup may delete its files. New engines then start another pooler, so its own must move there.
setInterval(() => {
  const isReachable = existsSync(path) && attempt(() => readFileSync(`${path}.owner`, 'utf8')) === owner
  if (server.listening && !isReachable) process.exit()
}, checkMs)

async function endIfUnused(): Promise<void> {
  if (linkCount > 0 || !server.listening) return
  server.close()
  rmSync(`${path}.owner`, { force: true })
  unlock()
  await pooler?.close()
  process.exit()
}

/** It may outlive its starter, and must not hold that one's lock or pipe, as in `(flock 200; node main.ts) 200>lock`. */
function closeInheritedDescriptors(): void {
  for (const descriptor of attempt(() => readdirSync('/proc/self/fdinfo').map(Number)) ?? []) {
    const flags = attempt(() => /^flags:\s+(\d+)/m.exec(readFileSync(`/proc/self/fdinfo/${descriptor}`, 'utf8'))?.[1])
    const isInherited = flags !== undefined && (Number.parseInt(flags, 8) & closeOnExec) === 0
    if (descriptor > 2 && isInherited) attempt(() => closeSync(descriptor))
  }
}
