/** Reads a student's file, and lets Node import it for `cardumen lab` and for replays. */
import { existsSync, realpathSync } from 'node:fs'
import * as nodeModule from 'node:module'
import { resolve } from 'node:path'
import process from 'node:process'
import { pathToFileURL } from 'node:url'
import { attempt } from '../../base/thrown.ts'
import { PieceDecoder, readBytesSync } from '../../os/text-decoding.ts'
import { withLinesMoved, withoutUnusedImports, withTypeExportsMarked } from '../course/counted-script.ts'
import { exerciseOfFile } from '../course/exercises.ts'
import { cleaned } from '../course/judge-exercise.ts'

export const solutionBytesMax = 4_194_304

/** Undefined if it is not plain text. An older encoding is read as Latin-1, because no grade depends on an accent. */
export function solutionText(bytes: Buffer): string | undefined {
  const decoder = new PieceDecoder('', solutionBytesMax)
  const text = attempt(() => decoder.decode(bytes) + decoder.end()) ?? bytes.toString('latin1')
  return text.includes('\0') || /^(?:\{\\rtf|%PDF)/.test(text) ? undefined : text
}

/** If the file is named after an exercise, Node will load it as the grader reads it, whatever a package.json near it says. */
export function loadSolutionAsModule(file: string): void {
  if (exerciseOfFile(resolve(file)) === undefined || !existsSync(file)) return
  const [own, format] = [pathToFileURL(realpathSync(file)).href, file.endsWith('ts') ? 'module-typescript' : 'module']
  // If this fails, Node's own loader reports why.
  const source = attempt(() => {
    const text = solutionText(readBytesSync(file, solutionBytesMax))
    return text && withoutUnusedImports(stripTypes(withTypeExportsMarked(cleaned(text))))
  })
  nodeModule.registerHooks({
    load(url, context, next) {
      if (url !== own) return next(url, context)
      return source === undefined ? next(url, { ...context, format }) : { format: 'module', source, shortCircuit: true }
    },
  })
}

/** Node warns that its function is experimental, which a student cannot act on. */
export function stripTypes(text: string): string {
  const emitWarning: unknown = Reflect.get(process, 'emitWarning')
  process.emitWarning = () => undefined
  try {
    return nodeModule.stripTypeScriptTypes(text)
  } catch (error) {
    const transformed = attempt(() => compiled(text))
    if (transformed === undefined) throw error
    return transformed
  } finally {
    Object.assign(process, { emitWarning })
  }
}

/** The browser accepts an enum, so the command must too. Node only strips types, but its compiler is also a package. */
function compiled(text: string): string {
  const { transformSync } = nodeModule.createRequire(import.meta.url)('amaro') as typeof import('amaro')
  const { code, map: payload = '' } = transformSync(text, { mode: 'transform', sourceMap: true })
  const map = new nodeModule.SourceMap(JSON.parse(payload) as nodeModule.SourceMapPayload)
  return withLinesMoved(code, (line, column) => ({ originalLine: 0, ...map.findEntry(line, column) }).originalLine)
}
