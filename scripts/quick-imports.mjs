/**
 * Resolves the relative imports within src without asking the file system. `npm test` preloads this in every process and thread.
 *
 * Node looks for the real path and the package of each import, which is half of the cost of loading our modules, and the tests load them thousands
 * of times. Our own imports name their files exactly. `npm test -- --thorough` leaves all imports to Node.
 */
import nodeModule from 'node:module'

const sources = new URL('../src/', import.meta.url).href

// Tests also start npm, which may run on a Node without these hooks.
nodeModule.registerHooks?.({
  resolve(specifier, context, next) {
    const isOwn = context.parentURL?.startsWith(sources) && specifier.startsWith('.') && specifier.endsWith('.ts')
    if (!isOwn) return next(specifier, context)
    return { url: new URL(specifier, context.parentURL).href, format: 'module-typescript', shortCircuit: true }
  },
})
