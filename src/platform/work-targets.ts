/** How a function of a work says which it is, to a step that may come from another copy of the package. */

const workScheme = 'work:'
export const workTargetKey: unique symbol = Symbol.for('cardumen.work.target')

/** Under this key a remote function says what it stands for. */
export const targetKey: unique symbol = Symbol('cardumen.target')

export interface WorkTarget {
  readonly module: string
  readonly functionName: string
  /** Returns its work, if that has its functions here. */
  readonly work?: () => object
  /** It comes from a client's `with`. */
  readonly hasOptions?: boolean
}

export function workModuleOf(name: string): string {
  return workScheme + name
}

/** Undefined if the module is a file. */
export function workNameOf(module: string): string | undefined {
  return module.startsWith(workScheme) ? module.slice(workScheme.length) : undefined
}

export function workTargetOf(value: unknown): WorkTarget | undefined {
  return (value as { readonly [workTargetKey]?: WorkTarget } | undefined)?.[workTargetKey]
}
