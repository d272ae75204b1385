/**
 * `cardumen tree`: draws a directory and everything below it, in the order of names.
 *
 * A directory is recognised by its number, whatever its path, and is entered only once; elsewhere, its line refers to the
 * place where it was drawn. So links and cycles end. A directory that is unreadable through one path, or too deep, gets a
 * line there, and may be drawn under another path. Directories of other servers have no number here, and are treated as
 * ordinary names.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import type { Row } from '../../services/directory/changes.ts'
import type { System } from '../../services/system.ts'
import { argument, type CommandDefinition, option, type StandardOptions, wholeNumber } from '../command.ts'
import { fileOf, meantRowPath } from '../files/typed-paths.ts'
import { joinExisting } from '../joined.ts'
import { checkedPath, pathWithin } from '../path-text.ts'
import { note, outputDrained, print, styled } from '../terminal.ts'
import { counted, size } from '../units.ts'

interface Options extends StandardOptions {
  readonly depth?: number
}

const depthMax = 1_000

export const treeCommand: CommandDefinition = {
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
  async run(options: Options, given: string) {
    checkedPath(given)
    await using system = await joinExisting(options)
    const path = await meantRowPath(system, given)
    let directories = 0
    let names = 0
    for await (const { branches, name, isDirectory, remark } of treeOf(system, path, options.depth ?? depthMax)) {
      const isBelow = branches !== ''
      if (isBelow) names++
      if (isBelow && isDirectory) directories++
      print(`${styled('dim', branches)}${name}${remark === undefined ? '' : styled('dim', `  ${remark}`)}`)
      await outputDrained()
    }
    note(`${counted(names, 'name')}, including ${counted(directories, 'directory', 'directories')}.`)
  },
}

interface TreeLine {
  /** The lines of the drawing before the name; empty for the first directory. */
  readonly branches: string
  readonly name: string
  readonly isDirectory: boolean
  /** The size of a file, or why nothing is drawn below a directory. */
  readonly remark?: string | undefined
}

interface Walk {
  readonly system: System
  readonly depthMax: number
  /** Maps the number of each drawn directory to its path. */
  readonly drawn: Map<number, string>
}

interface Place {
  readonly path: string
  readonly depth: number
  /** The prefix of the lines below it. */
  readonly indentation: string
}

/** @throws CardumenError if the first directory cannot be listed. */
async function* treeOf(system: System, path: string, depthMax: number): AsyncGenerator<TreeLine> {
  const { capability } = path === '/' ? system.directory : await system.directory.lookup(path)
  const walk: Walk = { system, depthMax, drawn: new Map([[Capability.partsOf(capability).object, path]]) }
  const rows = system.directory.list(path, { capabilities: true })
  const first = await rows.next()
  yield { branches: '', name: path, isDirectory: true }
  yield* below(walk, { path, depth: 1, indentation: '' }, first, rows)
}

async function* below(
  walk: Walk,
  place: Place,
  first: IteratorResult<Row, unknown>,
  rows: AsyncGenerator<Row>,
): AsyncGenerator<TreeLine> {
  for (let next = first; next.done !== true; ) {
    const { name, directory, capabilities } = next.value
    next = await rows.next()
    const isLast = next.done === true
    const branches = place.indentation + (isLast ? '└── ' : '├── ')
    const inside = {
      path: pathWithin(place.path, name),
      depth: place.depth + 1,
      indentation: place.indentation + (isLast ? '    ' : '│   '),
    }
    if (directory === undefined) {
      const file = await fileOf(walk.system, capabilities?.[0])
      yield { branches, name, isDirectory: false, remark: file && size(file.sizeBytes) }
    } else yield* directoryLines(walk, inside, { branches, name: `${name}/`, isDirectory: true }, directory)
  }
}

async function* directoryLines(walk: Walk, place: Place, line: TreeLine, directory: number): AsyncGenerator<TreeLine> {
  const { path, depth } = place
  const drawnAs = walk.drawn.get(directory)
  if (drawnAs !== undefined) {
    const remark = isAbove(drawnAs, path) ? `a cycle: this is ${drawnAs}` : `the same as ${drawnAs}`
    yield { ...line, remark }
    return
  }
  if (depth > walk.depthMax) {
    yield line
    return
  }
  const rows = walk.system.directory.list(path, { capabilities: true })
  const first = await begun(rows)
  if (typeof first === 'string') yield { ...line, remark: `(${first})` }
  else {
    walk.drawn.set(directory, path)
    yield line
    yield* below(walk, place, first, rows)
  }
}

/** Returns the first row, or an error code if the directory cannot be read. */
async function begun(rows: AsyncGenerator<Row>): Promise<IteratorResult<Row, unknown> | string> {
  try {
    return await rows.next()
  } catch (error) {
    if (isCardumenError(error)) return error.code
    throw error
  }
}

function isAbove(folder: string, path: string): boolean {
  return folder === '/' || path.startsWith(`${folder}/`)
}
