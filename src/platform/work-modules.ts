/** A stored run names its code by a module. For a function of a work, that is `work:` and the name of the work. */
const workScheme = 'work:'

export function workModuleOf(name: string): string {
  return workScheme + name
}

/** Undefined if the module is a file. */
export function workNameOf(module: string): string | undefined {
  return module.startsWith(workScheme) ? module.slice(workScheme.length) : undefined
}
