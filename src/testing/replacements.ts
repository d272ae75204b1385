/** The functions that a test puts in the place of steps. */
import { invalidOption } from '../base/cardumen-error.ts'

/** For a step it gets the context of the body; for a child, the arguments of its function. */
// oxlint-disable-next-line typescript/no-explicit-any -- the arguments are those of whichever step has the name
export type Replacement = (...args: any[]) => unknown

/** Replaces a step with one that ends only when it is aborted, while time goes on. For timeouts and cancellations. */
export function hang(): Promise<never> {
  return Object.assign(new Promise<never>(() => undefined), { [hangKey]: true })
}

const hangKey = Symbol('hang')

export function isHanging(result: unknown): boolean {
  return result instanceof Promise && hangKey in result
}

/** An exact name counts first, then the longest pattern that ends in `*`. @throws CardumenError `option-invalid`. */
export function replacementFinder(
  steps: Readonly<Record<string, Replacement>>,
  onUsed: (name: string) => void,
): (name: string) => Replacement | undefined {
  for (const [name, replacement] of Object.entries(steps))
    if (typeof replacement !== 'function')
      throw invalidOption(`The replacement of step "${name}"`, replacement, 'a function, such as () => value')
  const patterns = Object.keys(steps)
    .filter((name) => name.endsWith('*'))
    .toSorted((left, right) => right.length - left.length)
  return (name) => {
    const found = Object.hasOwn(steps, name) ? name : patterns.find((each) => name.startsWith(each.slice(0, -1)))
    if (found === undefined) return undefined
    onUsed(found)
    return steps[found]
  }
}
