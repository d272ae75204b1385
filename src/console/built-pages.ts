/**
 * The script and the style sheet of each page in `src/console/page`.
 *
 * A checkout bundles a page at its first use. In the package, `scripts/bundle.ts` replaces this module with one that
 * contains the results, so it needs neither a bundler nor a file.
 */
import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { ownNode } from '../os/own-node.ts'

export interface BuiltPage {
  readonly script: string
  readonly style: string
}

export type PageName = 'console' | 'trace'

const outputBytesMax = 16 * 1024 * 1024
const built = new Map<PageName, BuiltPage>()

export function builtPage(name: PageName): BuiltPage {
  return built.getOrInsertComputed(name, bundle)
}

function bundle(name: PageName): BuiltPage {
  const script = fileURLToPath(new URL('../../scripts/pages.ts', import.meta.url))
  const printed = execFileSync(ownNode(), [script, name], { encoding: 'utf8', maxBuffer: outputBytesMax })
  return JSON.parse(printed) as BuiltPage
}
