/** Suite `files`: creating and reading files beside bare Node, and a system with a million of them. */
import { randomBytes } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { mkdir, open, readFile, rename, writeFile } from 'node:fs/promises'
import { stripTypeScriptTypes } from 'node:module'
import { dirname, join as joinPath } from 'node:path'
import { Readable, Writable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { pathToFileURL } from 'node:url'
import { stageCode } from '../../scripts/package.ts'
import { defineService, join, type System } from '../../src/cardumen.ts'
import { needsEtcd } from '../../test/engines/fixtures/etcd.ts'
import { Machines } from '../../test/hosts/enrolment/fixtures/machines.ts'
import { figure } from '../harness/figure.ts'
import { afterLeadIn, type Call, measureLatency, measureThroughput } from '../harness/load.ts'
import { canObserve, residentMb } from '../harness/processes.ts'
import { Remote } from '../harness/remote.ts'
import { interleave } from '../harness/rounds.ts'
import { type Bound, type Context, inParts, type Suite, type SuiteResult } from '../harness/suite.ts'
import { measureHome } from './home/everyday.ts'
import { measureNumpy } from './home/numpy.ts'
import { measureWarmHome } from './home/warm.ts'
import type { MemberMethods } from './member-process.ts'
import { measureMount } from './mount.ts'
import { measureVenv } from './venv.ts'

const MIB = 2 ** 20
const SMALL_BYTES = 4_096
const LARGE_BYTES = 64 * MIB
const IN_FLIGHT = 16
const FOLDER_FILES = 10_000
const UPKEEP_TIMEOUT_MS = 600_000
const BARE_CREATE = 'write + fsync + rename'

type Code = typeof sources
const sources = {
  script: new URL('./member-process.ts', import.meta.url),
  entryPoint: new URL('../../src/cardumen.ts', import.meta.url),
}

export const filesSuite: Suite = inParts('files', 'creating, reading and listing files', {
  create: measureOneCopy,
  copies: measureTwoCopies,
  read: measureReads,
  transfer: measureTransfer,
  append: measureAppends,
  mount: measureMount,
  venv: measureVenv,
  home: measureHome,
  numpy: measureNumpy,
  warm: measureWarmHome,
  million: measureMillion,
})

async function measureOneCopy(context: Context): Promise<SuiteResult> {
  await using system = await join({ home: joinPath(context.diskFolder, 'state') })
  return await measureCreates(context, system, 'one copy', {
    'without a path': { atLeast: 0.45, goal: 0.6 },
    'with a path': { atLeast: 0.25, goal: 0.6 },
  })
}

async function measureTwoCopies(context: Context): Promise<SuiteResult> {
  if (typeof needsEtcd.skip === 'string') return { rows: [], skipped: [needsEtcd.skip], raw: undefined }
  await using machines = new Machines()
  const a = await machines.init()
  await machines.join('b', 1)
  await using system = await join({ home: a.home })
  return await measureCreates(context, system, 'two copies on two hosts', {
    'without a path': { atLeast: 0.17, goal: 0.25 },
    'with a path': { atLeast: 0.07, goal: 0.25 },
  })
}

async function measureCreates(
  context: Context,
  { files }: System,
  how: string,
  bounds: Record<string, Bound>,
): Promise<SuiteResult> {
  const { effort, progress, diskFolder } = context
  const bare = joinPath(diskFolder, 'bare')
  await mkdir(bare)
  await files.mkdir('/bench')
  const template = randomBytes(SMALL_BYTES)
  let count = 0
  // Equal contents would be stored once.
  const fresh = (): Buffer => {
    const bytes = Buffer.from(template)
    bytes.writeUInt32BE(++count)
    return bytes
  }
  const calls: Record<string, Call> = {
    [BARE_CREATE]: async () => {
      const bytes = fresh()
      const path = joinPath(bare, String(count))
      {
        await using file = await open(`${path}.new`, 'wx')
        await file.write(bytes)
        await file.sync()
      }
      await rename(`${path}.new`, path)
    },
    'without a path': () => files.create(fresh()),
    'with a path': () => files.put(`/bench/${count}`, fresh()),
  }
  const rounds = await interleave(Object.keys(calls), effort.rounds, progress, (name) =>
    afterLeadIn(effort.throughputMs, (ms) => measureThroughput(calls[name] as Call, IN_FLIGHT, ms, noCpu)),
  )
  const rows = Object.entries(bounds).map(([name, bound]) =>
    figure(rounds, name, {
      what: `4 KiB files, ${how}, ${name}`,
      unit: 'files/s',
      value: ({ callsPerSecond }) => callsPerSecond,
      floor: [BARE_CREATE, bound],
    }),
  )
  return { rows, skipped: [], raw: Object.fromEntries(rounds) }
}

async function measureReads({ effort, progress, folder, diskFolder }: Context): Promise<SuiteResult> {
  await using other = memberAt(folder)
  await other.request('serve', 'null')
  await using system = await join({ home: folder })
  const { files } = system
  const onDisk = joinPath(diskFolder, 'large')
  await writeFile(onDisk, randomBytes(LARGE_BYTES))
  await files.put('/large', { file: onDisk })
  const { capability } = await files.put('/small', randomBytes(SMALL_BYTES))
  const drain = (source: Readable): Promise<void> => pipeline(source, new Writable({ write: (_, __, done) => done() }))
  const client = system.open(defineService('null', { nothing: {} }))
  const calls: Record<string, Call> = {
    'bare pipe': () => drain(createReadStream(onDisk)),
    'bare pipe, 1 MiB pieces': () => drain(createReadStream(onDisk, { highWaterMark: MIB })),
    stream: () => drain(Readable.from(files.stream('/large'))),
    'null call': () => client.nothing(),
    'by capability': () => files.read(capability),
    'by path': () => files.read('/small'),
  }
  const rounds = await interleave(Object.keys(calls), effort.rounds, progress, (name) =>
    afterLeadIn(effort.latencyMs, (ms) => measureLatency(calls[name] as Call, ms, noCpu)),
  )
  const small = { unit: 'us', value: ({ medianUs }: { readonly medianUs: number }) => medianUs }
  const rows = [
    figure(rounds, 'stream', {
      what: 'a warm file of 64 MiB, verified',
      unit: 'MiB/s',
      value: ({ medianUs }) => LARGE_BYTES / MIB / (medianUs / 1e6),
      floor: ['bare pipe', { atLeast: 0.6 }],
      peers: ['bare pipe, 1 MiB pieces'],
    }),
    figure(rounds, 'by capability', {
      ...small,
      what: 'a warm file of 4 KiB, by capability',
      floor: ['null call', { atMost: 2 }],
    }),
    figure(rounds, 'by path', { ...small, what: 'a warm file of 4 KiB, by path', floor: 'null call' }),
  ]
  return { rows, skipped: [], raw: Object.fromEntries(rounds) }
}

/** Each round reads the whole file from the memory of another process, which serves the files. */
async function measureTransfer({ effort, progress, folder }: Context): Promise<SuiteResult> {
  await using server = memberAt(folder)
  await server.request('serveFiles', undefined)
  await using system = await join({ home: folder })
  await system.files.put('/file', randomBytes(4 * MIB))
  const ways = {
    whole: { transfer: 'whole' },
    'blocks of 8 KiB': { transfer: 'remote' },
    'blocks of 64 KiB': { transfer: 'remote', blockBytes: 65_536 },
  } as const
  const readOf = (name: string) => async (): Promise<void> => {
    await using file = await system.files.open('/file', { ...ways[name as keyof typeof ways], cache: 'server-memory' })
    await file.read()
  }
  const rounds = await interleave(Object.keys(ways), effort.rounds, progress, (name) =>
    afterLeadIn(effort.latencyMs, (ms) => measureLatency(readOf(name), ms, noCpu)),
  )
  const row = figure(rounds, 'whole', {
    what: 'a file of 4 MiB, whole against block by block',
    unit: 'MiB/s',
    value: ({ medianUs }) => 4 / (medianUs / 1e6),
    floor: ['blocks of 8 KiB', { atLeast: 3 }],
    peers: ['blocks of 64 KiB'],
  })
  return { rows: [row], skipped: [], raw: Object.fromEntries(rounds) }
}

/** Each round appends 1 MB in 80 versions, so it includes the merging of layers. */
async function measureAppends({ effort, progress, diskFolder }: Context): Promise<SuiteResult> {
  const appends = 80
  const megabytes = { '10 MB': 10, '1 GB': 1_000 }
  await using system = await join({ home: joinPath(diskFolder, 'state') })
  const { counts } = await system.internals.files.store()
  const piece = randomBytes(1e6)
  for (const [name, length] of Object.entries(megabytes))
    await system.files.put(
      `/${name}`,
      Array.from({ length }, () => piece),
    )
  const rounds = await interleave(Object.keys(megabytes), effort.rounds, progress, async (name) => {
    await system.files.copy(`/${name}`, '/log')
    await using log = await system.files.open('/log', { mode: 'write' })
    const before = { ms: performance.now(), bytes: counts.writtenBytes }
    for (let count = 0; count < appends; count++) await log.append(randomBytes(12_500))
    return { ms: (performance.now() - before.ms) / appends, storedMb: (counts.writtenBytes - before.bytes) / 1e6 }
  })
  const rows = [
    figure(rounds, '1 GB', {
      what: 'an append of 12.5 kB to 1 GB',
      unit: 'ms',
      value: ({ ms }) => ms,
      floor: ['10 MB', { atMost: 1.5 }],
    }),
    figure(rounds, '1 GB', {
      what: 'contents stored by 80 of them',
      unit: 'MB',
      value: ({ storedMb }) => storedMb,
      floor: ['10 MB', { atMost: 1 }],
    }),
  ]
  return { rows, skipped: [], raw: Object.fromEntries(rounds) }
}

/** The member that lists also serves the directory. */
async function measureMillion({ effort, progress, diskFolder }: Context): Promise<SuiteResult> {
  const folders = effort.isQuick ? 3 : 100
  {
    await using filler = memberAt(diskFolder)
    for (let index = 0; index < folders; index++) {
      progress.say(`filling folder ${index + 1}/${folders}`)
      await filler.request('fill', { folder: `/${index}`, count: FOLDER_FILES })
    }
  }
  const compiled = await compile(joinPath(diskFolder, 'package'))
  progress.say('upkeep')
  const upkeep = effort.isQuick ? [] : await measureUpkeep(diskFolder, compiled)
  await using member = memberAt(diskFolder, compiled)
  await member.request('put', '/one-more')
  let listed = 0
  const list = async (way: string): Promise<number> => {
    const { count, ms } = await member.request('list', { folder: `/${listed++ % folders}`, way })
    if (count !== FOLDER_FILES) throw new Error(`${count} files were listed`)
    return ms
  }
  await list('capabilities')
  const names = await interleave(['names', 'capabilities'], effort.rounds, progress, list)
  const memoryMb = canObserve ? residentMb(member.pid) : undefined
  const rounds = new Map([...names, ...(await interleave(['stat'], effort.rounds, progress, list))])
  const among = `among ${(folders * FOLDER_FILES).toLocaleString('en')} files`
  const time = { unit: 'ms', value: Number }
  const rows = [
    figure(rounds, 'names', {
      ...time,
      what: `a folder of 10,000 is listed, ${among}`,
      bound: { atMost: 240, goal: 100 },
    }),
    figure(rounds, 'capabilities', { ...time, what: 'the same with capabilities', bound: { atMost: 240, goal: 100 } }),
    figure(rounds, 'stat', { ...time, what: 'the same with sizes and times' }),
  ]
  if (memoryMb === undefined) return { rows, skipped: ['memory: needs Linux'], raw: undefined }
  rows.push(
    { what: 'memory of that member', unit: 'MB', value: memoryMb, bound: { atMost: 200, goal: 150 } },
    { what: 'the same after the listings with sizes', unit: 'MB', value: residentMb(member.pid) },
    ...upkeep,
  )
  return { rows, skipped: [], raw: Object.fromEntries(rounds) }
}

async function measureUpkeep(home: string, compiled: Code): Promise<SuiteResult['rows']> {
  await using member = memberAt(home, compiled)
  const delayMs = await member.request('keepUp', undefined, UPKEEP_TIMEOUT_MS)
  if (!canObserve) return []
  return [
    {
      what: 'memory of a member that has swept, collected and repaired',
      unit: 'MB',
      value: residentMb(member.pid),
      bound: { atMost: 200, goal: 150 },
    },
    { what: 'the longest delay of its event loop', unit: 'ms', value: delayMs },
  ]
}

/** A process that loads any TypeScript keeps Node's compiler for it in memory. */
async function compile(folder: string): Promise<Code> {
  await stageCode(folder)
  for (const name of ['files/member-process', 'harness/answer']) {
    const source = await readFile(new URL(`../${name}.ts`, import.meta.url), 'utf8')
    await mkdir(dirname(joinPath(folder, name)))
    await writeFile(joinPath(folder, `${name}.mjs`), stripTypeScriptTypes(source).replaceAll(".ts'", ".mjs'"))
  }
  const urlOf = (path: string): URL => pathToFileURL(joinPath(folder, path))
  return { script: urlOf('files/member-process.mjs'), entryPoint: urlOf('dist/cardumen.js') }
}

function memberAt(home: string, { script, entryPoint }: Code = sources): Remote<MemberMethods> {
  return new Remote(script, { home, entryPoint: entryPoint.href })
}

function noCpu(): Promise<number> {
  return Promise.resolve(0)
}
