/**
 * Selects the Node arguments that this process passes on to its threads and child processes: loaders and conditions,
 * but not the arguments that say what to run or that open the process to a debugger.
 *
 * Node resolves a preloaded module (`--import ./setup.ts`, `--import tsx`) from the current working folder. After
 * `process.chdir()`, or in a process that starts in another folder, it would not find the module. Such modules are
 * therefore passed on as they resolved when this process started. The same applies to NODE_OPTIONS.
 */
import { statSync } from 'node:fs'
import { createRequire, registerHooks } from 'node:module'
import { isAbsolute, join, resolve } from 'node:path'
import process from 'node:process'
import { pathToFileURL } from 'node:url'
import { CardumenError } from '../base/cardumen-error.ts'
import { excerptOf } from '../base/excerpt.ts'
import { attempt } from '../base/thrown.ts'
import { currentFolder } from './working-folder.ts'

/** Not inherited: a child would claim the same port, run the tests again, or watch the same files. */
const ownBusiness = /^--(?:inspect|debug|test|watch|input-type|eval|print|check|cpu-prof|heap-prof)|^-(?:[ciep]|pe)$/
const textArgument = /^--(?:input-type|eval|print)|^-(?:e|p|pe)$/
const preload = /^(?:--import|--require|-r|--loader|--experimental-loader)$/
const startFolder = currentFolder()

/** Arguments for a child process. */
export function inheritedArguments(execArgv: readonly string[] = process.execArgv): string[] {
  // An argument without a dash is the value of the one before it. Left alone, it would be run as the main module.
  const kept = execArgv.filter(
    (each, index) => !ownBusiness.test(each.startsWith('-') ? each : (execArgv[index - 1] ?? '')),
  )
  return withFoundPreloads(kept)
}

/** Arguments for a thread, or undefined if it can inherit this process's arguments unchanged. */
export function threadArguments(): string[] | undefined {
  const isText = process.execArgv.some((argument) => textArgument.test(argument))
  const isElsewhere = currentFolder() !== startFolder
  if (!isText && !(isElsewhere && [...process.execArgv, ...nodeOptions()].some((each) => preload.test(optionOf(each)))))
    return undefined
  findPreloadsOfEnvironment()
  return inheritedArguments()
}

/** Rewrites NODE_OPTIONS so that children load the same modules as this process, whatever folder they start in. */
export function findPreloadsOfEnvironment(): void {
  const options = nodeOptions()
  const found = withFoundPreloads(options, (value) => (/[\s"]/.test(value) ? JSON.stringify(value) : value))
  if (found.some((each, index) => each !== options[index])) process.env['NODE_OPTIONS'] = found.join(' ')
}

/** The values that this process's Node arguments give to an option, such as `--import`. */
export function valuesOfOption(option: string): string[] {
  return process.execArgv.flatMap((argument, index) => {
    if (argument === option) return process.execArgv[index + 1] ?? []
    return optionOf(argument) === option ? argument.slice(option.length + 1) : []
  })
}

/**
 * The URL that `node --import NAME` loads in a folder.
 * @throws CardumenError `option-invalid` if there is no such module.
 */
export function resolveImport(name: string, folder = '.'): string {
  const url = found('--import', isAbsolute(name) ? pathToFileURL(name).href : name, resolve(folder))
  if (url.startsWith('file:') ? attempt(() => statSync(new URL(url)).isFile()) : URL.canParse(url)) return url
  throw new CardumenError(
    'option-invalid',
    `The module "${excerptOf(name)}" of --import was not found from ${resolve(folder)}.`,
    {
      hint: 'Name an installed package, or a file with its ending and a leading "./".',
    },
  )
}

function nodeOptions(): string[] {
  return process.env['NODE_OPTIONS']?.split(' ') ?? []
}

function optionOf(argument: string): string {
  return argument.startsWith('--') ? (argument.split('=', 1)[0] as string) : argument
}

function withFoundPreloads(args: readonly string[], quoted = (value: string): string => value): string[] {
  return args.map((argument, index) => {
    const option = optionOf(argument)
    if (option !== argument && preload.test(option))
      return `${option}=${quoted(found(option, argument.slice(option.length + 1)))}`
    return preload.test(args[index - 1] ?? '') ? quoted(found(args[index - 1] as string, argument)) : argument
  })
}

/** Returns the name unchanged if it cannot be resolved; Node then reports the error. */
function found(option: string, name: string, folder = startFolder): string {
  if (folder === undefined || URL.canParse(name) || name.startsWith('"')) return name
  const isRequired = option === '--require' || option === '-r'
  const parentURL = pathToFileURL(join(folder, '/')).href
  // `import.meta.resolve` ignores its second argument, the parent, without a flag. A hook sets the parent instead.
  const hooks = registerHooks({
    resolve: (specifier, context, next) => next(specifier, { ...context, parentURL }),
  })
  try {
    return isRequired ? createRequire(parentURL).resolve(name) : import.meta.resolve(name)
  } catch {
    return name
  } finally {
    hooks.deregister()
  }
}
