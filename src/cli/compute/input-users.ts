/** Finds out from `/proc` which other processes read or write the standard input of this command. */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { basename } from 'node:path'
import process from 'node:process'
import { attempt } from '../../base/thrown.ts'

const shellName = /^-?(?:ba|da|a|z|k|t?c|fi)?sh$/
/** These pass their input on to one command, and never read it. */
const wrapper = /^(?:np[mx]|pnpm|yarn|timeout|time|sudo|su|runuser|flock|setsid)\b/

/** Undefined without `/proc`. */
export function inputPosition(): number | undefined {
  const position = /^pos:\s*(\d+)/.exec(textOf('self', 'fdinfo/0'))?.[1]
  return position === undefined ? undefined : Number(position)
}

/** `script` if a shell reads its commands from the input, and `shared` if a caller may read on after this command. */
export function inputOwner(): 'own' | 'shared' | 'script' {
  const input = targetOf('self', '0')
  if (input === undefined) return 'shared'
  const sharers = ancestors().filter((pid) => targetOf(pid, '0') === input)
  if (sharers.some(readsScript)) return 'script'
  return sharers.every((pid) => isWrapper(wordsOf(pid))) ? 'own' : 'shared'
}

/** Whether a neighbour in a pipeline may still write. A caller that holds the pipe open does not count. */
export function hasProducer(): boolean {
  const input = targetOf('self', '0')
  if (input === undefined) return true
  const callers = new Set(ancestors())
  const isWriting = (pid: string, descriptor: string): boolean =>
    targetOf(pid, descriptor) === input && /^flags:\s*\d*[12]$/m.test(textOf(pid, `fdinfo/${descriptor}`))
  return readdirSync('/proc')
    .filter((pid) => /^\d+$/.test(pid) && !callers.has(pid))
    .some((pid) => attempt(() => readdirSync(`/proc/${pid}/fd`))?.some((each) => isWriting(pid, each)))
}

/** A subshell in a pipeline has the words of its parent, and reads no commands. */
function readsScript(pid: string): boolean {
  const [name = '', ...rest] = wordsOf(pid)
  const operands = rest.filter((word, at) => !word.startsWith('-') && !/^-(?:\w*o|-rcfile)$/.test(rest[at - 1] ?? ''))
  const hasNoScript = operands.length === 0 || /^-\w*s/.test(rest[0] ?? '')
  return shellName.test(basename(name)) && hasNoScript && textOf(parentOf(pid), 'cmdline') !== textOf(pid, 'cmdline')
}

function isWrapper([name = '', option, line = '']: readonly string[]): boolean {
  if (!shellName.test(basename(name))) return wrapper.test(basename(name))
  const code = line.replaceAll(/'[^']*'/g, '')
  return option === '-c' && /^\s*\S*cardumen\b/.test(code) && !/[;&|\n`(]/.test(code)
}

function ancestors(): string[] {
  const found: string[] = []
  for (let pid = String(process.ppid); pid !== '0' && !found.includes(pid); pid = parentOf(pid)) found.push(pid)
  return found
}

function parentOf(pid: string): string {
  return /^PPid:\s*(\d+)/m.exec(textOf(pid, 'status'))?.[1] ?? '0'
}

function wordsOf(pid: string): string[] {
  return textOf(pid, 'cmdline').split('\0').slice(0, -1)
}

function targetOf(pid: string, descriptor: string): string | undefined {
  return attempt(() => readlinkSync(`/proc/${pid}/fd/${descriptor}`))
}

function textOf(pid: string, name: string): string {
  return attempt(() => readFileSync(`/proc/${pid}/${name}`, 'utf8')) ?? ''
}
