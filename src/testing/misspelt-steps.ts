/**
 * Notices a name in the option `steps` that no step has.
 *
 * The names of a function's steps are not known beforehand, and a replacement may be for a path that this test does not
 * take. So only a slip of the keyboard is refused, before the real body runs. Any other unused name gets a warning.
 */
import process from 'node:process'
import { CardumenError } from '../base/cardumen-error.ts'
import { workTargetOf } from '../platform/work-targets.ts'

/** Shorter words often differ in one letter on purpose. */
const wordLengthMin = 4
const warned = new Set<string>()

export class MisspeltSteps {
  /** The first slip. It ends the test's run. */
  error: CardumenError | undefined
  readonly #unused: Set<string>
  #hasRunRealCode = false

  constructor(names: readonly string[]) {
    this.#unused = new Set(names)
  }

  /** A name that the function's own text quotes is meant as it is. */
  onFunction(target: unknown): void {
    const original = workTargetOf(target)?.original ?? target
    if (this.#unused.size === 0 || typeof original !== 'function') return
    const text = Function.prototype.toString.call(original)
    for (const name of this.#unused)
      if (
        ['"', "'", '`'].some((quote) => text.includes(quote + (name.endsWith('*') ? name.slice(0, -1) : name + quote)))
      )
        this.#unused.delete(name)
  }

  onUsed(name: string): void {
    this.#unused.delete(name)
  }

  /** Call this for a step that has no replacement. Returns true if its code must not run. */
  refuses(stepName: string): boolean {
    this.#hasRunRealCode = true
    const name = stepName.replace(/\.\d+$/, '')
    const given = [...this.#unused].find((each) => isSlip(each, name))
    if (given !== undefined)
      this.error ??= new CardumenError(
        'option-invalid',
        `The option steps has "${given}", but the step is named "${name}".`,
        {
          hint: 'Correct the name. If both steps exist, replace both.',
        },
      )
    return this.error !== undefined
  }

  onEnd(): void {
    for (const name of this.#hasRunRealCode ? this.#unused : [])
      if (!warned.has(name) && warned.add(name))
        process.emitWarning(
          `The option steps has "${name}", but the run has reached no such step, and other steps have run their real bodies.`,
          {
            type: 'CardumenWarning',
            code: 'CARDUMEN_UNUSED_STEP',
          },
        )
  }
}

/** Whether two names differ only in case and punctuation, or by one slip in a word. */
function isSlip(given: string, name: string): boolean {
  const [left, right] = [wordsOf(given), wordsOf(name)]
  if (given.endsWith('*')) return false
  if (left.join('') === right.join('')) return !/\d/.test(name) || left.join() === right.join()
  const differing = left.flatMap((word, index) => (word === right[index] ? [] : [[word, right[index] ?? '']]))
  const [[one = '', other = ''] = []] = differing
  if (left.length !== right.length || differing.length > 1 || /\d/.test(one + other)) return false
  return Math.max(one.length, other.length) >= wordLengthMin && isOneEditApart(one, other)
}

function wordsOf(name: string): string[] {
  return name.toLowerCase().match(/[\p{L}\p{N}]+/gu) ?? [name]
}

function isOneEditApart(left: string, right: string): boolean {
  let at = 0
  while (at < left.length && left[at] === right[at]) at++
  const [own, other] = [left.slice(at), right.slice(at)]
  const swapped = own.charAt(1) + own.charAt(0) + own.slice(2)
  return own.slice(1) === other.slice(1) || own.slice(1) === other || own === other.slice(1) || swapped === other
}
