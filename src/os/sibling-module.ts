/**
 * Finds the URL of a module next to another one, to start a thread or process with it.
 *
 * The source tree runs as TypeScript and the published package as JavaScript, and no compiler rewrites such a URL. The
 * sibling therefore gets the extension of the calling module. `scripts/traced-files.ts` names each sibling for file tracers.
 */
import { existsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { CardumenError } from '../base/cardumen-error.ts'

/**
 * @param ofUrl - `import.meta.url` of the caller; undefined in a CommonJS bundle
 * @param name - file name of the sibling, without extension; it must be a literal
 * @throws CardumenError `module-failed` if the file does not exist
 */
export function siblingModule(ofUrl: string | undefined, name: string): URL {
  if (ofUrl === undefined) throw bundledCopy(name)
  const extension = ofUrl.slice(ofUrl.lastIndexOf('.'))
  const url = new URL(`./${name}${extension}`, ofUrl)
  if (existsSync(url)) return url
  throw isBundled() ? bundledCopy(fileURLToPath(url)) : incompleteCopy(fileURLToPath(url))
}

/** In the package this module has a file of its own. webpack keeps the URL that the file had during the build. */
function isBundled(): boolean {
  const url = import.meta.url
  return !/\/os\/sibling-module\.[jt]s$/.test(url) || !existsSync(fileURLToPath(url))
}

function incompleteCopy(missing: string): CardumenError {
  return new CardumenError('module-failed', `${missing} is missing: this copy of Cardumen is incomplete.`, {
    hint: 'Install the package again, or make your build copy all of node_modules/cardumen/dist (docs/guides/operations/deploy.md).',
  })
}

/**
 * The error for a program that Cardumen was bundled into. Threads and processes are started from files of the package,
 * which a bundle does not include.
 * @param missing - path of the missing file
 */
function bundledCopy(missing: string): CardumenError {
  return new CardumenError('module-failed', `${missing} is missing: Cardumen was bundled into this program.`, {
    hint:
      'Keep the package external, as by "esbuild --packages=external", and install all of it beside the program (docs/guides/operations/deploy.md). ' +
      "In Next.js, set serverExternalPackages: ['cardumen'] (docs/guides/durable/frameworks.md).",
  })
}
