/** Lets Node import a student's file, for `cardumen lab` and for replays. */
import { existsSync, realpathSync } from 'node:fs'
import * as nodeModule from 'node:module'
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { exerciseOfFile } from '../course/exercises.ts'

/** If the file is named after an exercise, Node will load it as an ES module, whatever a package.json near it says. */
export function loadSolutionAsModule(file: string): void {
  if (exerciseOfFile(resolve(file)) === undefined || !existsSync(file)) return
  const [own, format] = [pathToFileURL(realpathSync(file)).href, file.endsWith('ts') ? 'module-typescript' : 'module']
  nodeModule.registerHooks({ load: (url, context, next) => next(url, url === own ? { ...context, format } : context) })
}
