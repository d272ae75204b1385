/** Planted bugs of undos; `mutant.ts` explains the fields. */
import type { TestedMutant } from './mutant.ts'

const replay = { file: 'test/work/replay/open-undos.test.ts' }
const owed = { file: 'test/work/owed-undos.test.ts' }
const sagas = { file: 'test/workflows/sagas/sagas.test.ts' }

export const undoMutants: readonly TestedMutant[] = [
  {
    name: 'skipped-step-runs-in-bulk',
    breaks: 'A request that names no step runs one that a cancellation has skipped.',
    file: 'src/work/runs/control/retry-and-waive.ts',
    find: 'choice.step === undefined || skipped.length > 1',
    replace: 'skipped.length > 1',
    test: { file: 'test/work/replay/cleanups.test.ts' },
  },
  {
    name: 'undo-unknown-forgotten-by-success',
    breaks: 'A run that succeeds does not report a step that may have taken effect.',
    file: 'src/work/journal/undo-ledger.ts',
    find: " || reason === 'unknown' || isDue",
    replace: ' || isDue',
    test: replay,
  },
  {
    name: 'undo-waived-runs',
    breaks: 'An undo runs although an operator has waived it.',
    file: 'src/work/replay/cancellation/offered-undos.ts',
    find: 'if (ledger?.released.has(step.id) === true && !isRecorded) return',
    replace: '',
    test: replay,
  },
  {
    name: 'undo-dropped-by-sibling',
    breaks: 'A point of no return drops the undos of the branches beside it.',
    file: 'src/work/replay/cancellation/offered-undos.ts',
    find: 'areSiblings(step.branch, branch) || this',
    replace: 'this',
    test: replay,
  },
  {
    name: 'undo-overdue-settled',
    breaks: 'An undo settles a step whose body may still take effect.',
    file: 'src/work/journal/undo-ledger.ts',
    find: "if (entry.kind === 'done' && this.overdue.has(id) && entry.isRequested !== true) return",
    replace: '',
    test: replay,
  },
  {
    name: 'undo-winner-retried',
    breaks: 'A retry repeats the undone winner of a race, against the records of the losers.',
    file: 'src/work/journal/journal-judge.ts',
    find: "if (isFixed === true) return { reason: 'fixed', step: name }",
    replace: '',
    test: sagas,
  },
  {
    name: 'undo-choice-ignores-occurrence',
    breaks: 'Waiving one occurrence of a step waives all of them.',
    file: 'src/work/runs/control/retry-and-waive.ts',
    find: ' && undo.occurrence === occurrence',
    replace: '',
    test: owed,
  },
  {
    name: 'undo-given-to-namesake',
    breaks: "A parent's repeated undos undo a later run under the key of its child.",
    file: 'src/work/runs/control/retry-and-waive.ts',
    find: 'if (child.row.startedAtMs > start.atMs) continue',
    replace: '',
    test: owed,
  },
]
