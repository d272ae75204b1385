/**
 * The checks of `doctor`, executed in order, with their results.
 *
 * They do what a member would do: create the folder, open the engine and commit, open the folder for sockets. A state
 * folder that did not exist is removed afterwards, unless a program has begun to use it. A check that throws has failed,
 * and the checks that depend on it are skipped.
 */
import {
  accessSync,
  constants,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmdirSync,
  rmSync,
  statfsSync,
  statSync,
} from 'node:fs'
import { availableParallelism, freemem, totalmem } from 'node:os'
import { dirname, join as joinPath } from 'node:path'
import process from 'node:process'
import { setTimeout as delay } from 'node:timers/promises'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { attempt, messageOf } from '../../base/thrown.ts'
import type { PostgresInspector, ServerReport } from '../../engines/postgres/postgres-inspector.ts'
import { systemFormat } from '../../engines/system-format.ts'
import { isSqliteSound } from '../../os/node-version.ts'
import { hostOf, openEngine } from '../../system/node/joining/open-engine.ts'
import { openSocketFolder } from '../../os/socket-folder.ts'
import {
  engineAddressOf,
  isEnrolled,
  networkFileSystem,
  postgresAddressOf,
  stateFolderOf,
} from '../../core/node/local/state-folder.ts'
import { unreadableRows } from '../../work/runs/read/inspect.ts'
import { nodeAtBoot } from '../hosts/boot-service.ts'
import type { StandardOptions } from '../shell/command.ts'
import type { NodeLooks } from './doctor-host-checks.ts'
import { nextStepOf } from '../shell/print-failure.ts'
import { type CheckName, type Finding, ok, type Result, warn } from '../../admin/finding.ts'
import { pooledMarkPath } from '../../core/node/hosts/pooler-location.ts'
import { hasLocalPid, runningDaemons } from '../../core/node/local/daemon-records.ts'
import { mountPointWarning } from '../shell/host-setting-options.ts'
import { checkHomes } from '../shell/host-reviews.ts'
import { joinExisting } from '../shell/joined.ts'
import { reportsOf } from '../../admin/member-reports.ts'
import { ProgressBar } from '../shell/progress-bar.ts'
import { counted, size, someOf } from '../../admin/units.ts'
import { freeDiskBytesMin } from '../../admin/problems/engine-problems.ts'
import { headingOf, isAboutEngine, type Problem } from '../../admin/problems/system-problem.ts'
import { placeCommands, withPlace } from './with-place.ts'
import { Surveyor } from '../../admin/problems/problem-survey.ts'
import { shellWord } from '../../os/command-word.ts'
import { isRemoved } from '../../os/own-node.ts'

const commitsMeasured = 20
const commitMsMax = 50
const logBytesMax = 64 * 1_048_576
const memoryBytesPerMember = 100 * 1_048_576
const clockWatchMs = 200
const clockDriftMsMax = 10

export async function* findings(options: StandardOptions): AsyncGenerator<Finding> {
  for await (const finding of allChecks(options)) {
    const { check, next } = finding
    // Problems have placed their own commands.
    yield next === undefined || check === 'problems' ? finding : { ...finding, next: placeCommands(next, options) }
  }
}

async function* allChecks(options: StandardOptions): AsyncGenerator<Finding> {
  const folder = stateFolderOf(options)
  yield* checked('node', () => nodeVersion(folder))
  yield* checked('cores', cores)
  yield* checked('memory', memory)
  yield* checked('clock', clock)
  const made = missingFolders(folder)
  const isNew = made.length > 0
  try {
    const url = postgresAddressOf(options)
    const found = stateFolder(folder)
    const isUnneeded = url !== undefined && found.result === 'fail'
    yield* checked('state folder', () =>
      isUnneeded ? ok(`${folder} cannot be written, which workers do not need`) : found,
    )
    if (!existsSync(folder) && !isUnneeded) return
    if (!isUnneeded) yield* checked('disk', () => disk(folder))
    const host = isEnrolled(folder) ? await import('./doctor-host-checks.ts') : undefined
    if (host !== undefined) {
      yield* checked('certificates', () => host.certificates(folder))
      yield* checked('address', () => host.address(folder))
      yield* checked('agent', () => host.agent(folder))
      let nodes: NodeLooks = []
      yield* checked('etcd', async () => {
        nodes = await host.lookAtNodes(folder)
        return host.etcdNodes(nodes)
      })
      yield* checked('permissions in etcd', () => host.etcdPermissions(nodes))
    }
    const checkEngine = isNew ? temporaryEngine : engine
    const hasEngine = yield* url === undefined ? checked('engine', () => checkEngine(folder)) : postgres(url)
    if (!isUnneeded) yield* checked('sockets', async () => ok(await openSocketFolder(folder)))
    if (isNew && url === undefined) return
    if (hasEngine && host !== undefined) yield* checked('hosts', () => host.hosts(folder))
    if (hasEngine) yield* checked('members', () => members(options))
    if (hasEngine) yield* homes(options)
    yield* mountPoint(folder)
    if (hasEngine) yield* checked('large values', () => largeValues(options))
    if (hasEngine) yield* checked('durable work', () => durableRows(options))
    if (hasEngine) yield* problems(options)
    yield* checked('logs', () => logs(folder))
  } finally {
    // This fails for a folder that is not empty.
    for (const each of made) attempt(() => rmdirSync(each))
  }
}

/** Creates no system, which would keep a migration or a restore out. Returns whether there is one to join. */
async function* postgres(url: string): AsyncGenerator<Finding, boolean> {
  const health = await import('../../admin/postgres-health.ts')
  await using stack = new AsyncDisposableStack()
  let found: { readonly inspector: PostgresInspector; readonly report: ServerReport } | undefined
  yield* checked('postgres', async () => {
    const inspector = stack.use(new health.PostgresInspector(url))
    found = { inspector, report: await inspector.inspect() }
    return health.server(found.report, inspector.address.label)
  })
  if (found === undefined) return false
  const { inspector, report } = found
  const results = Object.entries(health.checks).map(([check, judge]) => ({
    check: check as CheckName,
    ...judge(report, inspector.address.schema),
  }))
  yield* results
  // The other checks write, and would fail or wait.
  if (results.some(({ result }) => result === 'fail')) return false
  yield* checked('clock offset', () => health.clock(inspector))
  yield* checked('pooler', () => health.pooler(inspector))
  const flush = await Array.fromAsync(checked('flush time', () => health.flushTime(inspector)))
  yield* flush
  if (flush.some(({ result }) => result === 'fail')) return false
  let hasSystem = false
  yield* checked('engine', async () => {
    hasSystem = await inspector.hasSystem()
    return health.system(hasSystem, report, inspector.address)
  })
  return hasSystem
}

/** One person's pool gets no line. */
async function* homes(options: StandardOptions): AsyncGenerator<Finding> {
  try {
    await using system = await joinExisting(options)
    const found = await checkHomes(system)
    if (found !== undefined) yield { check: 'homes', ...found }
  } catch (error) {
    // The checks of the members and of durable work report such a failure.
    if (!isCardumenError(error)) throw error
  }
}

/** An application that only uses the library gets no line. */
async function* mountPoint(folder: string): AsyncGenerator<Finding> {
  const hasDaemons = (attempt(() => runningDaemons(folder)) ?? []).length > 0
  if (!hasDaemons && !isEnrolled(folder) && !existsSync(pooledMarkPath(folder))) return
  const found = await mountPointWarning(folder)
  if (found !== undefined) yield { check: 'mount point', ...found }
}

/** Returns false if the check has thrown. */
async function* checked(check: CheckName, look: () => Result | Promise<Result>): AsyncGenerator<Finding, boolean> {
  try {
    yield { check, ...(await look()) }
    return true
  } catch (error) {
    if (!isCardumenError(error)) yield { check, result: 'fail', detail: messageOf(error) }
    else if (error.code === 'state-older')
      yield { check, result: 'warn', detail: error.message, next: nextStepOf(error) }
    else yield { check, result: 'fail', detail: `[${error.code}] ${error.message}`, next: nextStepOf(error) }
    return false
  }
}

function nodeVersion(folder: string): Result {
  const atBoot = nodeAtBoot(folder)
  if (atBoot !== undefined && isRemoved(atBoot)) {
    const next = 'Repeat "cardumen join" with --at-boot, or this host will not start after a reboot.'
    return { result: 'fail', detail: `the service of this host starts ${atBoot}, which is gone`, next }
  }
  const { node, sqlite = 'unknown' } = process.versions
  const detail = `${node}, with SQLite ${sqlite}`
  if (isSqliteSound(sqlite)) return ok(detail)
  return warn(detail, 'This SQLite can damage the state file: use Node from https://nodejs.org.')
}

function cores(): Result {
  const count = availableParallelism()
  if (count > 1) return ok(String(count))
  return warn('only one', 'Jobs will take turns; more members will not make them faster.')
}

function memory(): Result {
  const detail = `${size(freemem())} free of ${size(totalmem())}`
  if (freemem() >= memoryBytesPerMember * availableParallelism()) return ok(detail)
  return warn(detail, `Each member needs about ${size(memoryBytesPerMember)}; start fewer with "up --members".`)
}

/** Leases use the monotonic clock; logs and traces use the wall clock. */
async function clock(): Promise<Result> {
  const before = Date.now() - performance.now()
  await delay(clockWatchMs)
  const driftMs = Math.abs(Date.now() - performance.now() - before)
  if (driftMs <= clockDriftMsMax) return ok(`steady; the time is ${new Date().toISOString()}`)
  return warn(
    `jumped by ${driftMs.toFixed(1)} ms within ${clockWatchMs} ms`,
    'Leases are not affected, but times in logs and traces are: check the time service.',
  )
}

function stateFolder(folder: string): Result {
  try {
    const isNew = mkdirSync(folder, { recursive: true, mode: 0o700 }) !== undefined
    accessSync(folder, constants.W_OK | constants.X_OK)
    const network = networkFileSystem(statfsSync(folder).type)
    if (network !== undefined) {
      const next = 'The state may be damaged there: choose a folder on a local disk with --home or CARDUMEN_HOME.'
      return warn(`${folder} is on a network file system (${network})`, next)
    }
    return ok(isNew ? `${folder} can be created` : folder)
  } catch (error) {
    const next = 'Choose another folder with --home or CARDUMEN_HOME.'
    return { result: 'fail', detail: `${folder} cannot be written: ${messageOf(error)}`, next }
  }
}

function disk(folder: string): Result {
  const { bavail, bsize } = statfsSync(folder)
  const free = bavail * bsize
  if (free >= freeDiskBytesMin) return ok(`${size(free)} free`)
  return warn(`only ${size(free)} free`, 'Free some space; writes are refused on a full disk.')
}

async function engine(folder: string): Promise<Result> {
  const host = await hostOf(folder)
  const options = { engine: engineAddressOf({}) ?? 'sqlite', raisesFormat: false, keyUse: 'looks' } as const
  await using opened = await openEngine(folder, host, options)
  const key = `doctor/${process.pid}`
  const timesMs: number[] = []
  for (let count = 0; count < commitsMeasured; count++) {
    const startMs = performance.now()
    await opened.put(key, new Uint8Array(64))
    timesMs.push(performance.now() - startMs)
  }
  await opened.delete(key)
  const medianMs = timesMs.toSorted((left, right) => left - right)[commitsMeasured / 2] ?? 0
  const detail = `${host?.engine.address ?? `format ${systemFormat}`}, a synced commit takes ${medianMs.toFixed(1)} ms`
  if (medianMs <= commitMsMax) return ok(detail)
  if (host !== undefined) return warn(detail, 'Give etcd faster disks, or move its nodes closer to each other.')
  return warn(detail, 'The disk syncs slowly; put the state folder on a faster one with --home.')
}

/** Checks a state of its own in the folder, because a program may create the real state meanwhile. */
async function temporaryEngine(folder: string): Promise<Result> {
  const home = mkdtempSync(joinPath(folder, 'doctor-'))
  try {
    return await engine(joinPath(home, 'default'))
  } finally {
    rmSync(home, { recursive: true, force: true })
  }
}

async function members(options: StandardOptions): Promise<Result> {
  await using system = await joinExisting(options)
  const reports = await reportsOf(system)
  const silent = reports.filter((report) => report.state === 'unresponsive' && report.isCaller !== true)
  const [first] = silent
  if (first === undefined) return ok(reports.length === 0 ? 'none' : `${counted(reports.length, 'member')}, all answer`)
  const detail = `no answer from ${silent.map(({ name, pid, detail: why }) => `${name} (pid ${pid}: ${why})`).join(', ')}`
  const entry = system.members().find(({ id }) => id === first.name)
  const command = `cardumen kill ${shellWord(first.name)} --member --signal KILL`
  if (entry === undefined || hasLocalPid(system, entry)) return warn(detail, `Resume it, or end it: ${command}`)
  return warn(detail, `Only the user ${entry.user} on the host ${entry.host} can resume it or end it.`)
}

async function largeValues(options: StandardOptions): Promise<Result> {
  await using system = await joinExisting(options)
  const total = { count: 0, bytes: 0, lastDigest: '' }
  const incomplete = new Set<string>()
  using bar = new ProgressBar('verifying large values', 100)
  for await (const { digest, sizeBytes, holder, isFound } of system.internals.contents.verify()) {
    // Holds come in the order of their digests, which are spread evenly.
    bar.advanceTo(Math.floor((100 * Number.parseInt(digest.slice(0, 2), 16)) / 256))
    if (digest !== total.lastDigest) {
      total.count++
      total.bytes += sizeBytes
      total.lastDigest = digest
    }
    if (!isFound) incomplete.add(holder)
  }
  const store = await system.internals.contents.currentStore()
  if (incomplete.size > 0) {
    const first = store === 'disks' ? 'Start the hosts that are down, restore' : 'Restore'
    const next = `${first} a backup, or cancel these runs and remove these files.`
    return { result: 'fail', detail: `missing or damaged for ${someOf([...incomplete])}`, next }
  }
  const amount = total.count === 0 ? 'none' : `${counted(total.count, 'value')}, ${size(total.bytes)}`
  if (store === 'disks') return ok(amount)
  // Opening the store shows that this process can reach it, even if it has nothing yet.
  await (await system.internals.contents.shared)?.target()
  return ok(`${amount}; stored in ${store === 'database' ? 'the database' : store}`)
}

async function durableRows(options: StandardOptions): Promise<Result> {
  await using system = await joinExisting(options)
  const rows = await Array.fromAsync(unreadableRows(system.internals.member))
  const damaged = rows.filter(({ code }) => code === 'state-damaged').map(({ row }) => row)
  const next = 'Restore a backup, or list and remove them with "cardumen work damaged".'
  if (damaged.length > 0) return { result: 'fail', detail: `damaged rows: ${someOf(damaged)}`, next }
  if (rows.length > 0)
    return warn(`a newer version wrote ${someOf(rows.map(({ row }) => row))}`, 'Upgrade cardumen on every host.')
  return ok('all rows can be read')
}

/**
 * Reports the system's problems as warnings, since `doctor` fails only if members could not run. It leaves out the
 * engine and silent members, which earlier checks cover.
 */
async function* problems(options: StandardOptions): AsyncGenerator<Finding> {
  let found: readonly Problem[] | undefined
  const look = async (): Promise<Result> => {
    await using system = await joinExisting(options)
    await using surveyor = new Surveyor(system.stateFolder, system)
    found = (await surveyor.survey()).problems.filter(({ kind }) => !isAboutEngine(kind) && kind !== 'member-silent')
    return ok('none')
  }
  const [whole] = await Array.fromAsync(checked('problems', look))
  if (whole !== undefined && (found?.length ?? 0) === 0) yield whole
  for (const each of found ?? [])
    yield {
      check: 'problems',
      ...warn(
        `${headingOf(each)}. ${each.why}`,
        `${each.next} ${withPlace(each, options)
          .commands.map((command) => `"${command}"`)
          .join(', ')}`.trim(),
      ),
    }
}

function logs(folder: string): Result {
  const logFolder = joinPath(folder, 'logs')
  const files = existsSync(logFolder) ? readdirSync(logFolder) : []
  const bytes = files.reduce(
    (sum, file) => sum + (statSync(joinPath(logFolder, file), { throwIfNoEntry: false })?.size ?? 0),
    0,
  )
  const detail = `${counted(files.length, 'file')}, ${size(bytes)}, in ${logFolder}`
  if (bytes <= logBytesMax) return ok(files.length === 0 ? 'none' : detail)
  return warn(
    detail,
    `The logs are large. Delete them when nothing is running: rm ${joinPath(shellWord(logFolder), '*')}`,
  )
}

/** The folders that `mkdir -p` would create, the deepest first. */
function missingFolders(folder: string): string[] {
  const parent = dirname(folder)
  return existsSync(folder) || parent === folder ? [] : [folder, ...missingFolders(parent)]
}
