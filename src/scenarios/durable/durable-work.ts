/**
 * A durable function that tells a witness what it does, for the scenario `durable` and for campaigns with real processes.
 *
 * Each execution of a step's body returns a value that no other returns, and reports all values that the function has
 * got so far. So `durable-checks.ts` can tell from outside, without reading a journal, what was recorded and when.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import type { Random } from '../../base/random.ts'
import { messageOf } from '../../base/thrown.ts'
import { text } from '../../kernel/schemas.ts'
import { sleep } from '../../kernel/sleep.ts'
import type { Clock } from '../../platform/clock.ts'
import type { Step, StepOptions } from '../../work/replay/step.ts'
import { inlineBytesMax } from '../../core/contents/interface.ts'

export const parts = [
  'plain',
  'branches',
  'race',
  'once',
  'retried',
  'sleep',
  'messages',
  'child',
  'large',
  'unawaited',
  'continued',
] as const
/** These end only when the run is cancelled. `guardian` awaits a child that is `endless`. */
export const endlessParts = ['endless', 'asleep', 'guardian'] as const
export type Part = (typeof parts)[number] | (typeof endlessParts)[number]

export interface Task {
  /** The key of the run. */
  readonly run: string
  readonly parts: readonly Part[]
  /** What the run had got before it continued as a new one. */
  readonly known?: Values
}

/** What the function has got, by label. A label names one step of a run; unlike the step's name, it is unique. */
export type Values = Readonly<Record<string, string>>

/** One execution of a step's body. */
export interface Body {
  readonly run: string
  readonly label: string
  readonly key: string
  readonly attempt: number
  /** What it returns. */
  readonly value: string
  readonly known: Values
}

export type Moment = 'began' | 'ended' | 'aborted'
export type Work<Input extends Task = Task> = (task: Input) => Promise<Values>

interface Surroundings<Input extends Task> {
  /** Inside of `step.cleanup`, it gives the `step` of that cleanup. */
  readonly durableStep: () => Step
  /** The exported function, for children. */
  readonly work: Work<Input>
  readonly clock: Clock
  readonly random: Random
  readonly witness: (moment: Moment, body: Body) => void
}

/** What a run with the part `messages` must be sent, under the name `note` and in this order. */
export const notes = ['first note', 'second note']
export const attemptsNeeded = 3
/** One result fills a page of the journal, and one needs a file. */
const resultLengths: Readonly<Record<string, number>> = { plain: 3_000, large: inlineBytesMax + 1 }
const bodyMsMax = 600
const timeoutMs = 500
const dayMs = 86_400_000

/** Draws two to four different parts. */
export function drawTask(run: string, random: Random): Task {
  const left = [...parts]
  const draws = Array.from({ length: 2 + random.below(3) }, () => left.splice(random.below(left.length), 1))
  return { run, parts: draws.flat() }
}

export async function perform<Input extends Task>(task: Input, surroundings: Surroundings<Input>): Promise<Values> {
  const { durableStep, work, clock, random, witness } = surroundings
  let step = durableStep()
  const { run } = task
  const known: Record<string, string> = { ...task.known }

  const act = async (label: string, options: StepOptions = {}, name = label): Promise<string> => {
    const before = { ...known }
    const result = await step(
      name,
      async ({ key, attempt, signal }) => {
        const value = `${label} of ${run}: ${random.below(2 ** 30)}`
        const body = { run, label, key, attempt, value, known: before }
        witness('began', body)
        try {
          await sleep(clock, label === 'endless' ? dayMs : random.next() ** 3 * bodyMsMax, signal)
        } catch (error) {
          // Like a request that is under way, it takes a while to stop.
          if (messageOf(signal.reason).endsWith('was cancelled.'))
            await sleep(clock, random.below(bodyMsMax), undefined)
          throw error
        } finally {
          witness(signal.aborted ? 'aborted' : 'ended', body)
        }
        if (label === 'retried' && attempt < attemptsNeeded) throw new Error(`Attempt ${attempt} fails.`)
        return value.padStart(resultLengths[label] ?? 0)
      },
      options,
    )
    known[label] = result.trimStart()
    return label
  }

  // All branches use the same names, so only the order of the journal tells their second steps apart.
  const branch = async (side: string): Promise<void> => {
    await act(`${side} fetch`, {}, 'fetch')
    await act(`${side} use`, {}, 'use')
  }

  const childOf = (name: string, part: Part): Input => ({ ...task, run: `${run}/${name}`, parts: [part], known: {} })

  const ways: Record<Part, (rest: readonly Part[]) => Promise<unknown>> = {
    plain: () => act('plain'),
    large: () => act('large'),
    endless: () => act('endless'),
    retried: () => act('retried', { attempts: attemptsNeeded, backoff: { initialMs: 100 } }),
    sleep: () => step.sleep('nap', 700),
    asleep: () => step.sleep('night', dayMs),
    branches: () => Promise.all(['left', 'middle', 'right'].map(branch)),
    race: async () => {
      const runners = [act('hare'), act('tortoise')]
      known['winner'] = await Promise.race(runners)
      await Promise.all([act('prize'), ...runners])
    },
    once: () =>
      act('once', { once: true }).catch((error: unknown) => {
        if (!isCardumenError(error, 'step-interrupted')) throw error
        known['once'] = error.executed
      }),
    messages: async () => {
      for (const note of notes)
        while (known[note] === undefined) {
          const got = await Promise.race([step.receive('note', text(100)), step.sleep('give up', timeoutMs)])
          if (got !== undefined) known[note] = got
        }
    },
    child: async () => {
      const values = await step.call('child', work, childOf('child', 'plain'))
      known['child'] = values['last'] ?? ''
    },
    guardian: () => step.call('ward', work, childOf('ward', 'endless')),
    // The function returns before this step has begun.
    unawaited: async () => void afterwards.push('unawaited'),
    continued: (rest) => step.continueAs(work, { ...task, parts: [...rest, ...afterwards], known }),
  }
  const afterwards: Part[] = []
  try {
    for (const [index, part] of task.parts.entries()) await ways[part](task.parts.slice(index + 1))
    await act('last')
  } catch (error) {
    if (!isCardumenError(error, 'cancelled')) throw error
    await step.cleanup(async () => {
      step = durableStep()
      await act('undo')
      await step.sleep('settle', 100)
      await act('undone')
    })
    throw error
  }
  for (const label of afterwards) act(label).catch(() => undefined)
  return { ...known }
}
