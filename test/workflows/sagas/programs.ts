/**
 * Generates sagas: programs that undo their steps, swallow errors and ignore signals, and what happens to their runs.
 *
 * They have too many outcomes for a reference interpreter, so only their ledger judges them.
 */
import { fc } from '../../support/seeded-properties.ts'
import type { MoveKind } from '../../support/simulated-move.ts'

export interface Body {
  readonly durationMs?: number
  /** The time between its effect and its return. */
  readonly answerMs?: number
  readonly fails?: 'once' | 'always'
  /** It throws after its effect. Only `undoUnknown` can cover that, so the step gets one. */
  readonly losesAnswer?: boolean
  readonly heedsSignal?: boolean
  readonly hasUndo?: boolean
  readonly hasUndoUnknown?: boolean
  readonly undoAttempts?: number
  /** `always` lasts until an operator repeats the undo. */
  readonly undoFails?: 'once' | 'always'
  /** `later`: only the releases after the first have the option. */
  readonly repeatable?: 'always' | 'later'
  readonly timeoutMs?: number
  readonly attempts?: number
}

export interface Part extends Body {
  /** `source.ts` has the code of each kind. */
  readonly kind:
    | ('step' | 'map' | 'sleep' | 'message' | 'fetch' | 'continueAs' | 'pointOfNoReturn')
    | ('block' | 'swallow' | 'alert' | 'cleanup' | 'rental' | 'child')
    | ('step.all' | 'step.race' | 'Promise.all')
  readonly inner?: readonly Part[]
}

/** How the code of a release differs from the first. */
export type Edit = 'none' | 'without undos' | 'rewritten'

export interface Action {
  /**
   * `restart` cancels the run, and at once starts one under its key. `deploy` replaces the worker, and `canary` adds a worker
   * beside it. `restore` follows a crash of the worker and a backup, and `migrate` a shutdown.
   */
  readonly kind:
    | ('crash' | 'shutdown' | 'deploy' | 'canary' | MoveKind)
    | ('cancel' | 'cancelChild' | 'force' | 'restart' | 'replace')
    | ('retry' | 'fork' | 'delete' | 'deleteChildren' | 'retryUndos' | 'waiveUndos')
  /** The time since the previous action. Default: it waits until all runs have ended. */
  readonly afterMs?: number
  /** It is aimed at the latest fork, if there is one. */
  readonly isOnFork?: boolean
  /** A fork begins so many steps before the last. */
  readonly stepsBack?: number
  readonly edit?: Edit
}

export interface Saga {
  readonly program: readonly Part[]
  readonly actions?: readonly Action[]
  readonly isDeclared?: boolean
  /** The retention of its runs ends before the last check. */
  readonly expires?: boolean
  readonly options?: { readonly attempts?: number; readonly attemptTimeoutMs?: number; readonly deadlineMs?: number }
}

function oneOfEach<Whole>(...choices: readonly (readonly Partial<Whole>[])[]): fc.Arbitrary<Whole> {
  const fields = fc.tuple(...choices.map((each) => fc.constantFrom(...each)))
  return fields.map((drawn) => Object.assign({}, ...drawn) as Whole)
}

function times<Value>(count: number, value: Value): Value[] {
  return Array.from({ length: count }, () => value)
}

function kinds<const Kind extends string>(...names: Kind[]): { kind: Kind }[] {
  return names.map((kind) => ({ kind }))
}

/** Each body ends within the 5 s for which an abort waits. */
const timings: Body[] = [
  ...times(3, {}),
  { durationMs: 300 },
  { answerMs: 700 },
  { answerMs: 3_000 },
  { answerMs: 3_000, heedsSignal: true },
  { durationMs: 3_000 },
  { durationMs: 3_000, heedsSignal: true },
]
const failures: Body[] = [
  ...times(8, {}),
  { fails: 'once' },
  { fails: 'once' },
  { fails: 'always' },
  { timeoutMs: 1_000 },
]
const undos: Body[] = [
  ...times(4, {}),
  ...times<Body>(2, { repeatable: 'always' }),
  { repeatable: 'later' },
  ...times(6, { hasUndo: true }),
  ...times(2, { hasUndo: true, hasUndoUnknown: true }),
  { hasUndo: true, losesAnswer: true },
  { hasUndo: true, undoFails: 'once', undoAttempts: 2 },
  { hasUndo: true, undoFails: 'once' },
  { hasUndo: true, undoFails: 'always' },
]
const attempts: Body[] = [...times(4, {}), { attempts: 2 }]
/** This body takes effect after its run has stopped waiting for it, so it can only be reported. */
export const overdueBody = { durationMs: 6_200, timeoutMs: 1_000, hasUndo: true, hasUndoUnknown: true } satisfies Body
const task = fc.oneof(
  fc.constant<Part>({ kind: 'step', ...overdueBody }),
  { weight: 14, arbitrary: oneOfEach<Part>(kinds('step'), timings, failures, undos, attempts) },
  { weight: 2, arbitrary: oneOfEach<Part>(kinds('map'), timings, failures, undos) },
  { weight: 4, arbitrary: oneOfEach<Part>(kinds('sleep', 'message')) },
)

export const depthMax = 2

function partOf(depth: number): fc.Arbitrary<Part> {
  if (depth === 0) return task
  const inner = partOf(depth - 1)
  const around = (minLength: number, heads: Part[]): fc.Arbitrary<Part> =>
    fc
      .tuple(fc.constantFrom(...heads), fc.array(inner, { minLength, maxLength: 2 }))
      .map(([head, parts]) => ({ ...head, inner: parts }))
  return fc.oneof(
    { weight: 2, arbitrary: task },
    around(1, [
      ...kinds('swallow', 'alert', 'cleanup', 'rental', 'child'),
      { kind: 'cleanup', repeatable: 'always' },
      { kind: 'rental', repeatable: 'always' },
      { kind: 'child', hasUndo: true },
      { kind: 'child', attempts: 2 },
    ]),
    around(2, kinds('block', 'step.all', 'step.race', 'Promise.all')),
  )
}

const outermost = fc.oneof(
  { weight: 6, arbitrary: partOf(depthMax) },
  oneOfEach<Part>(kinds('fetch', 'continueAs', 'pointOfNoReturn')),
)
/** Many programs begin with something to undo, and end with a reason to undo it. */
const programs = fc
  .tuple(
    fc.array(oneOfEach<Part>(kinds('step'), undos), { maxLength: 1 }),
    fc.array(outermost, { minLength: 1, maxLength: 3 }),
    fc.array(oneOfEach<Part>(kinds('step'), [{ fails: 'once' }, { fails: 'once' }, { fails: 'always' }]), {
      maxLength: 1,
    }),
  )
  .map((blocks) => blocks.flat())

const moments = [150, 450, 900, 1_500, 3_300, 4_000].map((afterMs) => ({ afterMs }))
const targets = [{}, { isOnFork: true }]
const forks = [0, 1, 2, 3].map((stepsBack): Action => ({ kind: 'fork', stepsBack }))
const deployments = oneOfEach<Action>(kinds('deploy', 'canary'), moments, [
  {},
  { edit: 'without undos' },
  { edit: 'rewritten' },
])
const incident = fc.oneof(
  { weight: 2, arbitrary: oneOfEach<Action>(kinds('crash', 'crash', 'shutdown'), moments) },
  { weight: 2, arbitrary: oneOfEach<Action>(kinds('cancel'), moments, targets) },
  oneOfEach<Action>(kinds('cancelChild', 'force', 'restart', 'replace', 'retry'), moments, targets),
  oneOfEach<Action>(forks, moments, targets),
  deployments,
)
const reaction = fc.oneof(
  { weight: 2, arbitrary: oneOfEach<Action>(kinds('retry'), targets) },
  oneOfEach<Action>(forks, targets),
  oneOfEach<Action>(kinds('replace', 'delete', 'deleteChildren', 'retryUndos', 'waiveUndos'), targets),
)

const repair: Action[] = kinds('retryUndos', 'retry')
const fix: Action[] = kinds('deploy', 'retry')

export const sagas: fc.Arbitrary<Saga> = fc.record({
  program: programs,
  actions: fc
    .tuple(...[incident, reaction, fc.oneof(incident, reaction)].map((each) => fc.array(each, { maxLength: 2 })))
    .chain((phases) => fc.constantFrom([], [], [], repair, repair, fix).map((last) => [...phases.flat(), ...last])),
  isDeclared: fc.boolean(),
  expires: fc.constantFrom(false, false, false, true),
  options: fc.constantFrom(
    ...times(3, {}),
    ...times(2, { attempts: 3 }),
    { attempts: 2, attemptTimeoutMs: 2_000 },
    { deadlineMs: 2_000 },
  ),
})

const move = oneOfEach<Action>(kinds('restore', 'migrate'), [...moments, {}])
/** Few sagas have a fork beside its source, so half of these begin with one. */
const sharing = {
  program: [{ kind: 'step', hasUndo: true }, { kind: 'sleep' }],
  actions: [{ kind: 'fork', afterMs: 150 }],
} satisfies Saga

/** Sagas whose system is restored or migrated between any two actions. */
export const movedSagas: fc.Arbitrary<Saga> = fc
  .tuple(sagas, move, fc.nat(3), fc.constantFrom({ program: [], actions: [] }, sharing))
  .map(([saga, action, position, beginning]) => ({
    ...saga,
    program: [...beginning.program, ...saga.program],
    actions: [...beginning.actions, ...(saga.actions ?? []).toSpliced(position, 0, action)],
  }))

export function flat(parts: readonly Part[]): Part[] {
  return parts.flatMap((each) => [each, ...flat(each.inner ?? [])])
}

/** All parts with their labels. A label is a position, so `s10` is the first part inside of `s1`. */
export function labelled(parts: readonly Part[], prefix = 's'): [string, Part][] {
  return parts.flatMap((part, index): [string, Part][] => [
    [`${prefix}${index}`, part],
    ...labelled(part.inner ?? [], `${prefix}${index}`),
  ])
}

export function hasPart({ program }: Saga, ...wanted: Part['kind'][]): boolean {
  return flat(program).some(({ kind }) => wanted.includes(kind))
}

export function simplerThan(saga: Saga): Saga[] {
  const { program, actions = [] } = saga
  const simplerActions = actions.flatMap((action, index) => [
    actions.toSpliced(index, 1),
    ...withoutOneOf(action, ['isOnFork', 'edit']).map((simpler) => actions.with(index, simpler)),
  ])
  return [
    ...withoutOneOf(saga, ['expires', 'options']),
    ...simplerActions.map((simpler) => ({ ...saga, actions: simpler })),
    ...simplerBlocks(program).map((simpler) => ({ ...saga, program: simpler })),
  ]
}

function simplerBlocks(block: readonly Part[]): Part[][] {
  const replacementsOf = (part: Part): (readonly Part[])[] => {
    const { kind: _, inner, ...body } = part
    return [
      [],
      ...(inner === undefined ? [] : [inner, ...simplerBlocks(inner).map((simpler) => [{ ...part, inner: simpler }])]),
      ...withoutOneOf(part, Object.keys(body) as (keyof Body)[]).map((each) => [each]),
    ]
  }
  return block
    .flatMap((part, index) => replacementsOf(part).map((others) => block.toSpliced(index, 1, ...others)))
    .filter(({ length }) => length > 0)
}

function withoutOneOf<Whole extends object>(whole: Whole, fields: readonly (keyof Whole)[]): Whole[] {
  return fields
    .filter((field) => field in whole)
    .map((field) => Object.fromEntries(Object.entries(whole).filter(([name]) => name !== field)) as Whole)
}
