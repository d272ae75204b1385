/** Runs the judge of `cardumen grade`, and turns the runs that it saves into runs of the playground. */
import { checkText } from '../../src/lab/course/check-words.ts'
import type { Exercise, Language } from '../../src/lab/course/exercise.ts'
import { exercises } from '../../src/lab/course/exercises.ts'
import { type Grade, gradeOf, pointsOf, type Verdict } from '../../src/lab/course/grade.ts'
import { cleaned, judge } from '../../src/lab/course/judge-exercise.ts'
import { lineOf } from '../../src/lab/course/judge-schedule.ts'
import { solutionVariant } from '../../src/lab/course/solution-algorithm.ts'
import { StudentModule } from '../../src/lab/course/student-module.ts'
import { functionsOf, withRules } from '../../src/lab/protocol/machine-rules.ts'
import { parseVariantName, variantOf } from '../../src/lab/protocol/variant.ts'
import { labModelPrefix, type Settings } from '../../src/lab/saved-schedule.ts'
import type { Choice } from '../../src/simulator/explorer/exploration.ts'
import { decodeTrace } from '../../src/simulator/traces/saved-trace.ts'
import { viewOf } from './answer.ts'
import { withTypesErased } from './erasable-syntax.ts'
import type { Counterexample, Report } from './grader-messages.ts'
import type { Request, Run, View } from './messages.ts'
import { moveOf } from './moves.ts'
import { PlayedRun } from './played-run.ts'
import { shownEvents } from './shown-events.ts'

/** A run that never ends would not fit into one answer. */
const shownEventsMax = 2_000

export class Grading {
  readonly #exercise: Exercise
  readonly #text: string
  readonly #language: Language
  readonly #judging: AsyncIterator<Verdict>
  readonly #verdicts: Verdict[] = []

  constructor(name: string, text: string, language: Language) {
    this.#exercise = exerciseNamed(name)
    this.#text = text
    this.#language = language
    this.#judging = judge(this.#exercise, text, language, { stripTypes })
  }

  /** Waits for one more verdict. Returns the share of the checks that have one, and at the end the report. */
  async advance(): Promise<Report | number> {
    const next = await this.#judging.next()
    if (next.done !== true) {
      this.#verdicts.push(next.value)
      return new Set(this.#verdicts.flatMap(({ checks }) => checks)).size / pointsOf(this.#exercise).size
    }
    const { checks, ...total } = this.#grade
    return {
      ...total,
      checks: checks.map(({ flaw, ...check }, at) => {
        // A check that fails only because another does has a copy of that one's flaw, and no run of its own.
        const isOwn = flaw !== checks[at - 1]?.flaw && this.#verdicts.some((verdict) => verdict.flaw === flaw)
        const about = checkText(this.#exercise, check.name, this.#language)
        return { ...check, about, why: flaw?.text, hasRun: isOwn && Boolean(flaw?.trace) }
      }),
    }
  }

  counterexample(check: string): Counterexample {
    const { header, events } = decodeTrace(this.#grade.checks.find(({ name }) => name === check)?.flaw?.trace ?? '')
    if (header?.kind === 'schedule') {
      const run: Run = {
        variant: header.model.slice(labModelPrefix.length),
        members: (header.settings as Settings).members,
        moves: (header.choices as readonly Choice[]).map(moveOf),
        ...('levels' in this.#exercise && { code: cleaned(this.#text) }),
      }
      // The playground allows fewer steps than the explorer.
      if (run.code === undefined || solutionView(run).violation !== undefined) return { kind: 'schedule', run }
    }
    const omitted = Math.max(0, events.length - shownEventsMax)
    return {
      kind: 'recording',
      events: shownEvents(events.slice(omitted)),
      omitted,
      countsSteps: header?.kind === 'schedule',
    }
  }

  get #grade(): Grade {
    return gradeOf(this.#exercise, this.#verdicts, this.#language)
  }
}

/** Answers the playground about a run whose variant is an exercise, with a level and a claim as its settings. */
export function solutionView(request: Request): View {
  const options = parseVariantName(request.variant)
  const exercise = exerciseNamed(options.name)
  if (!('levels' in exercise)) throw new Error(`The solution of "${exercise.name}" is not a machine.`)
  const { solution, invoke } = new StudentModule(request.code ?? '', stripTypes)
  const variant = solutionVariant(exercise, solution, options)
  const own = functionsOf(solution)
  const trusted = new Set(functionsOf(variant.algorithm).filter((each) => !own.includes(each)))
  return viewOf({ ...variant, algorithm: withRules(variant.algorithm, trusted, invoke) }, request)
}

/** Writes a run of the playground as the answer to a `break-` exercise. */
export function scheduleLines(name: string, moves: readonly string[], language: Language): string[] {
  const exercise = exerciseNamed(name)
  if (exercise.kind !== 'break') throw new Error(`The solution of "${name}" is not a schedule.`)
  const run = new PlayedRun(variantOf(exercise.algorithm, exercise), exercise.members)
  return moves.flatMap((move, at) => {
    const before = run.global
    run.follow([move])
    return run.choices.slice(at).map((choice) => lineOf(choice, before, language))
  })
}

function exerciseNamed(name: string): Exercise {
  const exercise = exercises.find((each) => each.name === name)
  if (exercise === undefined) throw new Error(`The course has no exercise "${name}".`)
  return exercise
}

function stripTypes(text: string): string {
  return withTypesErased(text, { transforms: ['typescript'], disableESTransforms: true, keepUnusedImports: true })
}
