/**
 * Finds source files that depend on each other, for the boundary check.
 *
 * The linter already refuses cycles of values. This also counts imports of types and dynamic imports, because a reader has to
 * follow those too.
 */
import { importsOf, type SourceFile } from './source-files.ts'

type Imports = ReadonlyMap<string, ReadonlySet<string>>

/** The most files that may reach each other through their imports. */
const cycleFilesMax = 20

/** Returns one sentence for each pair of files that import each other, and one for each cycle that is too large. */
export function cycleViolations(files: readonly SourceFile[]): readonly string[] {
  const imports = importsAmong(files)
  const pairs = [...imports].flatMap(([path, targets]) =>
    [...targets]
      .filter((target) => path !== target && imports.get(target)?.has(path) === true)
      .map((target) => `${path}: it and ${target} import each other`),
  )
  const large = cyclesOf(imports)
    .filter((cycle) => cycle.length > cycleFilesMax)
    .map((cycle) => `${cycle[0]}: it is in a cycle of ${cycle.length} files, over the limit of ${cycleFilesMax}`)
  return [...pairs, ...large]
}

/** Returns the number of files in the largest cycle. */
export function largestCycleOf(files: readonly SourceFile[]): number {
  return Math.max(...cyclesOf(importsAmong(files)).map((cycle) => cycle.length))
}

function importsAmong(files: readonly SourceFile[]): Imports {
  const sources = files.filter(({ path }) => path.startsWith('src/'))
  return new Map(sources.map((file) => [file.path, new Set(importsOf(file))]))
}

/** Returns the strongly connected components of the graph, by Tarjan's algorithm. */
function cyclesOf(imports: Imports): readonly (readonly string[])[] {
  const cycles: string[][] = []
  const open: string[] = []
  /** The position of each visited file in `open`, or Infinity once its component is complete. */
  const positions = new Map<string, number>()
  const visit = (path: string): number => {
    const position = open.push(path) - 1
    positions.set(path, position)
    let lowest = position
    for (const target of imports.get(path) ?? []) lowest = Math.min(lowest, positions.get(target) ?? visit(target))
    if (lowest === position) {
      const cycle = open.splice(position)
      for (const each of cycle) positions.set(each, Infinity)
      cycles.push(cycle.toSorted())
    }
    return lowest
  }
  for (const path of imports.keys()) if (!positions.has(path)) visit(path)
  return cycles
}
