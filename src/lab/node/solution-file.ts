/** Reads a student's file, and lets Node import it for `cardumen lab` and for replays. */
import { existsSync, realpathSync } from 'node:fs'
import { registerHooks, stripTypeScriptTypes } from 'node:module'
import { resolve } from 'node:path'
import process from 'node:process'
import { pathToFileURL } from 'node:url'
import { attempt, messageOf } from '../../base/thrown.ts'
import { FileDecoder, readBytesSync } from '../../os/text-decoding.ts'
import { erasureRefused, withoutUnusedImports, withTypeExportsMarked } from '../course/counted-script.ts'
import { exerciseOfFile } from '../course/exercises.ts'
import { cleaned } from '../course/judge-exercise.ts'

export const solutionBytesMax = 4_194_304

/** Undefined if it is not plain text in UTF-8. */
export function solutionText(bytes: Buffer): string | undefined {
  const text = attempt(() => new FileDecoder('').end(bytes))
  return text === undefined || /^(?:\{\\rtf|%PDF)/.test(text) ? undefined : text
}

/** If the file is named after an exercise, Node will load it as the grader reads it, whatever a package.json near it says. */
export function loadSolutionAsModule(file: string): void {
  if (exerciseOfFile(resolve(file)) === undefined || !existsSync(file)) return
  const [own, format] = [pathToFileURL(realpathSync(file)).href, file.endsWith('ts') ? 'module-typescript' : 'module']
  registerHooks({
    load(url, context, next) {
      if (url !== own) return next(url, context)
      const source = sourceOf(file)
      return source === undefined ? next(url, { ...context, format }) : { format: 'module', source, shortCircuit: true }
    },
  })
}

/** Undefined if the file has a fault that Node's own loader reports well. */
function sourceOf(file: string): string | undefined {
  try {
    const text = solutionText(readBytesSync(file, solutionBytesMax))
    return text && withoutUnusedImports(stripTypes(withTypeExportsMarked(cleaned(text))))
  } catch (error) {
    if (messageOf(error) === erasureRefused) throw error
    return undefined
  }
}

/** Node warns that its function is experimental, which a student cannot act on. */
export function stripTypes(text: string): string {
  const emitWarning: unknown = Reflect.get(process, 'emitWarning')
  process.emitWarning = () => undefined
  try {
    return stripTypeScriptTypes(text)
  } catch (error) {
    if (!isNotErasable(error)) throw error
    // Node's stack begins with the line.
    const line = Number(/^:(\d+)/.exec(error.stack ?? '')?.[1])
    throw Object.assign(new Error(erasureRefused, { cause: error }), { loc: { line } })
  } finally {
    Object.assign(process, { emitWarning })
  }
}

function isNotErasable(error: unknown): error is Error {
  return Error.isError(error) && 'code' in error && error.code === 'ERR_UNSUPPORTED_TYPESCRIPT_SYNTAX'
}
