/**
 * `cardumen tree`: draws a directory and everything below it, in the order of names.
 *
 * A directory is recognised by its object, whatever its path, and is entered only once; elsewhere, its line refers to the
 * position where it was drawn. So links and cycles end. A directory that is unreadable through one path, or too deep,
 * gets a line there, and may be drawn under another path. An object that does not answer may be a directory too, so its
 * line says that it was not reached.
 */
import { type CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { isTemporaryFor } from '../../base/temporary-errors.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { fileNameOf, rowPathOf, shownNameOf, shownPathOf } from '../../files/storage/inspect.ts'
import type { Row } from '../../core/naming/directory/client.ts'
import type { System } from '../../system/system.ts'
import { argument, defineCommand, option, wholeNumber } from '../shell/command.ts'
import { identityOf, meantPath } from '../shell/typed-paths.ts'
import { joinExisting } from '../shell/joined.ts'
import { checkedPath, pathWithin } from '../../admin/path-text.ts'
import { note, outputDrained, print, styled } from '../shell/terminal.ts'
import { counted, size } from '../../admin/units.ts'

const depthMax = 1_000

export const treeCommand = defineCommand({
  name: 'tree',
  summary: 'draw a directory and everything below it',
  description:
    'Draws the directory and everything below it. A directory with several paths is drawn in full only once.',
  inputs: [
    argument('[path]', 'directory to start from', '/'),
    option('-d, --depth <n>', 'number of levels (default: all)', wholeNumber(1, depthMax)),
  ],
  examples: [
    ['cardumen tree', 'everything'],
    ['cardumen tree /services --depth 2', 'two levels of one directory'],
  ],
  async run(options, given: string) {
    checkedPath(given)
    await using system = await joinExisting(options)
    const path = await meantPath(system, given)
    let directories = 0
    let names = 0
    let missed = 0
    for await (const { branches, name, isDirectory, remark, isMissed } of treeOf(
      system,
      path,
      options.depth ?? depthMax,
    )) {
      const isBelow = branches !== ''
      if (isBelow) names++
      if (isMissed === true) missed++
      if (isBelow && isDirectory) directories++
      print(`${styled('dim', branches)}${name}${remark === undefined ? '' : styled('dim', `  ${remark}`)}`)
      await outputDrained()
    }
    note(`${counted(names, 'name')}, including ${counted(directories, 'directory', 'directories')}.`)
    if (missed > 0) note(`${counted(missed, 'name')} could not be reached; anything below is missing here.`)
  },
})

interface TreeLine {
  /** The lines of the drawing before the name; empty for the first directory. */
  readonly branches: string
  readonly name: string
  readonly isDirectory: boolean
  /** The size of a file, or why nothing is drawn below a directory. */
  readonly remark?: string | undefined
  readonly isMissed?: boolean
}

interface Walk {
  readonly system: System
  readonly depthMax: number
  /** Maps the identity of each drawn directory to its path. */
  readonly drawn: Map<string, string>
}

interface TreePosition {
  readonly path: string
  readonly rowPath: string
  readonly depth: number
  /** The prefix of the lines below it. */
  readonly indentation: string
}

/** @throws CardumenError if the first directory cannot be listed. */
async function* treeOf(system: System, path: string, depthMax: number): AsyncGenerator<TreeLine> {
  const { directory } = system
  const { capability } = path === '/' ? directory : await directory.lookup(rowPathOf(path))
  const walk: Walk = { system, depthMax, drawn: new Map([[identityOf(capability), path]]) }
  const rows = directory.list(rowPathOf(path), { capabilities: true })
  const first = await rows.next()
  yield { branches: '', name: await shownPathOf(directory, path), isDirectory: true }
  yield* below(walk, { path, rowPath: rowPathOf(path), depth: 1, indentation: '' }, first, rows)
}

async function* below(
  walk: Walk,
  position: TreePosition,
  first: IteratorResult<Row, unknown>,
  rows: AsyncGenerator<Row>,
): AsyncGenerator<TreeLine> {
  const { system } = walk
  for (let next = first; next.done !== true;) {
    const row = next.value
    const [capability] = row.capabilities ?? []
    const name = await shownNameOf(system.directory, position.path, row.name)
    next = await rows.next()
    const isLast = next.done === true
    const branches = position.indentation + (isLast ? '└── ' : '├── ')
    const inside = {
      path: pathWithin(position.path, fileNameOf(row.name)),
      rowPath: pathWithin(position.rowPath, row.name),
      depth: position.depth + 1,
      indentation: position.indentation + (isLast ? '    ' : '│   '),
    }
    const stat =
      row.isDirectory || capability === undefined
        ? undefined
        : await orFailure(system.files.withoutHashing().stat(capability))
    if (isCardumenError(stat))
      yield { branches, name, isDirectory: false, ...(isTemporaryFor('file', stat) && remarkOn(stat)) }
    else if (row.isDirectory || stat?.kind === 'folder')
      yield* directoryLines(walk, inside, { branches, name: `${name}/`, isDirectory: true }, capability)
    else yield { branches, name, isDirectory: false, remark: stat?.kind === 'file' ? size(stat.sizeBytes) : undefined }
  }
}

/** @param capability - undefined if the row grants nothing. */
async function* directoryLines(
  walk: Walk,
  position: TreePosition,
  line: TreeLine,
  capability: Capability | undefined,
): AsyncGenerator<TreeLine> {
  const { path, depth } = position
  const { directory } = walk.system
  const identity = capability === undefined ? path : identityOf(capability)
  const drawnAs = walk.drawn.get(identity)
  if (drawnAs !== undefined) {
    const shown = await shownPathOf(directory, drawnAs)
    yield { ...line, remark: isAbove(drawnAs, path) ? `a cycle: this is ${shown}` : `the same as ${shown}` }
    return
  }
  if (depth > walk.depthMax) {
    yield line
    return
  }
  const rows = directory.list(position.rowPath, { capabilities: true })
  const first = await orFailure(rows.next())
  if (isCardumenError(first)) yield { ...line, ...remarkOn(first) }
  else {
    walk.drawn.set(identity, path)
    yield line
    yield* below(walk, position, first, rows)
  }
}

function orFailure<Answer>(answer: Promise<Answer>): Promise<Answer | CardumenError> {
  return answer.catch((error: unknown) => (isCardumenError(error) ? error : Promise.reject(error)))
}

function remarkOn(error: CardumenError): Pick<TreeLine, 'remark' | 'isMissed'> {
  const isMissed = isTemporaryFor('file', error)
  return { remark: isMissed ? `(unreachable: ${error.code})` : `(${error.code})`, isMissed }
}

function isAbove(folder: string, path: string): boolean {
  return folder === '/' || path.startsWith(`${folder}/`)
}
