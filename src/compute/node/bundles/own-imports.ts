/**
 * Preloaded into user processes and stored programs: resolves `cardumen` to this copy of the package.
 *
 * Other sent code finds it through a link in its bundle. A user process may not read that link: the permission model
 * checks a path as it is written, so a link to a folder would open what lies around its target.
 */
import { registerHooks } from 'node:module'

registerHooks({
  resolve: (specifier, context, next) =>
    /^cardumen(?:\/|$)/.test(specifier) && context.parentURL !== import.meta.url
      ? { url: import.meta.resolve(specifier), shortCircuit: true }
      : next(specifier, context),
})
