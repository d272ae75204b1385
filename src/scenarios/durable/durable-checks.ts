/**
 * Judges what witnesses saw of the runs of `durable-work.ts`.
 *
 * A step counts as recorded from the moment when a later body or a caller knows its value. A process whose lease has
 * ended may still run a body until it learns of that, so only the values of such bodies are judged, not their times.
 */
import { type CertainVerdict, held, violated } from '../../simulator/checkers/verdict.ts'
import { attemptsNeeded, type Body, type Moment, notes, type Values } from './durable-work.ts'

export type BodySighting = Body & {
  readonly moment: Moment
  readonly process: string
  /** False if the lease of the process may have ended. */
  readonly isMember: boolean
}
export type Sighting =
  | BodySighting
  /** A caller was told of the run's end. `owed` are the labels of steps that must have ended by then. */
  | { readonly moment: 'result'; readonly run: string; readonly known: Values; readonly owed?: readonly string[] }

/** Each gets the sightings of one run, and describes the first violation. */
const claims: Readonly<Record<string, (sightings: readonly Sighting[]) => string | undefined>> = {
  'own-result': findSwap,
  'recorded-once': findRepetition,
  'one-owner': findSecondOwner,
  attempts: findWrongAttempt,
  'accepted-done': findDroppedStep,
}

/** Returns one verdict for each claim. @param sightings - in the order in which they happened. */
export function checkRuns(sightings: readonly Sighting[]): readonly CertainVerdict[] {
  const runs = Map.groupBy(sightings, ({ run }) => run)
  const families = Map.groupBy(sightings, ({ run }) => run.split('/', 1)[0] as string)
  const judge = (claim: string, find: (typeof claims)[string], groups: typeof runs): CertainVerdict => {
    for (const [run, ofRun] of groups) {
      const text = find(ofRun)
      if (text !== undefined) return violated(claim, `In the run ${run}, ${text}.`)
    }
    return held
  }
  return [
    ...Object.entries(claims).map(([claim, find]) => judge(claim, find, runs)),
    judge('cleanup-last', findEarlyCleanup, families),
  ]
}

function findDroppedStep(sightings: readonly Sighting[]): string | undefined {
  const ended = new Set<string>()
  for (const sighting of sightings) {
    if (sighting.moment === 'ended') ended.add(sighting.label)
    const dropped = sighting.moment === 'result' ? sighting.owed?.find((label) => !ended.has(label)) : undefined
    if (dropped !== undefined) return `"${dropped}" was dropped`
  }
  return undefined
}

/** Once a run cleans up, none of its other bodies may still run, and no body of its children. */
function findEarlyCleanup(sightings: readonly Sighting[]): string | undefined {
  const cleaning = new Set<string>()
  for (const body of sightings) {
    if (body.moment === 'result' || !body.isMember) continue
    const isCleanup = body.label === 'undo' || body.label === 'undone'
    if (isCleanup) cleaning.add(body.run)
    const early = [...cleaning].find((run) => (run === body.run ? !isCleanup : body.run.startsWith(`${run}/`)))
    if (early !== undefined)
      return `"${body.label}" of ${body.run} ${body.moment} after the cleanup of ${early} had begun`
  }
  return undefined
}

function findSwap(sightings: readonly Sighting[]): string | undefined {
  const labels = new Map(bodiesOf(sightings, 'ended').map(({ value, label }) => [value, label]))
  const isOwn = (run: string, label: string, value: string): boolean => {
    if (notes.includes(label)) return value === label
    if (label === 'child') return value.startsWith(`last of ${run}/child:`)
    return label === 'winner' || (label === 'once' && value === 'unknown') || labels.get(value) === label
  }
  for (const { run, known } of sightings)
    for (const [label, value] of Object.entries(known))
      if (!isOwn(run, label, value)) return `"${label}" got the result "${value}"`
  return undefined
}

function findRepetition(sightings: readonly Sighting[]): string | undefined {
  const recorded = new Map<string, string>()
  for (const sighting of sightings) {
    if (sighting.moment === 'began' && sighting.isMember && recorded.has(sighting.label))
      return `"${sighting.label}" ran on ${sighting.process} after it had been recorded`
    for (const [label, value] of Object.entries(sighting.known)) {
      const first = recorded.get(label) ?? value
      if (value !== first) return `the result of "${label}" changed from "${first}" to "${value}"`
      recorded.set(label, value)
    }
  }
  return undefined
}

function findSecondOwner(sightings: readonly Sighting[]): string | undefined {
  const begun: BodySighting[] = []
  for (const body of sightings) {
    if (body.moment === 'began') begun.push(body)
    if (body.moment !== 'ended' || !body.isMember) continue
    const rival = begun
      .slice(begun.findIndex(({ value }) => value === body.value) + 1)
      .find(({ isMember, process, label }) => isMember && (process !== body.process || label === body.label))
    if (rival !== undefined)
      return `${rival.process} began "${rival.label}" while ${body.process} was running "${body.label}"`
  }
  return undefined
}

function findWrongAttempt(sightings: readonly Sighting[]): string | undefined {
  const keys = new Set<string>()
  for (const [label, bodies] of Map.groupBy(bodiesOf(sightings, 'began'), (body) => body.label)) {
    if (label === 'once' && bodies.length > 1) return `"once" ran ${bodies.length} times`
    const [key = '', other] = new Set(bodies.map((body) => body.key))
    if (other !== undefined) return `"${label}" had the keys ${key} and ${other}`
    if (keys.has(key)) return `"${label}" had the key of another step, ${key}`
    keys.add(key)
    const attempts = bodies.filter(({ isMember }) => isMember).map(({ attempt }) => attempt)
    if (attempts.some((attempt, at) => attempt > attemptsNeeded || attempt < (attempts[at - 1] ?? 1)))
      return `"${label}" had the attempts ${attempts.join(', ')}`
  }
  return undefined
}

function bodiesOf(sightings: readonly Sighting[], moment: Moment): readonly BodySighting[] {
  return sightings.filter((sighting): sighting is BodySighting => sighting.moment === moment)
}
