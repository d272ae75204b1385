/**
 * Decides which layers (`../../core/contents/layers.ts`) a version shares with its original, and what its new layer contains.
 *
 * The new layer has the changed ranges. It also absorbs each older layer that has become small beside those above it, as in
 * a log-structured merge tree. So the number of layers, and how often a byte is stored again, grow with the logarithm of the
 * bytes written. Overwritten and truncated ranges are left behind when their layer is absorbed.
 */
import { dataBytesOf } from '../../core/contents/client.ts'
import type { FileContents, Layer, Span } from '../../core/contents/interface.ts'
import type { Assembly } from './assembly.ts'

/** A layer is absorbed when those above it have this many times its bytes. */
const growthFactor = 3
/** A smaller layer costs more in rows than in bytes. */
const layerBytesMin = 4_096
/** A version's holds are written in one transaction. */
const layersMax = 48
/** A file of up to this size is stored whole. */
const smallFileBytesMax = 16_384
/** Holes that make up less of a file than this are not worth a layer. */
const holeShareMin = 1 / 16

export interface Layering {
  readonly shared: readonly Layer[]
  /** The ranges of the new layer, in order. */
  readonly written: readonly Span[]
}

/** @param spansOf - is called only for layers that are cut or absorbed. */
export async function planLayers(
  assembly: Assembly,
  original: readonly Layer[],
  spansOf: (layer: Layer) => Promise<readonly Span[]>,
): Promise<Layering> {
  const { sizeBytes } = assembly
  const { keptEnd, changed } = assembly.differences()
  const layers: Layer[] = []
  let sharedMax = changed.length === 0 ? layersMax : layersMax - 1
  for (const layer of original.filter(({ start }) => start < keptEnd)) {
    const cut = { ...layer, end: Math.min(layer.end, keptEnd) }
    const isMostlyCut = cut.end < layer.end && 2 * bytesIn(await spansOf(cut)) < dataBytesOf(layer)
    if (isMostlyCut) sharedMax = Math.min(sharedMax, layers.length)
    layers.push(cut)
  }
  const shared = layers.slice(0, Math.min(sharedMax, countWorthSharing(layers, bytesIn(changed), sizeBytes)))
  const absorbed = await Promise.all(layers.slice(shared.length).map(spansOf))
  const plan = { shared, written: unionOf([changed, ...absorbed].flat()) }
  if (isWhole(plan, sizeBytes)) return plan
  if (sizeBytes <= smallFileBytesMax) return rewriting(sizeBytes)
  if (shared.length > 0) return plan
  if (sizeBytes - bytesIn(plan.written) < holeShareMin * sizeBytes) return rewriting(sizeBytes)
  // Every file has a content, even one that is a single hole.
  return plan.written.length > 0 ? plan : rewriting(1)
}

export function rewriting(sizeBytes: number): Layering {
  return { shared: [], written: [{ start: 0, end: sizeBytes }] }
}

/** Whether the version is exactly one content, and so needs no layers. */
export function isWhole({ shared, written }: Layering, sizeBytes: number): boolean {
  const spans = [...shared, ...written]
  if (spans.length !== 1 || bytesIn(spans) !== sizeBytes) return false
  return shared.every((layer) => layer.indexEntries === 0 && layer.sizeBytes === sizeBytes)
}

export function layersOf({ digest, sizeBytes, layers }: FileContents): readonly Layer[] {
  return layers ?? [{ digest, sizeBytes, start: 0, end: sizeBytes, indexEntries: 0 }]
}

export function bytesIn(spans: readonly Span[]): number {
  return spans.reduce((sum, { start, end }) => sum + end - start, 0)
}

/** Sorts the spans, and joins those that touch. */
export function unionOf(spans: readonly Span[]): Span[] {
  const union: { readonly start: number; end: number }[] = []
  for (const { start, end } of [...spans].sort((left, right) => left.start - right.start)) {
    const last = union.at(-1)
    if (last !== undefined && start <= last.end) last.end = Math.max(last.end, end)
    else if (start < end) union.push({ start, end })
  }
  return union
}

function countWorthSharing(layers: readonly Layer[], changedBytes: number, fileBytes: number): number {
  let aboveBytes = layers.reduce((sum, layer) => sum + dataBytesOf(layer), changedBytes)
  if (aboveBytes > 2 * fileBytes) return 0
  if (changedBytes === 0) return layers.length
  for (const [count, layer] of layers.entries()) {
    if (aboveBytes <= layerBytesMin) return count
    aboveBytes -= dataBytesOf(layer)
    if (aboveBytes >= growthFactor * dataBytesOf(layer)) return count
  }
  return layers.length
}
