/**
 * Finds the script of a command, which a detached program runs as it was at its submission. Like sbatch, this keeps one
 * file: the modules that it imports and the scripts that it calls are read when they are used.
 */
import type { PortableExec } from '../client.ts'
import type { Program } from './interface.ts'

/** By their paths in the commands. A gang may have one for each of its parts. */
export type Scripts = Readonly<Record<string, Uint8Array>>

/**
 * Resolves to undefined if the path is not that of a script here.
 * @param isExecuted - the kernel starts it, so it needs "#!" and the permission to execute.
 */
export type ScriptSource = (command: PortableExec, path: string, isExecuted: boolean) => Promise<Uint8Array | undefined>

const shell = /^(?:ba|da|z|k|t?c)?sh$/
/** The options of a shell after which its first operand is still a script. */
const shellOption = /^(?:[-+][abefhlnuvxBCE]*o?|--(?:login|norc|noprofile|posix))$/
const interpreter = /^(?:python[\d.]*|Rscript|perl|ruby|julia|node|php|lua|octave)$/
const scriptEnding = /\.(?:py|[Rr]|pl|rb|jl|[cm]?[jt]s|php|lua|m)$/
/** With these, an interpreter takes its code from elsewhere, and its operands are data. */
const codeOption = /^(?:-[a-zA-Z]*[cemE]|--eval|--print|-p$|-$)/

/** The position of the script among the executable and its arguments. Undefined if the command names none. */
export function scriptWordOf(file: string, args: readonly string[]): number | undefined {
  const name = file.slice(file.lastIndexOf('/') + 1)
  if (shell.test(name)) {
    let at = 0
    while (shellOption.test(args[at] ?? '')) at += /^[-+]\w*o$/.test(args[at] ?? '') ? 2 : 1
    return /^[^-+]/.test(args[at] ?? '') ? at + 1 : undefined
  }
  if (!interpreter.test(name)) return file.includes('/') ? 0 : undefined
  const at = args.findIndex(
    (word, index) => codeOption.test(word) || (!word.startsWith('-') && (index === 0 || scriptEnding.test(word))),
  )
  return at === -1 || args[at]?.startsWith('-') === true ? undefined : at + 1
}

/** @param earlier - those of the submission that is being repeated. Each stays if its file is gone. */
export async function withScripts(
  program: Program,
  source: ScriptSource | undefined,
  earlier: Scripts = {},
): Promise<{ readonly program: Program; readonly scripts: Scripts }> {
  const scripts = new Map<string, Uint8Array>()
  const originOf = async (command: PortableExec): Promise<PortableExec['origin']> => {
    const { file, options, origin } = command
    const { args = [] } = options
    const word = scriptWordOf(file, args)
    const path = word === undefined ? undefined : [file, ...args][word]
    // A placeholder gives each item another file.
    if (word === undefined || path === undefined || path.includes('{')) return origin
    const bytes = scripts.get(path) ?? (await source?.(command, path, word === 0)) ?? earlier[path]
    if (bytes !== undefined) scripts.set(path, bytes)
    return { ...origin, script: bytes && { word, path } }
  }
  const { gang, options } = program
  const origin = await originOf(program)
  const parts = await Array.fromAsync(gang?.parts ?? [], async (part) => ({
    ...part,
    origin: await originOf({ ...part, options: { ...options, args: part.args } }),
  }))
  return {
    program: { ...program, origin, ...(gang && { gang: { ...gang, parts } }) },
    scripts: Object.fromEntries(scripts),
  }
}
