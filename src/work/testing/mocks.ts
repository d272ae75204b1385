/**
 * The functions that a test puts in the place of steps, and the checks of their names.
 *
 * A mock that has not matched may be for a later step, or for a path that only other tests take. So it is refused only if
 * real code is about to run under a name that is one typo away. Otherwise it gets a warning at the end.
 */
import { CardumenError, invalidOption } from '../../base/cardumen-error.ts'
import { excerptOf } from '../../base/excerpt.ts'
import { checkNumber, warnOnce } from '../../base/option-checks.ts'

/** A mock. For a step it gets the body's context; for a child, the arguments of the child's function. */
// oxlint-disable-next-line typescript/no-explicit-any -- the arguments are those of whichever step has the name
export type Replacement = (...args: any[]) => unknown

/** Shorter words often differ in one letter on purpose, like "get" and "set". */
const wordLengthMin = 4
const hint = 'Correct the name. If it is for a step that this test does not reach, wrap the mock in optional().'
const optionals = new WeakSet<Replacement>()
const never = new Promise<never>(() => undefined)

/** Replaces a step or a child with one that ends only when it is aborted, while time goes on. For timeouts and cancellations. */
export function hang(): Promise<never> {
  return never
}

/** What a mock of `lasting` returns in place of a result. */
export class Pause {
  readonly durationMs: number
  readonly resume: () => unknown

  constructor(durationMs: number, resume: () => unknown) {
    this.durationMs = durationMs
    this.resume = resume
  }
}

/** Replaces a step or a child with one that takes this much of the run's time, and then calls `replacement`. An abort ends it early. */
export function lasting(durationMs: number, replacement: Replacement = () => undefined): Replacement {
  checkNumber('The duration of a mock', durationMs, { kind: 'duration' })
  if (typeof replacement !== 'function')
    throw invalidOption('The second argument of lasting', replacement, 'a function, such as () => value')
  return (...args: unknown[]) => new Pause(durationMs, () => replacement(...args))
}

/** Marks a mock that need not match any step, such as one for a path that only some tests take. Its name is not checked. */
export function optional(replacement: Replacement): Replacement {
  const marked: Replacement = (...args: unknown[]) => replacement(...args)
  optionals.add(marked)
  return marked
}

export class Mocks {
  readonly #steps: Readonly<Record<string, Replacement>>
  /** Longest first. */
  readonly #patterns: readonly string[]
  readonly #unmatched: Set<string>
  /** For an unmatched mock, the real step that it may have been meant for. */
  readonly #suspects = new Map<string, string>()

  /** @throws CardumenError `option-invalid`. */
  constructor(steps: Readonly<Record<string, Replacement>> = {}) {
    const names = Object.keys(steps)
    for (const name of names)
      if (typeof steps[name] !== 'function')
        throw invalidOption(
          `The replacement of step "${excerptOf(name)}"`,
          steps[name],
          'a function, such as () => value',
        )
    this.#steps = steps
    this.#patterns = names.filter((name) => name.endsWith('*')).toSorted((left, right) => right.length - left.length)
    this.#unmatched = new Set(names.filter((name) => !optionals.has(steps[name] as Replacement)))
  }

  /** While this is true, no real code may begin. */
  get hasSuspect(): boolean {
    return this.#suspects.size > 0
  }

  /** An exact name counts first, then the longest pattern. */
  find(name: string): Replacement | undefined {
    const matches = this.#patterns.filter((pattern) => name.startsWith(pattern.slice(0, -1)))
    if (Object.hasOwn(this.#steps, name)) matches.unshift(name)
    for (const match of matches) {
      this.#unmatched.delete(match)
      this.#suspects.delete(match)
    }
    return matches[0] === undefined ? undefined : this.#steps[matches[0]]
  }

  /** Call this with the name of a step, a child or a map that has no mock. */
  onUnmocked(name: string): void {
    for (const mock of this.#unmatched) if (isTypoOf(mock, name)) this.#suspects.set(mock, name)
  }

  /** @throws CardumenError `option-invalid`. */
  refuseSuspect(): void {
    const [suspect] = this.#suspects
    if (suspect === undefined) return
    const [mock, name] = suspect
    throw new CardumenError('option-invalid', `The option steps has "${mock}", but the step is named "${name}".`, {
      hint,
    })
  }

  /** Call this when a run has ended, if some of its code was real. */
  warnOfUnmatched(): void {
    for (const mock of this.#unmatched) {
      const text = `The option steps has "${mock}", but the run has reached no such step, and real bodies have run.`
      warnOnce('CARDUMEN_UNUSED_STEP', text, () => hint)
    }
  }
}

/** Whether the mock would match but for case, punctuation and one wrong, missing, extra or swapped letter. */
function isTypoOf(mock: string, name: string): boolean {
  // A pattern is compared with each prefix of the name. If the pattern ends in a separator, so must the prefix.
  const ends = /[\p{L}\p{N}]\*$/u.test(mock) ? /./gu : /[^\p{L}\p{N}]/gu
  const parts = mock.endsWith('*') ? [...name.matchAll(ends)].map(({ index }) => name.slice(0, index + 1)) : [name]
  return parts.some((part) => areNearlyEqual(wordsOf(mock), wordsOf(part)))
}

function wordsOf(name: string): string[] {
  return name.toLowerCase().match(/[\p{L}\p{N}]+/gu) ?? []
}

function areNearlyEqual(left: readonly string[], right: readonly string[]): boolean {
  if (!isOneEditApart(left.join(''), right.join(''))) return false
  return left.length !== right.length || left.every((word, index) => isOneEditApart(word, right[index] ?? ''))
}

/** Words that differ in a digit, and very short ones, differ on purpose. */
function isOneEditApart(left: string, right: string): boolean {
  if (left === right) return left !== ''
  if (Math.max(left.length, right.length) < wordLengthMin || left.replaceAll(/\D/g, '') !== right.replaceAll(/\D/g, ''))
    return false
  let at = 0
  while (left[at] === right[at]) at++
  const own = left.slice(at)
  const other = right.slice(at)
  const swapped = own.charAt(1) + own.charAt(0) + own.slice(2)
  return own.slice(1) === other.slice(1) || own.slice(1) === other || own === other.slice(1) || swapped === other
}
