/**
 * Generates trials: a workflow as plain data, and what happens to its run.
 *
 * Durations keep clear of each other and of the 5 s of grace, so that no outcome depends on a close call.
 */
import { step } from '../../src/work/node/imported-step.ts'
import { fc } from '../support/seeded-properties.ts'

/** What the body of a step does. It takes effect at its end, unless it fails. */
export interface Body {
  readonly durationMs?: number
  /** `try` is the first attempt of the step, and `attempt` the first of its job. */
  readonly fails?: 'always' | 'in the first try' | 'in the first attempt'
  readonly ignoresSignal?: boolean
}

/** How release 2 differs at a statement. A `random` name differs in every replay, without a release. */
export type Edit = 'insert' | 'remove' | 'rename' | 'patch' | 'grow' | 'random'

export interface Statement extends Body {
  /** `source.ts` shows the code of each kind. Those of the first line are tasks: one call of `step`. */
  readonly kind:
    | ('step' | 'map' | 'sleep' | 'receive' | 'call' | 'start')
    | ('all' | 'allThenSettled' | 'allSettled' | 'race' | 'step.all' | 'step.race' | 'branch')
    | ('catch' | 'rethrow' | 'finally')
    | ('forget' | 'listen' | 'loop' | 'tell' | 'launch')
  /** Unique in its program. */
  readonly name: string
  /** Its block, its inputs, its branches, or the function of its child. */
  readonly inner: readonly Statement[]
  readonly attempts?: number
  /** A `receive` with a timeout gets no message. */
  readonly timeoutMs?: number
  readonly edit?: Edit | undefined
}

export interface Incident {
  /** The first `crash` or `shutdown` deploys release 2, if the program has one. An `outage` stops the engine. */
  readonly kind: 'crash' | 'shutdown' | 'cancel' | 'outage'
  /** The time since the start, or since the incident before. */
  readonly afterMs: number
}

export interface Trial {
  readonly program: readonly Statement[]
  readonly incidents: readonly Incident[]
  /** The attempts of the job. */
  readonly attempts: number
  /** The slots of a worker that serves the functions by name, and those of the queue. */
  readonly concurrency?: number | undefined
  /** A second worker, which never fails, has three slots and takes no jobs from the queue. */
  readonly hasSpare?: boolean
  /** A second run follows under the same key, without incidents. */
  readonly reusesKey?: boolean
  /** A job that calls `Promise.race` begins in the same turn. */
  readonly hasNeighbour?: boolean
  /** The worker states its release although there is only one. */
  readonly statesRelease?: boolean
  /** A function by name is pinned. A deployment leaves its run without code, so the run is then cancelled. */
  readonly isPinned?: boolean
}

/** The items of every map and loop. Only the second has the statement's `fails`. */
export const items = ['ana', 'ben', 'cleo']
export const addedItem = 'zoe'

type Drawn = fc.Arbitrary<Statement>

function mixOf(...choices: readonly (readonly [weight: number, Drawn])[]): Drawn {
  return fc.oneof(...choices.map(([weight, arbitrary]) => ({ weight, arbitrary })))
}

const oneIn = (count: number): fc.Arbitrary<boolean> => fc.nat(count - 1).map((drawn) => drawn === count - 1)
const some = (of: Drawn, minLength: number, maxLength: number): fc.Arbitrary<Statement[]> =>
  fc.array(of, { minLength, maxLength })

function leaf(kind: Statement['kind'], ...choices: readonly Partial<Statement>[][]): Drawn {
  const fields = fc.tuple(...choices.map((each) => fc.constantFrom(...each)))
  return fields.map((drawn) => Object.assign({ kind, name: '', inner: [] }, ...drawn) as Statement)
}

function around(kinds: readonly Statement['kind'][], inner: fc.Arbitrary<Statement[]>): Drawn {
  return fc.record({ kind: fc.constantFrom(...kinds), name: fc.constant(''), inner })
}

const timings: Partial<Statement>[] = [
  {},
  { durationMs: 300 },
  { durationMs: 3_000 },
  { durationMs: 3_000, ignoresSignal: true },
  { durationMs: 7_000 },
]
const failures: Partial<Statement>[] = [
  { fails: 'always' },
  { fails: 'always', attempts: 2 },
  { fails: 'in the first attempt' },
  { fails: 'in the first attempt', ignoresSignal: true },
  { fails: 'in the first try', attempts: 2 },
  { timeoutMs: 1_000 },
  { timeoutMs: 1_000, attempts: 2 },
]
const body = (kind: 'step' | 'map'): Drawn => mixOf([3, leaf(kind, timings)], [2, leaf(kind, timings, failures)])
const sleep = leaf('sleep', [{ durationMs: 600 }, { durationMs: 8_000 }])
const receive = leaf('receive', [{}, {}, { timeoutMs: 2_000 }])
const child = around(['call', 'call', 'start'], some(mixOf([2, body('step')], [1, sleep]), 1, 2))
const task = mixOf([6, body('step')], [2, sleep], [2, receive], [1, body('map')], [2, child])
const guarded = (inner: Drawn): Drawn => around(['rethrow', 'catch', 'finally'], some(inner, 1, 3))
const branch = around(['branch'], some(mixOf([3, task], [1, guarded(task)]), 1, 2))

const editsByKind: Partial<Record<Statement['kind'], readonly Edit[]>> = {
  step: ['insert', 'remove', 'rename', 'patch', 'patch', 'random'],
  sleep: ['insert', 'remove', 'rename'],
  map: ['remove', 'rename', 'grow'],
}
const edited = fc.tuple(fc.oneof(body('step'), sleep, body('map')), fc.nat(5)).map(([statement, index]) => {
  const edits = editsByKind[statement.kind] ?? []
  return { ...statement, edit: edits[index % edits.length] }
})
const simple = mixOf(
  [6, task],
  [3, edited],
  [5, around(['all', 'allThenSettled', 'allSettled', 'race'], some(mixOf([1, body('step')], [1, task]), 2, 3))],
  [2, around(['forget'], some(mixOf([1, child], [2, task]), 1, 1))],
  [2, fc.oneof(leaf('listen'), leaf('loop'), leaf('tell'), leaf('launch'))],
  ['all' in step ? 2 : 0, around(['step.all', 'step.race'], some(branch, 2, 2))],
)
const incidentOf = (...kinds: Incident['kind'][]): fc.Arbitrary<Incident> =>
  fc.record({ kind: fc.constantFrom(...kinds), afterMs: fc.constantFrom(0, 150, 450, 1_500, 4_000, 9_000) })

export const trials: fc.Arbitrary<Trial> = fc
  .record({
    program: some(mixOf([6, simple], [3, guarded(simple)], [1, guarded(guarded(simple))]), 1, 4),
    deployment: incidentOf('crash', 'crash', 'shutdown'),
    incidents: fc.array(incidentOf('crash', 'shutdown', 'cancel', 'outage'), { maxLength: 2 }),
    attempts: fc.constantFrom(1, 2),
    reusesKey: oneIn(6),
    hasNeighbour: oneIn(3),
    statesRelease: oneIn(2),
    isPinned: oneIn(10),
    concurrency: fc.constantFrom(undefined, 1, 1, 2),
    hasSpare: oneIn(3),
  })
  .map(({ deployment, ...trial }) => {
    const isEdited = editedIn(trial.program) !== undefined
    return normalised(isEdited ? { ...trial, incidents: [deployment, ...trial.incidents.slice(1)] } : trial)
  })

/** Gives the statements their names, keeps the first edit, and leaves out what cannot be judged together with it. */
function normalised(drawn: Trial): Trial {
  const first = editedIn(drawn.program)
  let count = 0
  const named = (each: Statement): Statement => ({
    ...each,
    name: `${each.kind.replace('step.', '')}${count++}`,
    inner: each.inner.map(named),
    edit: each === first ? each.edit : undefined,
  })
  const trial = { ...drawn, program: drawn.program.map(named) }
  // A body that awaits another run keeps its slot meanwhile.
  if (trial.concurrency === 1 && flat(trial.program).some(({ kind }) => kind === 'launch')) trial.concurrency = 2
  // The spare worker would keep release 1 alive.
  if (first !== undefined) trial.hasSpare = false
  // A further attempt drops the record of a failed step, which can then be removed or renamed.
  const mayLoseRecord = first?.timeoutMs !== undefined || (first?.kind === 'step' && first.fails !== undefined)
  if (isBreaking(first) && mayLoseRecord) return { ...trial, attempts: 1 }
  // If a step with a random name is cut off or repeated, no record can show that it has run.
  return first?.edit === 'random' ? { ...trial, incidents: [], attempts: 1 } : trial
}

/** The trials that are one step simpler. fast-check's own shrinking cannot replace a statement with its block. */
export function simplerThan(trial: Trial): Trial[] {
  const flags = (['reusesKey', 'hasNeighbour', 'statesRelease', 'isPinned', 'hasSpare'] as const).filter(
    (flag) => trial[flag],
  )
  return [
    ...simplerBlocks(trial.program).map((program) => ({ program })),
    ...trial.incidents.map((_, index) => ({ incidents: trial.incidents.toSpliced(index, 1) })),
    ...(trial.attempts > 1 ? [{ attempts: 1 }] : []),
    ...(trial.concurrency === undefined ? [] : [{ concurrency: undefined }]),
    ...flags.map((flag) => ({ [flag]: false })),
  ].map((change) => normalised({ ...trial, ...change }))
}

function simplerBlocks(block: readonly Statement[]): Statement[][] {
  const replaced = (by: (statement: Statement) => (readonly Statement[])[]): Statement[][] =>
    block.flatMap((each, index) => by(each).map((others) => block.toSpliced(index, 1, ...others)))
  const unwrapped = (each: Statement): readonly Statement[] => (each.kind === 'branch' ? each.inner : [each])
  const fields = ({ kind, fails }: Statement): (keyof Statement)[] => [
    ...(['edit', 'fails', 'timeoutMs', 'ignoresSignal'] as const),
    ...(kind === 'sleep' ? [] : (['durationMs'] as const)),
    ...(fails === 'in the first try' ? [] : (['attempts'] as const)),
  ]
  return [
    ...replaced(() => [[]]),
    ...replaced(({ kind, inner }) => (kind === 'branch' || inner.length === 0 ? [] : [inner.flatMap(unwrapped)])),
    ...replaced((each) => simplerBlocks(each.inner).map((inner) => [{ ...each, inner }])),
    ...replaced((each) =>
      fields(each).flatMap((field) => (each[field] === undefined ? [] : [[{ ...each, [field]: undefined }]])),
    ),
  ].filter(({ length }) => length > 0)
}

/** The statements with all those inside them. */
export function flat(statements: readonly Statement[]): Statement[] {
  return statements.flatMap((each) => [each, ...flat(each.inner)])
}

/** Whether release 2 would take the statement's records for something else, or leave them over. */
export function isBreaking(statement: Statement | undefined): statement is Statement & { edit: Edit } {
  return statement?.edit === 'remove' || statement?.edit === 'rename' || statement?.edit === 'grow'
}

export function editedIn(program: readonly Statement[]): Statement | undefined {
  return flat(program).find(({ edit }) => edit !== undefined)
}
