/** Finds the file and line of a user's code, for errors that point to it. */
import { dirname, relative, sep } from 'node:path'
import process from 'node:process'
import { fileURLToPath } from 'node:url'
import { isError } from '../../base/thrown.ts'

/** The innermost frame of a stack that belongs neither to Node nor to this package. */
export function locationOfError(thrown: unknown): string | undefined {
  const ownFolder = dirname(dirname(dirname(fileURLToPath(import.meta.url)))) + sep
  const frames = (isError(thrown) ? String(thrown.stack) : '').matchAll(
    /^ +at (?:.*? \()?((?:file:|\/).+):(\d+):\d+\)?$/gm,
  )
  for (const [, file = '', line] of frames) if (!pathOf(file).startsWith(ownFolder)) return textOf(file, Number(line))
  return undefined
}

/** Shrinking asks for the same function hundreds of times. */
const located = new WeakMap<object, string | undefined>()

/** Where a function begins. */
export function locationOfFunction(code: object): string | undefined {
  return located.getOrInsertComputed(code, askDebugger)
}

/** The session stays inside this thread, and answers at once. */
function askDebugger(code: object): string | undefined {
  // The permission model forbids the inspector.
  if (!process.features.inspector || Object.hasOwn(process, 'permission')) return undefined
  const session = new (process.getBuiltinModule('node:inspector').Session)()
  const files = new Map<string, string>()
  const name = 'cardumenLocatedFunction'
  let found: { readonly scriptId: string; readonly lineNumber: number } | undefined
  session.connect()
  Reflect.set(globalThis, name, code)
  session.on('Debugger.scriptParsed', ({ params }) => files.set(params.scriptId, params.url))
  session.post('Debugger.enable')
  session.post('Runtime.evaluate', { expression: name }, (_, { result: { objectId = '' } }) =>
    session.post('Runtime.getProperties', { objectId }, (_error, { internalProperties }) => {
      found = internalProperties?.find((each) => each.name === '[[FunctionLocation]]')?.value?.value as typeof found
    }),
  )
  Reflect.deleteProperty(globalThis, name)
  session.disconnect()
  const file = files.get(found?.scriptId ?? '')
  return found && file ? textOf(file, found.lineNumber + 1) : undefined
}

function pathOf(file: string): string {
  return file.startsWith('file:') ? fileURLToPath(file) : file
}

function textOf(file: string, line: number): string {
  const near = relative(process.cwd(), pathOf(file))
  return `${near.startsWith('..') ? pathOf(file) : near}:${line}`
}
