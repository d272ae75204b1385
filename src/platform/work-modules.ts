/**
 * Converts between the name of a work and the `module` field of a stored run, which tells workers where the run's code
 * is. A *work* is a named set of durable functions, made with `defineWork`. Its runs have the module `work:<name>`. Any
 * other module names a source file.
 */
const workScheme = 'work:'

export function workModuleOf(name: string): string {
  return workScheme + name
}

/** Undefined if the module is a file. */
export function workNameOf(module: string): string | undefined {
  return module.startsWith(workScheme) ? module.slice(workScheme.length) : undefined
}
