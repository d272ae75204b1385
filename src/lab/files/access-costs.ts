/**
 * Runs one workload through `system.files` of whole simulated members, once for each semantics, way of transfer, cache and
 * write policy. It counts messages, and compares what each read returns with the last write.
 *
 * Each member has its own host: one serves the directory and the files, one writes, one reads. No fault
 * occurs, and the seed is fixed.
 */
import { assert } from '../../base/assert.ts'
import type { TraceEvent } from '../../platform/trace.ts'
import type { Files } from '../../files/storage/interface.ts'
import type { VirtualEngine } from '../../simulator/engine/virtual-engine.ts'
import { memberScenario } from '../../simulator/members/member-scenario.ts'
import type { World } from '../../simulator/members/world.ts'
import type { Macrotask } from '../../simulator/scenario.ts'
import { planOf } from '../../simulator/search/seed-plans.ts'
import type { Comparison } from '../protocol/subject.ts'

const path = '/file'
const fileBytes = 32_768
const writeCount = 8
/** The time between two writes. The reader reads at its end. */
const stepMs = 200
/** How long a write is delayed, and how long a version is used without a check. */
const delayMs = 500
/** Acknowledgements and probes are left out: their number depends on timing, and not on the way of access. */
const countedTypes = ['REQ', 'REP', 'ITM']

type OpenFileOptions = NonNullable<Parameters<Files['open']>[1]>
type Handle = Awaited<ReturnType<Files['open']>>

/** Each write sets the first byte to its own number. `steps` makes all of them, and the file is closed after it. */
type Writing = (files: Files, steps: (write: (number: number) => Promise<void>) => Promise<void>) => Promise<void>

interface Way {
  readonly name: string
  readonly reader: OpenFileOptions
  readonly writing: Writing
}

interface Traffic {
  messages: number
  bytes: number
}

export async function accessCosts(macrotask: Macrotask): Promise<Comparison[]> {
  const unix = (name: string, writer: OpenFileOptions, reader: OpenFileOptions = {}): Way => ({
    name,
    reader,
    writing: throughHandle(writer),
  })
  const late = { accept: ['late-writes'] } as const
  const session = { semantics: 'session' } as const
  const caches = ['none', 'server-memory', 'client-disk', 'client-memory'] as const
  const tables: readonly (readonly [title: string, column: string, readonly Way[]])[] = [
    [
      `A file of ${fileBytes / 1_024} KiB gets ${writeCount} small writes. A member that has it open reads 16 bytes after each and after the writer's close, then twice opens it and reads it all. A stale read misses the last write.`,
      'semantics',
      [
        unix('unix', {}),
        { name: 'session', reader: session, writing: throughHandle(session) },
        { name: 'immutable', reader: { semantics: 'immutable' }, writing: asNewFile },
        { name: 'transaction', reader: {}, writing: inTransaction },
      ],
    ],
    [
      'The same with UNIX semantics, for each way to keep caches consistent',
      'writes',
      [
        unix('write-through', { writes: 'write-through' }),
        unix('the same, maxAgeMs', {}, { maxAgeMs: delayMs, accept: ['stale-reads'] }),
        unix('delayed', { writes: 'delayed', delayMs, ...late }),
        unix('on-close', { writes: 'on-close', ...late }),
        unix('central', { writes: 'central' }, { writes: 'central' }),
      ],
    ],
    [
      "The same with session semantics, for each of the reader's ways of transfer and caches",
      'transfer, cache',
      (['whole', 'remote'] as const).flatMap((transfer) =>
        caches.map((cache) => ({
          name: `${transfer}, ${cache}`,
          reader: { ...session, transfer, cache },
          writing: throughHandle(session),
        })),
      ),
    ],
  ]
  const comparisons: Comparison[] = []
  for (const [title, column, ways] of tables) {
    const rows: (string | number)[][] = []
    for (const way of ways) rows.push(await rowOf(way, macrotask))
    comparisons.push({
      title,
      columns: [column, 'messages', 'KiB', 'engine', 'stale: open', 'closed', 'reopened'],
      rows,
    })
  }
  return comparisons
}

function throughHandle(options: OpenFileOptions): Writing {
  return async (files, steps) => {
    await using file = await files.open(path, { ...options, mode: 'write' })
    await steps((number) => file.write(0, Uint8Array.of(number)))
  }
}

/** An immutable file cannot change, so a new one takes its name. */
const asNewFile: Writing = async (files, steps) => {
  const file = await files.open(`${path}.new`, { semantics: 'immutable', mode: 'write' })
  await file.write(0, await files.read(path))
  await steps((number) => file.write(0, Uint8Array.of(number)))
  await file.close()
  await files.move(`${path}.new`, path, { overwrite: true })
}

const inTransaction: Writing = (files, steps) =>
  files.transaction(async (transaction) => {
    const bytes = await transaction.read(path)
    await steps((number) => transaction.put(path, bytes.with(0, number)))
  })

async function rowOf(way: Way, macrotask: Macrotask): Promise<(string | number)[]> {
  const traffic: Traffic = { messages: 0, bytes: 0 }
  const row: (string | number)[] = [way.name]
  const options = { name: 'file-access', members: ['server', 'writer', 'reader'], hosts: 3 }
  const scenario = memberScenario(options, async (world) => {
    await world.on('server', async ({ files }) => {
      await files.put(path, new Uint8Array(fileBytes), { copies: 1 })
      // The member that first reads through a handle becomes the server of files.
      await using file = await files.open(path, { cache: 'none' })
      await file.read()
    })
    // The first call of a member also finds servers and keys.
    for (const name of world.names) await world.on(name, ({ files }) => files.stat(path))
    const before = { ...traffic, requests: engineRequests(world) }
    const stale = await staleReads(world, way)
    const kibibytes = Math.round((traffic.bytes - before.bytes) / 1_024)
    row.push(traffic.messages - before.messages, kibibytes, engineRequests(world) - before.requests, ...stale)
  })
  const onTrace = (event: TraceEvent): void => count(traffic, event)
  const { violations } = await scenario.run(planOf(scenario, 1, { faults: 'none' }), { macrotask, onTrace })
  assert(violations.length === 0, `the workload ends with ${way.name}: ${violations[0]?.text}`)
  return row
}

/** Counts them while the writer has the file open, after its close, and after the reader has opened the file again. */
async function staleReads(world: World, { reader, writing }: Way): Promise<(string | number)[]> {
  let written = 0
  const open = () => world.on('reader', ({ files }) => files.open(path, reader))
  const staleIn = async (file: Handle, sizeBytes = 16): Promise<number> =>
    Number((await world.on('reader', () => file.read({ sizeBytes })))[0] !== written)
  let opening: Promise<Handle> | undefined
  let opened: Handle | undefined
  let whileOpen: number | undefined
  await world.on('writer', ({ files }) =>
    writing(files, async (write) => {
      // With central control this waits for the writer's close.
      opening = open().then((file) => (opened = file))
      await world.sleep(stepMs)
      while (written < writeCount) {
        const nextStep = world.sleep(stepMs)
        await write(++written)
        await nextStep
        if (opened !== undefined) whileOpen = (whileOpen ?? 0) + (await staleIn(opened))
      }
    }),
  )
  const first = await (opening ?? open())
  const afterClose = await staleIn(first)
  await first.close()
  let reopened = 0
  for (let count = 0; count < 2; count++) {
    await using file = await open()
    reopened += await staleIn(file, fileBytes)
  }
  return [whileOpen ?? 'waits', afterClose, reopened]
}

function count(traffic: Traffic, { member, effects }: TraceEvent): void {
  for (const effect of effects) {
    if (effect.kind !== 'send' || effect.to === member || !countedTypes.includes(effect.type)) continue
    traffic.messages++
    traffic.bytes += (effect.detail as { body?: { bytes: number } }).body?.bytes ?? 0
  }
}

function engineRequests(world: World): number {
  const engines = world.names.map((name) => world.system(name).internals.member.engine as VirtualEngine)
  return engines.reduce((sum, { connection }) => sum + connection.traffic.requests, 0)
}
