/**
 * The outside world of a workflow. It executes the bodies of steps, and notes each broken rule about their effects.
 *
 * A label names one effect of a run, whatever its step is called. Its first word is the name of its statement.
 */
import type { Signal } from '../../src/base/signal.ts'
import { step } from '../../src/work/node/imported-step.ts'
import type { StepContext } from '../../src/work/replay/step.ts'
import type { Violation } from '../../src/simulator/scenario.ts'
import { type Body, items } from './trials.ts'

export interface Act extends Body {
  readonly isOnSpare?: boolean
  /** Statements that must not take effect from now on, in this attempt of the job. */
  readonly undoes?: readonly string[]
  /** Statements that have lost a race, and must not begin from now on. */
  readonly replaces?: readonly string[]
}

/** One execution of a body. */
export interface Entry extends Act {
  readonly run: number
  readonly label: string
  readonly key: string
  /** The life of the worker, or 0 on the spare one. */
  readonly life: number
  readonly jobAttempt: number
  readonly attempt: number
  hasTakenEffect?: boolean
  isExcused?: boolean
}

export type Wait = (durationMs: number, signal: Signal | undefined) => Promise<unknown>

export class Ledger {
  readonly entries: Entry[] = []
  readonly violations: Violation[] = []
  /** What has happened, in order, for the report of a failure. */
  readonly history: string[] = []
  life = 1

  expect(holds: boolean, claim: string, text: string): void {
    if (!holds) this.violations.push({ claim, text })
  }

  async act(wait: Wait, context: StepContext, run: number, label: string, act: Act = {}): Promise<string> {
    const { key, attempt, signal } = context
    // A child counts its own attempts, so it takes the number from its parent's entries.
    const jobAttempt = Math.max(step.run.attempt, this.entries.findLast((each) => each.run === run)?.jobAttempt ?? 1)
    const life = act.isOnSpare === true ? 0 : this.life
    const entry: Entry = { ...act, run, label, key, life, jobAttempt, attempt }
    const isFailing = failsNow(entry, step.run.attempt)
    this.#onBegin(entry)
    if (act.durationMs !== undefined) await wait(act.durationMs, act.ignoresSignal === true ? undefined : signal)
    if (isFailing) throw new Error(`${label} fails.`)
    this.#onEffect(entry)
    return label
  }

  /** Frees the keys of a statement that was cut off and then edited, since no record tells the new code of them. */
  excuse(name: string): void {
    for (const entry of this.entries) if (statementOf(entry) === name) entry.isExcused = true
  }

  #onBegin(entry: Entry): void {
    const { run, label, key } = entry
    this.history.push(`${label} begins as ${key}`)
    for (const other of this.entries.filter(({ isExcused }) => isExcused !== true)) {
      const [effect, otherEffect] = [effectOf(entry), effectOf(other)]
      if (effect !== otherEffect)
        this.expect(other.key !== key, 'one effect for each key', `${key} is ${otherEffect} and ${effect}`)
      else this.expect(other.key === key, 'one key for each effect', `${effect} has the keys ${other.key} and ${key}`)
      const isAgain = (['run', 'label', 'life', 'jobAttempt', 'attempt'] as const).every(
        (field) => other[field] === entry[field],
      )
      this.expect(!isAgain, 'no repetition without a reason', `${label} begins twice`)
      const isReplaced = other.run === run && other.replaces?.includes(label) === true
      this.expect(!isReplaced, 'no loser begins after its fallback', `${label} begins after "${other.label}"`)
    }
    this.entries.push(entry)
  }

  #onEffect(entry: Entry): void {
    entry.hasTakenEffect = true
    this.history.push(`${entry.label} takes effect`)
    for (const { run, jobAttempt, undoes = [], label } of this.entries) {
      const isUndone = run === entry.run && jobAttempt >= entry.jobAttempt && undoes.includes(statementOf(entry))
      this.expect(!isUndone, 'no effect after its undo', `${entry.label} takes effect after "${label}" began`)
    }
  }
}

export function statementOf({ label }: Entry): string {
  return label.split(' ')[0] ?? label
}

/** Each attempt of a job has its own cleanup, which the other system must not take for a repetition. */
function effectOf({ label, run, undoes, jobAttempt }: Entry): string {
  return `${label} of run ${run}${undoes === undefined ? '' : `, attempt ${jobAttempt}`}`
}

function failsNow({ label, fails, attempt }: Entry, runAttempt: number): boolean {
  if (fails === undefined || (label.includes(' ') && !label.endsWith(` ${items[1]}`))) return false
  return fails === 'always' || (fails === 'in the first try' ? attempt : runAttempt) === 1
}
