/** Suite `memory`: what a mapped file transfers, and regions beside a typed array and a bulk call. */
import { defineService, join } from '../../src/cardumen.ts'
import { figure } from '../harness/figure.ts'
import { Remote } from '../harness/remote.ts'
import { interleave } from '../harness/rounds.ts'
import { type Context, inParts, type Suite, type SuiteResult } from '../harness/suite.ts'
import type { OwnerMethods } from './owner-process.ts'

const MIB = 2 ** 20
const SEGMENT_BYTES = 32 * MIB
const PAGE_BYTES = 65_536
const RESIDENT_PASSES = 4

export const memorySuite: Suite = inParts('memory', 'segments, regions and mapped files', {
  file: measureFile,
  pages: measurePages,
})

/** Counts what the pager asks of the contents, which move between hosts in the same blocks. */
async function measureFile({ effort, diskFolder }: Context): Promise<SuiteResult> {
  await using system = await join({ home: diskFolder })
  const blocks = effort.isQuick ? 128 : 1_024
  const block = new Uint8Array(MIB).fill(1)
  await system.files.put('/large', Array<Uint8Array>(blocks).fill(block), { durability: 'written' })
  await using region = await system.map('/large')
  const start = Math.floor(region.sizeBytes / 3)
  const end = start + Math.floor(region.sizeBytes / 100)
  for (let at = start; at < end; at += 4_096) await region.view(Uint8Array, at, Math.min(end, at + 4_096))
  const value = (100 * (await region.stats()).fetchedBytes) / region.sizeBytes
  const what = `fetched to read 1 % of a mapped file of ${blocks} MiB, in a row`
  return {
    rows: [{ what, unit: '%', value, bound: effort.isQuick ? undefined : { atMost: 2 } }],
    skipped: [],
    raw: undefined,
  }
}

async function measurePages({ effort, progress, folder }: Context): Promise<SuiteResult> {
  const script = new URL('./owner-process.ts', import.meta.url)
  await using owner = new Remote<OwnerMethods>(script, { home: folder, sizeBytes: SEGMENT_BYTES })
  await owner.request('create', '/resident')
  await using system = await join({ home: folder })
  await using resident = await system.map('/resident', { paging: 'whole' })
  const plain = (await resident.view(Int32Array)).slice()
  const bulk = system.open(defineService('bulk', { get: { raw: true } }))
  let segments = 0
  const scan = (elements: () => Promise<Readonly<Int32Array>>): Promise<number> =>
    rateOf(RESIDENT_PASSES * SEGMENT_BYTES, async () => {
      for (let pass = 0; pass < RESIDENT_PASSES; pass++) sumOf(await elements())
    })
  const ways: Record<string, () => Promise<number>> = {
    'typed array': () => scan(() => Promise.resolve(plain)),
    resident: () => scan(() => resident.view(Int32Array)),
    'bulk call': () => rateOf(SEGMENT_BYTES, () => bulk.get(new Uint8Array(0))),
    async faults() {
      await owner.request('create', `/${++segments}`)
      const segment = await system.segments.open(`/${segments}`)
      await using region = await system.map(segment)
      const rate = await rateOf(SEGMENT_BYTES, async () => {
        for (let at = 0; at < SEGMENT_BYTES; at += PAGE_BYTES) await region.view(Uint8Array, at, at + PAGE_BYTES)
      })
      await segment.destroy()
      return rate
    },
  }
  for (const warmUp of Object.values(ways)) await warmUp()
  const rounds = await interleave(
    Object.keys(ways),
    effort.rounds,
    progress,
    (name) => ways[name]?.() as Promise<number>,
  )
  const rate = { unit: 'MiB/s', value: Number }
  const rows = [
    figure(rounds, 'resident', {
      ...rate,
      what: 'resident pages are summed',
      floor: ['typed array', { atLeast: 0.8, goal: 0.9 }],
    }),
    figure(rounds, 'faults', {
      ...rate,
      what: '32 MiB of another process, page by page',
      floor: ['bulk call', { atLeast: 0.2, goal: 0.5 }],
    }),
  ]
  return { rows, skipped: [], raw: Object.fromEntries(rounds) }
}

async function rateOf(sizeBytes: number, work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await work()
  return sizeBytes / MIB / ((performance.now() - startMs) / 1_000)
}

function sumOf(elements: Readonly<Int32Array>): number {
  let sum = 0
  for (let at = 0; at < elements.length; at++) sum = (sum + (elements[at] as number)) | 0
  return sum
}
