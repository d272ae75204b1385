/**
 * Makes our modules load faster. `npm test` preloads this in every process and thread.
 *
 * If STAGED_CODE has the URL of a staged package (`test-staging.ts`), imports of `src` are redirected there, so each module is still loaded once.
 *
 * Node looks for the real path and the package of each import, which is half of the cost of loading our modules. They name their files exactly,
 * so their relative imports are resolved here.
 */
import { registerHooks } from 'node:module'

const sources = new URL('../src/', import.meta.url).href
const staged = process.env['STAGED_CODE']
const [folder, ending, format] = staged ? [staged, '.js', 'module'] : [sources, '.ts', 'module-typescript']

function resolve(specifier, context, next) {
  if (context.parentURL?.startsWith(folder) && specifier.startsWith('.') && specifier.endsWith(ending))
    return { url: new URL(specifier, context.parentURL).href, format, shortCircuit: true }
  const found = next(specifier, context)
  const name = staged && found.url.startsWith(sources) && /^(.*)\.ts$/.exec(found.url.slice(sources.length))?.[1]
  if (!name || /\/fixtures\/|\.test$|^console\/page\//.test(name)) return found
  return { url: `${staged}/dist/${name}.js`, format, shortCircuit: true }
}

registerHooks({ resolve })
