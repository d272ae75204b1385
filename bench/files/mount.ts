/** The part `files/mount`: the same system through our mount, and through rclone over our WebDAV, beside the local disk. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import * as fs from 'node:fs'
import { join as joinPath } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { stageCode } from '../../scripts/package.ts'
import { join, type System } from '../../src/cardumen.ts'
import { figure } from '../harness/figure.ts'
import { interleave } from '../harness/rounds.ts'
import { median } from '../harness/statistics.ts'
import type { Bound, Context, SuiteResult } from '../harness/suite.ts'

const MIB = 2 ** 20
const SMALL_FILES = 1_000
const SMALL_BYTES = 4_096
const WARM_PASSES = 5
const ROUNDS_MAX = 3
const WAIT_MS = 300_000
const OURS = 'cardumen'
const DISK = 'local disk'
const RCLONE_FLAGS = '--dir-cache-time 1h --attr-timeout 1h --no-checksum --transfers 16'
const RCLONES = {
  'rclone, storing at close': '--vfs-cache-mode off',
  'rclone, storing later': '--vfs-cache-mode full --vfs-write-back 1ms',
}

type Times = Awaited<ReturnType<typeof measure>>

export async function measureMount(context: Context): Promise<SuiteResult> {
  if (spawnSync('sh', ['-c', 'rclone version && fusermount3 -V && : <>/dev/fuse']).status !== 0)
    return { rows: [], skipped: ['Mounts need /dev/fuse, and: apt-get install rclone fuse3'], raw: undefined }
  const { effort, progress, diskFolder } = context
  const largeMib = effort.isQuick ? 256 : 1_024
  const code = joinPath(diskFolder, 'package')
  await stageCode(code)
  const names = [OURS, DISK, ...Object.keys(RCLONES)]
  const rounds = await interleave(names, effort.isQuick ? 1 : Math.min(ROUNDS_MAX, effort.rounds), progress, (name) =>
    measure(name, joinPath(code, 'dist/cli/main.js'), joinPath(diskFolder, 'round'), largeMib),
  )
  const row = (what: string, key: keyof Times, bounded = Object.keys(RCLONES), bound: Bound = { atMost: 1 }) =>
    figure(rounds, OURS, {
      what,
      unit: 'ms',
      value: (times) => times[key],
      floor: DISK,
      peers: Object.keys(RCLONES).map((name) => [name, bounded.includes(name) ? bound : undefined] as const),
    })
  const rows = [
    row('stat of 1,000 files, warm', 'statMs', Object.keys(RCLONES), { atMost: 3, goal: 1 }),
    row('reading 1,000 files of 4 KiB, warm', 'readMs'),
    row('writing them, until all are stored', 'storedMs'),
    row('writing them, until the last close', 'closedMs', ['rclone, storing at close']),
    row(`writing ${largeMib} MiB, until it is stored`, 'largeStoredMs'),
    row(`reading ${largeMib} MiB, warm`, 'largeReadMs'),
    row(`reading ${largeMib} MiB that the mount has not cached`, 'largeFirstReadMs'),
    figure(rounds, OURS, {
      what: "peak memory of the mount's server",
      unit: 'MB',
      value: ({ peakMb }) => peakMb,
      bound: { atMost: 200 },
    }),
  ]
  return { rows, skipped: [], raw: Object.fromEntries(rounds) }
}

/** Each turn has a system of its own, so that the disk holds only one large file. */
async function measure(name: string, command: string, scratch: string, largeMib: number) {
  await using stack = new AsyncDisposableStack()
  const [home, folder] = [joinPath(scratch, 'state'), joinPath(scratch, 'mount')]
  fs.mkdirSync(folder, { recursive: true })
  stack.defer(() => fs.rmSync(scratch, { recursive: true }))
  const start = (file: string, args: readonly string[]): ChildProcess => {
    const child = spawn(file, args, {
      stdio: ['ignore', 'pipe', 'ignore'],
      env: { ...process.env, CARDUMEN_HOME: home, PASSWORD: password },
    })
    const exited = once(child, 'exit')
    stack.defer(async () => {
      child.kill()
      await exited
    })
    return child
  }
  const password = randomBytes(16).toString('hex')
  if (name === OURS) start(process.execPath, [command, 'mount', folder])
  else if (name !== DISK) {
    const dav = start(process.execPath, [command, 'dav', '/', '--token-env', 'PASSWORD'])
    const [url] = (await once(dav.stdout as NodeJS.ReadableStream, 'data', {
      signal: AbortSignal.timeout(WAIT_MS),
    })) as [Buffer]
    const obscured = spawnSync('rclone', ['obscure', password]).stdout.toString().trim()
    const flags = `${RCLONE_FLAGS} ${RCLONES[name as keyof typeof RCLONES]} --webdav-url=${url.toString().trim()} --webdav-user=bench --webdav-pass=${obscured}`
    start('rclone', ['mount', ':webdav:', folder, '--cache-dir', joinPath(scratch, 'cache'), ...flags.split(' ')])
  }
  if (name !== DISK) await poll(async () => fs.statSync(folder).dev !== fs.statSync(scratch).dev)
  // The contender uses the directory first, so that this process, which blocks, does not serve it.
  fs.mkdirSync(joinPath(folder, 'small'))
  const system = name === DISK ? undefined : stack.use(await join({ home }))
  const times = { ...(await measureSmall(folder, system)), ...(await measureLarge(folder, system, largeMib)) }
  const pid = system?.members().find(({ id }) => id !== system.name)?.pid ?? 'self'
  const peakKib = Number(/VmHWM:\s*(\d+)/.exec(fs.readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1])
  return { ...times, peakMb: (peakKib * 1_024) / 1e6 }
}

async function measureSmall(folder: string, system: System | undefined) {
  const names = Array.from({ length: SMALL_FILES }, (_, at) => `/small/${at}`)
  const startMs = performance.now()
  for (const name of names) fs.writeFileSync(folder + name, randomBytes(SMALL_BYTES), { flush: system === undefined })
  const closedMs = performance.now() - startMs
  // rclone stores in the order of closing, 16 at a time.
  for (const name of names.slice(-16)) await untilStored(system, name, SMALL_BYTES)
  const storedMs = performance.now() - startMs
  const readMs = warmMs(() => names.forEach((name) => fs.readFileSync(folder + name)))
  return { closedMs, storedMs, readMs, statMs: warmMs(() => names.forEach((name) => fs.statSync(folder + name))) }
}

async function measureLarge(folder: string, system: System | undefined, largeMib: number) {
  const block = randomBytes(MIB)
  const read = (name: string): void => {
    const file = fs.openSync(folder + name, 'r')
    for (let at = 0; at < largeMib; at++) if (fs.readSync(file, block) !== MIB) throw new Error(`${name} is too short.`)
    fs.closeSync(file)
  }
  const startMs = performance.now()
  const file = fs.openSync(`${folder}/large`, 'w')
  for (let at = 0; at < largeMib; at++) fs.writeSync(file, block)
  if (system === undefined) fs.fsyncSync(file)
  fs.closeSync(file)
  await untilStored(system, '/large', largeMib * MIB)
  const largeStoredMs = performance.now() - startMs
  const largeReadMs = warmMs(() => read('/large'), 3)
  // rclone has not listed this folder yet, so it finds the copy.
  fs.mkdirSync(`${folder}/other`)
  await system?.files.copy('/large', '/other/large')
  return {
    largeStoredMs,
    largeReadMs,
    largeFirstReadMs: timeMs(() => read(system === undefined ? '/large' : '/other/large')),
  }
}

async function untilStored(system: System | undefined, path: string, sizeBytes: number): Promise<void> {
  if (system === undefined) return
  await poll(async () => {
    const stat = await system.files.stat(path).catch(() => undefined)
    return stat?.kind === 'file' && stat.sizeBytes === sizeBytes
  })
}

async function poll(isDone: () => Promise<boolean>): Promise<void> {
  const signal = AbortSignal.timeout(WAIT_MS)
  while (!(await isDone())) await delay(20, undefined, { signal })
}

function warmMs(pass: () => void, passes = WARM_PASSES): number {
  pass()
  return median(Array.from({ length: passes }, () => timeMs(pass)))
}

function timeMs(work: () => void): number {
  const startMs = performance.now()
  work()
  return performance.now() - startMs
}
