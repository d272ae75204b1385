/**
 * Lets each WebDAV client store, list, copy, move and read many files and a large one, and prints the gateway's peak memory.
 *
 *     node test/files/dav/at-scale.ts [--files 10000] [--mebibytes 2048] [rclone] [cadaver] [davfs2]
 *
 * It needs Linux and room for five times the large file in the temporary folder, and removes all that it writes.
 */
import assert from 'node:assert/strict'
import { createHash, type Hash, randomBytes } from 'node:crypto'
import { createReadStream, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { copyFile, mkdir, readdir, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { Sandbox } from '../../cli/fixtures/sandbox.ts'
import { until } from '../../support/until.ts'
import { Clients, reasonAgainstMounting } from './fixtures/clients.ts'
import { startGateway } from './fixtures/gateway-process.ts'

const stepMsMax = 3_600_000
const filesPerDavfsFolder = 50
const { values, positionals } = parseArgs({
  options: { files: { type: 'string', default: '10000' }, mebibytes: { type: 'string', default: '2048' } },
  allowPositionals: true,
})
const names = Array.from({ length: Number(values.files) }, (_, at) => `file-${at}`)

/** Each leaves `tree` at `/moved` and `large` at `/large-copy`, and returns the SHA-256 of what it reads back from there. */
type Work = (clients: Clients, local: (name: string) => string, isStored: () => Promise<boolean>) => Promise<string>

const works: Readonly<Record<string, Work>> = {
  async rclone(clients, local) {
    await clients.rclone('sync', local('tree'), 'dav:tree')
    await clients.rclone('check', '--download', local('tree'), 'dav:tree')
    await clients.rclone('move', 'dav:tree', 'dav:moved')
    await clients.rclone('copyto', local('large'), 'dav:large')
    await clients.rclone('copyto', 'dav:large', 'dav:large-copy')
    await clients.rclone('copyto', 'dav:large-copy', local('back'))
    return await digestOf(local('back'))
  },
  async cadaver(clients, local) {
    const printed = await clients.cadaver(
      ...['mkcol tree', ...names.map((name) => `put tree/${name} tree/${name}`), 'lock tree', 'ls tree', 'unlock tree'],
      ...['move tree moved', 'put large', 'lock large', 'copy large large-copy', 'unlock large', 'get large-copy back'],
    )
    assert.equal(printed.match(/^\s+file-\d+ /gm)?.length, names.length)
    return await digestOf(local('back'))
  },
  async davfs2(clients, local, isStored) {
    await clients.mounted(async (mountPoint) => {
      // davfs2 lists a folder again whenever it creates a file there, so one large folder would take quadratic time.
      for (const [at, name] of names.entries()) {
        const folder = join(mountPoint, 'tree', String(Math.floor(at / filesPerDavfsFolder)))
        if (at % filesPerDavfsFolder === 0) await mkdir(folder, { recursive: true })
        await copyFile(local(`tree/${name}`), join(folder, name))
      }
      await copyFile(local('large'), join(mountPoint, 'large'))
      await until(isStored, 'davfs2 has uploaded everything', stepMsMax)
      await rename(join(mountPoint, 'tree'), join(mountPoint, 'moved'))
      await rename(join(mountPoint, 'large'), join(mountPoint, 'large-copy'))
    })
    let digest = ''
    await clients.mounted(async (mountPoint) => {
      // A recursive readdir blocks this thread, which serves the directory that the gateway asks.
      let count = 0
      for (const folder of await readdir(join(mountPoint, 'moved')))
        count += (await readdir(join(mountPoint, 'moved', folder))).length
      assert.equal(count, names.length)
      digest = await digestOf(join(mountPoint, 'large-copy'))
    })
    return digest
  },
}

// Ctrl-C also ends the client and the gateway. The step then fails, and everything is unmounted and removed.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => undefined)

for (const client of positionals.length > 0 ? positionals : Object.keys(works)) {
  const work = works[client]
  assert.ok(work, `"${client}" is not one of ${Object.keys(works).join(', ')}.`)
  const obstacle = client === 'davfs2' ? reasonAgainstMounting() : undefined
  console.log(`${client}: ${obstacle === undefined ? await measured(work) : `skipped, ${obstacle}`}`)
}

async function measured(work: Work): Promise<string> {
  await using sandbox = new Sandbox()
  const local = (name: string): string => join(sandbox.folder, name)
  mkdirSync(local('tree'))
  for (const name of names) writeFileSync(local(`tree/${name}`), name.padEnd(4_096))
  const hash = createHash('sha256')
  await writeFile(local('large'), randomMebibytes(Number(values.mebibytes), hash))
  const digest = hash.digest('hex')
  const { files } = await sandbox.member('m1')
  const { child, url, password } = await startGateway(sandbox)
  const peak = (): string =>
    `${Math.round(Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${child.pid}/status`, 'latin1'))?.[1]) / 1_024)} MiB`
  const hasTree = async (path: string): Promise<boolean> => {
    const stats = await Array.fromAsync(files.walk(path))
    return stats.filter((stat) => stat.kind === 'file' && stat.sizeBytes === 4_096).length === names.length
  }
  const isStored = async (): Promise<boolean> => {
    assert.equal(child.exitCode ?? child.signalCode, null, 'The gateway has ended.')
    const large = await files.stat('/large')
    return large.kind === 'file' && large.digest === digest && (await hasTree('/tree'))
  }
  const [startMs, peakAtStart] = [performance.now(), peak()]
  assert.equal(await work(new Clients(sandbox.folder, url, password, stepMsMax), local, isStored), digest)
  assert.ok(await hasTree('/moved'))
  const seconds = Math.round((performance.now() - startMs) / 1_000)
  return `${names.length} files and ${values.mebibytes} MiB in ${seconds} s; the gateway grew from ${peakAtStart} to ${peak()}`
}

function* randomMebibytes(count: number, hash: Hash): Generator<Buffer> {
  for (let at = 0; at < count; at++) {
    const piece = randomBytes(1_048_576)
    hash.update(piece)
    yield piece
  }
}

async function digestOf(file: string): Promise<string> {
  const hash = createHash('sha256')
  for await (const piece of createReadStream(file, { highWaterMark: 1_048_576 })) hash.update(piece as Buffer)
  return hash.digest('hex')
}
