/**
 * Writes the commands of docs/reference/command-line.md from the definitions that `--help` prints.
 *
 * A marker names the commands that stand at its place, so the page decides their order and can add to each.
 */
import { Argument, type Option } from 'commander'
import { commands } from '../../src/cli/command-line.ts'
import type { CommandDefinition } from '../../src/cli/shell/command.ts'
import { fillMarkers } from './markers.ts'

const page = 'docs/reference/command-line.md'

/** The page's own table has these. */
const usualExitCodes =
  /^0 done, (?:2 wrong usage, 3 there is no system\.$)?|, 2 wrong usage, 3 there is no system(?=\.$)/g

/** Fewer arguments and options are written as a list. */
const tableRowsMin = 5

/** The commands that run, by their full names, such as "cap show". */
const definitions = new Map(commands.flatMap((command) => leavesOf(command, '')))

/** Notes that several commands have. They are printed once, at the marker "shared notes". */
const sharedNotes = new Set(
  [...definitions.values()].flatMap(({ notes = [] }) => notes).filter((note, at, all) => all.indexOf(note) !== at),
)

/** @throws Error unless the markers name each command once. */
export function rewriteCommands(text: string): string {
  const missing = new Map(definitions)
  const explainedAt = new Map<string, string>()
  const rewritten = fillMarkers(text, (subject) => {
    if (subject === 'shared notes') return [...sharedNotes].map((note) => codeBlock('text', [note.trim()]))
    return subject.split(', ').flatMap((named) => {
      const found = [...missing].filter(([name]) => name === named || name.startsWith(`${named} `))
      if (found.length === 0) throw new Error(`${page} names "${named}" twice, or there is no such command.`)
      for (const [name] of found) missing.delete(name)
      return found.flatMap(([name, definition]) => sectionOf(name, definition, explainedAt))
    })
  })
  for (const name of missing.keys()) throw new Error(`Add "${name}" to a marker <!-- generated: … --> in ${page}.`)
  return rewritten
}

function leavesOf(command: CommandDefinition, prefix: string): (readonly [string, CommandDefinition])[] {
  const name = prefix + command.name
  return 'parts' in command ? command.parts.flatMap((part) => leavesOf(part, `${name} `)) : [[name, command]]
}

/** @param explainedAt - by the row of an option, the first command that has it. Later ones link there. */
function sectionOf(name: string, definition: CommandDefinition, explainedAt: Map<string, string>): readonly string[] {
  const { description, inputs = [], notes = [], examples, exitCodes } = definition
  const shown = inputs.filter((input) => input instanceof Argument || !input.hidden)
  const rows: (readonly string[])[] = []
  const links: string[] = []
  for (const input of shown) {
    const row = [`\`${termOf(input)}\``, meaningOf(input)]
    const first = explainedAt.getOrInsert(row.join(), name)
    if (input instanceof Argument || input.mandatory || first === name) rows.push(row)
    else links.push(`[\`${input.long}\`](#cardumen-${first.replaceAll(' ', '-')})`)
  }
  const ownExitCodes = exitCodes?.replace(usualExitCodes, '') ?? ''
  return [
    `### cardumen ${name}`,
    markdownOf(description),
    examplesOf(name, examples),
    inputsOf(rows),
    links.length === 0 ? '' : `Also: ${links.join(', ')}.`,
    ...notes.filter((note) => !sharedNotes.has(note)).map((note) => codeBlock('text', [note.trim()])),
    ownExitCodes === '' ? '' : `Exit codes: ${markdownOf(ownExitCodes)}`,
  ].filter((paragraph) => paragraph !== '')
}

/**
 * Most examples of the help show one option, which the page explains right below them. It keeps the first that has
 * arguments, and those that combine options or need the shell's quotes, pipes or redirections.
 */
function examplesOf(name: string, examples: CommandDefinition['examples']): string {
  const kept = examples
    .filter(([line]) => withoutJson(line).includes(`cardumen ${name} `))
    .filter(([line], at) => at === 0 || / --?\w.* --?\w| [|<>']/.test(withoutJson(line)))
  if (kept.length === 0) return ''
  const width = Math.max(...kept.map(([line]) => line.length))
  const isAligned = kept.every(([, meaning]) => width + meaning.length < 110)
  const lines = kept.map(([line, meaning]) =>
    isAligned ? `${line.padEnd(width)}  # ${meaning}` : `# ${meaning}\n${line}`,
  )
  return codeBlock('sh', lines)
}

function withoutJson(line: string): string {
  return line.replace(/ --json\b.*/, '')
}

function inputsOf(rows: readonly (readonly string[])[]): string {
  if (rows.length < tableRowsMin) return rows.map((row) => `- ${row.join(' – ')}`).join('\n')
  const lines = rows.map((row) => `| ${row.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`)
  return ['| argument or option | meaning |', '|---|---|', ...lines].join('\n')
}

function termOf(input: Argument | Option): string {
  if (!(input instanceof Argument)) return input.flags
  const name = input.name() + (input.variadic ? '...' : '')
  return input.required ? `<${name}>` : `[${name}]`
}

function meaningOf(input: Argument | Option): string {
  const value: unknown = input.defaultValue
  const isPlain = typeof value === 'string' || typeof value === 'number'
  const byDefault = input.defaultValueDescription ?? (isPlain ? `\`${value}\`` : undefined)
  const choices = input.argChoices?.map((choice) => `\`${choice}\``).join(', ')
  return [
    markdownOf(input.description),
    choices === undefined ? '' : `; one of ${choices}`,
    byDefault === undefined ? '' : ` (default: ${byDefault})`,
    !(input instanceof Argument) && input.mandatory ? '; required' : '',
  ].join('')
}

/** The help is plain text. What it quotes, and flags and variables, become code; a page that it names becomes a link. */
function markdownOf(text: string): string {
  return text
    .replaceAll('\n', ' ')
    .replace(
      /"([^"]+)"|(--[a-z][\w-]*|\b[A-Z]+_[A-Z_]+\b|\{\})|docs\/([\w/-]+\.md)|[<*_]/g,
      (match, quoted?: string, word?: string, path?: string) => {
        if (path !== undefined) return `[${path}](../${path})`
        const code = quoted ?? word
        return code === undefined ? `\\${match}` : `\`${code}\``
      },
    )
}

function codeBlock(language: string, lines: readonly string[]): string {
  return ['```' + language, ...lines, '```'].join('\n')
}
