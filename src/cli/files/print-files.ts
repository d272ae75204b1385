/** What `cat`, `get … -`, `stat` and `du` print. Each resolves to the exit code. */
import process from 'node:process'
import { plusJoined } from '../../admin/rights-text.ts'
import { followLinks } from '../../admin/symbolic-links.ts'
import { size } from '../../admin/units.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { shownPathOf } from '../../files/storage/inspect.ts'
import type { Stat } from '../../files/storage/interface.ts'
import type { System } from '../../system/system.ts'
import { printFacts, timeText } from '../shell/printed-facts.ts'
import { Failures, wrongKind } from '../shell/print-failure.ts'
import { type Column, tableOf } from '../shell/table.ts'
import { outputDrained, print } from '../shell/terminal.ts'
import { allMatchesOf } from '../shell/typed-paths.ts'
import { storedSources } from './stored-sources.ts'

export interface Range {
  /** From the end of the file if negative. */
  readonly offset?: number
  readonly length?: number
}

export async function printFiles(
  system: System,
  given: readonly string[],
  { offset = 0, length }: Range,
): Promise<number> {
  const failures = new Failures()
  for (const path of (await allMatchesOf(system, given, failures)).paths) {
    await failures.attempt(path, async () => {
      const { stat: file } = await followLinks(system.files.withoutHashing(), path)
      if (file.kind !== 'file') throw wrongKind(path, file.kind === 'folder' ? 'a folder, not a file' : 'not a file')
      const start = offset < 0 ? Math.max(0, file.sizeBytes + offset) : offset
      for await (const piece of system.files.stream(file.capability, { offset: start, sizeBytes: length })) {
        process.stdout.write(piece)
        await outputDrained()
      }
    })
  }
  return failures.exitCode
}

export async function printStats(system: System, given: readonly string[], isJson: boolean): Promise<number> {
  const failures = new Failures()
  let isFirst = true
  for (const path of (await allMatchesOf(system, given, failures)).paths) {
    await failures.attempt(path, async () => {
      const stat = await system.files.stat(path)
      if (!isJson && !isFirst) print('')
      isFirst = false
      printStat(isJson ? path : await shownPathOf(system.directory, path), stat, isJson)
      await outputDrained()
    })
  }
  return failures.exitCode
}

function printStat(path: string, stat: Stat, isJson: boolean): void {
  const { kind, version, modifiedMs } = stat
  const { sizeBytes, digest, copies } = stat.kind === 'file' ? stat : {}
  const rights = plusJoined(stat.capability.rights)
  if (isJson) return print(JSON.stringify({ path, kind, sizeBytes, modifiedMs, digest, copies, rights, version }))
  printFacts([
    ['path', path],
    ['kind', kind],
    [
      'size',
      sizeBytes === undefined ? undefined : `${size(sizeBytes)}${sizeBytes < 1_000 ? '' : ` (${sizeBytes} bytes)`}`,
    ],
    kind === 'file' ? ['modified', timeText(modifiedMs)] : ['entered', version > 0 ? timeText(modifiedMs) : undefined],
    ['sha256', digest],
    ['copies', copies?.toString()],
    ['rights', rights],
    ['version', version > 0 ? String(version) : undefined],
  ])
}

interface Sum {
  readonly path: string
  files: number
  sizeBytes: number
}

const sumColumns: readonly Column<Sum>[] = [
  { title: 'SIZE', align: 'right', cell: ({ sizeBytes }) => size(sizeBytes) },
  { title: 'FILES', align: 'right', cell: ({ files }) => String(files) },
  { title: 'PATH', cell: ({ path }) => path },
]

export async function printSums(
  system: System,
  given: readonly string[],
  depth: number,
  isJson: boolean,
): Promise<number> {
  const failures = new Failures()
  const sums: Sum[] = []
  /** The sums of the folders around the current source, from the outermost on. */
  let open: Sum[] = []
  const { paths } = await allMatchesOf(system, given, failures)
  for await (const source of storedSources(paths, { files: system.files.withoutHashing(), recursive: true })) {
    if (source.kind === 'failure') {
      // Other objects, and further names of a folder, have no size to add.
      if (!isCardumenError(source.error, 'wrong-kind')) failures.add(source.path, source.error)
      continue
    }
    const level = source.below === '' ? 0 : source.below.split('/').length
    open = open.slice(0, level)
    if (level === 0 || (source.kind === 'folder' && level <= depth)) {
      const sum = {
        path: isJson ? source.path : await shownPathOf(system.directory, source.path),
        files: 0,
        sizeBytes: 0,
      }
      open.push(sum)
      sums.push(sum)
    }
    if (source.kind !== 'file') continue
    for (const sum of open) {
      sum.files++
      sum.sizeBytes += source.sizeBytes
    }
  }
  if (isJson) for (const sum of sums) print(JSON.stringify(sum))
  else if (sums.length > 0) print(tableOf(sumColumns, sums))
  return failures.exitCode
}
