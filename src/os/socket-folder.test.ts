/** Sockets lie in a short folder of one user, however long the path of the state folder is. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { chmod, mkdir, readdir, rename, rm, stat, symlink, utimes, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, test } from 'node:test'
import { slow } from '../../test/support/effort.ts'
import { temporaryFolder } from '../../test/support/temporary-folder.ts'
import { openSocketFolder, removeStaleSockets, socketPath, socketPathBytesMax } from './socket-folder.ts'
import { UnixTcpNetwork } from '../core/node/platform/unix-tcp-network.ts'

const runtimeVariable = 'XDG_RUNTIME_DIR'
const before = process.env[runtimeVariable]
let candidate = ''

beforeEach(async () => {
  candidate = temporaryFolder('socket-folder-').path
  await mkdir(join(candidate, 'run'), { mode: 0o700 })
  process.env[runtimeVariable] = join(candidate, 'run')
})

afterEach(async () => {
  if (before === undefined) delete process.env[runtimeVariable]
  else process.env[runtimeVariable] = before
  await rm(candidate, { recursive: true, force: true })
})

test('the folder is in the runtime folder of the user, and no other user can enter it', async () => {
  const folder = await openSocketFolder(join(candidate, 'state'))
  assert.equal(join(folder, '..'), join(candidate, 'run'))
  assert.equal((await stat(folder)).mode & 0o777, 0o700)
  assert.equal(await openSocketFolder(join(candidate, 'state')), folder)
  assert.notEqual(await openSocketFolder(join(candidate, 'other')), folder)
})

test('members of one state folder meet, by whatever path they reach it', async () => {
  await mkdir(join(candidate, 'state'))
  await symlink(join(candidate, 'state'), join(candidate, 'alias'))
  assert.equal(await openSocketFolder(join(candidate, 'alias')), await openSocketFolder(join(candidate, 'state')))
})

test('a state folder whose path has 200 characters has sockets that can be dialled', async () => {
  const state = join(candidate, 'x'.repeat(99), 'y'.repeat(99))
  await mkdir(state, { recursive: true })
  const folder = await openSocketFolder(state)
  const name = `${'n'.repeat(64)}.123456789`
  assert.ok(Buffer.byteLength(socketPath(folder, name)) <= socketPathBytesMax)
  const network = new UnixTcpNetwork({ kind: 'unix', folder })
  const listener = await network.listen(name, (connection) => connection.destroy())
  const connection = await network.dial(listener.endpoints[0] ?? '', { timeoutMs: 60_000 })
  connection.destroy()
  await listener.close()
})

test('without a private runtime folder the sockets lie in shared memory, where there is any, or with temporary files', async () => {
  for (const runtime of [undefined, join(candidate, 'missing'), join(candidate, 'r'.repeat(90))]) {
    if (runtime === undefined) delete process.env[runtimeVariable]
    else process.env[runtimeVariable] = runtime
    const folder = await openSocketFolder(join(candidate, 'state'))
    const parent = existsSync('/dev/shm') ? '/dev/shm' : tmpdir()
    assert.equal(join(folder, '..'), join(parent, `cardumen-${process.getuid?.() ?? 'user'}`))
    await rm(folder, { recursive: true })
  }
})

const intrusions: readonly (readonly [string, (path: string) => Promise<unknown>])[] = [
  ['can be entered by others', (path) => chmod(path, 0o755)],
  ['is a link to elsewhere', (path) => rm(path, { recursive: true }).then(() => symlink(candidate, path))],
  ['is a file', (path) => rm(path, { recursive: true }).then(() => writeFile(path, ''))],
]

for (const [what, intrude] of intrusions) {
  test(`a folder that ${what} is refused with what to do`, async () => {
    const folder = await openSocketFolder(join(candidate, 'state'))
    await intrude(folder)
    await assert.rejects(openSocketFolder(join(candidate, 'state')), { code: 'state-unwritable' })
  })
}

test('a listener whose folder was removed listens there again', slow, async () => {
  const folder = await openSocketFolder(join(candidate, 'state'))
  const network = new UnixTcpNetwork({ kind: 'unix', folder })
  const listener = await network.listen('kept', (connection) => connection.destroy())
  await rm(join(candidate, 'run'), { recursive: true })
  await reachable(network, listener.endpoints[0])
  await listener.close()
  assert.deepEqual(await readdir(folder), [])
})

test(
  'a listener whose folder cannot be restored listens elsewhere, and reports that until it succeeds',
  slow,
  async () => {
    const folder = await openSocketFolder(join(candidate, 'state'))
    const elsewhere = join(candidate, 'elsewhere')
    await mkdir(elsewhere, { mode: 0o700 })
    const network = new UnixTcpNetwork({ kind: 'unix', folder, reopen: () => Promise.resolve(elsewhere) })
    const told: string[] = []
    const moved = Promise.withResolvers<string>()
    const listener = await network.listen(
      'kept',
      (connection) => connection.destroy(),
      async ([endpoint = '']) => {
        told.push(endpoint)
        if (told.length === 1) throw new Error('nobody listens yet')
        moved.resolve(endpoint)
      },
    )
    await rm(folder, { recursive: true })
    const endpoint = await moved.promise
    assert.deepEqual(told, [endpoint, endpoint])
    await reachable(network, endpoint)
    await listener.close()
    assert.deepEqual(await readdir(elsewhere), [])
  },
)

/** Dials until a listener answers. */
async function reachable(network: UnixTcpNetwork, endpoint = ''): Promise<void> {
  for (;;) {
    const connection = await network.dial(endpoint, { timeoutMs: 1_000 }).catch(() => undefined)
    if (connection !== undefined) return connection.destroy()
    await new Promise((settle) => setImmediate(settle))
  }
}

test('sockets without a listener are removed, and others stay', async () => {
  const folder = await openSocketFolder(join(candidate, 'state'))
  const network = new UnixTcpNetwork({ kind: 'unix', folder })
  const live = await network.listen('live', (connection) => connection.destroy())
  const fresh = join(folder, 'fresh.sock')
  const stale = join(folder, 'stale.sock')
  for (const path of [fresh, stale]) await leaveSocket(path)
  for (const path of [stale, live.endpoints[0]?.slice('unix:'.length) ?? ''])
    await utimes(path, new Date(0), new Date(0))
  await removeStaleSockets(folder)
  assert.deepEqual((await readdir(folder)).toSorted(), [socketPath('', 'live'), 'fresh.sock'].toSorted())
  await live.close()
})

/** A socket as a killed process leaves it: renamed away, so that closing does not remove it. */
async function leaveSocket(path: string): Promise<void> {
  const server = createServer()
  await new Promise<void>((settle) => server.listen(`${path}.t`, settle))
  await rename(`${path}.t`, path)
  await new Promise((settle) => server.close(settle))
}
