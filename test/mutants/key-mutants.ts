/** Planted bugs in declared keys, the comparison of arguments, and shared children; `mutant.ts` explains the fields. */
import type { TestedMutant } from './mutant.ts'

const runs = 'src/work/runs'
const test = { file: `${runs}/create/shared-children.test.ts` }

export const keyMutants: readonly TestedMutant[] = [
  {
    name: 'key-percent-not-encoded',
    breaks: 'A value that looks like an encoded separator gives the key of another value.',
    file: 'src/work/model/argument-paths.ts',
    find: ".replaceAll('%', '%25')",
    replace: '',
    test: { file: 'src/work/model/argument-paths.test.ts', title: 'different values' },
  },
  {
    name: 'key-order-of-fields-counts',
    breaks: 'A repeated start is refused because its caller has written the fields in another order.',
    file: 'src/base/codec/comparable-form.ts',
    find: 'fields.sort(compareBytes)',
    replace: 'fields',
    test: { ...test, title: 'the order of fields' },
  },
  {
    name: 'shared-child-cancelled-before-its-parents',
    breaks: 'Parents that are cancelled together with their shared child fail instead.',
    file: `${runs}/control/cancellation.ts`,
    find: 'parentsFirst(selected, sharedCalls)',
    replace: 'parentsFirst(selected, new Map())',
    test: { ...test, title: 'parents that are cancelled together' },
  },
  {
    name: 'shared-child-descends-from-first-parent',
    breaks: 'Cancelling the parent that has started a shared child fails the others.',
    file: `${runs}/create/children.ts`,
    find: '? ({ isShared: true } as const)',
    replace: '? ({ isShared: true, parent: linkOf(parent, entry), lineage: lineageBelow(parent) } as const)',
    test: { ...test, title: 'nothing that happens' },
  },
  {
    name: 'shared-call-outlives-its-cancellation',
    breaks: 'A cancelled parent waits for the end of a shared child.',
    file: `${runs}/create/children.ts`,
    find: 'return await endOfSharedCall(stores, parent, key, nowMs)',
    replace: 'return noChange',
    test: { ...test, title: 'nothing that happens' },
  },
  {
    name: 'shared-child-reports-to-one-step',
    breaks: 'Of two steps that await one shared child, one never ends.',
    file: 'src/work/replay/live-steps.ts',
    find: 'step.sharesChild === true ?',
    replace: 'false ?',
    test: { ...test, title: 'nothing that happens' },
  },
  {
    name: 'shared-child-expires-unread',
    breaks: 'After an outage, a shared child is removed before its parents have its outcome.',
    file: `${runs}/end/retention.ts`,
    find: 'await beforeSweep()',
    replace: '',
    test: { ...test, title: 'removed before any worker' },
  },
  {
    name: 'shared-child-deleted-unread',
    breaks: 'The deletion of a shared child takes its outcome from its parents.',
    file: `${runs}/control/deletion.ts`,
    find: 'awaited.has(run) ? removeAwaitedRun : removeRun',
    replace: 'removeRun',
    test: { ...test, title: 'removed before any worker' },
  },
  {
    name: 'shared-child-retried-by-every-caller',
    breaks: 'A new parent retries a shared child that has failed.',
    file: `${runs}/control/shared-retry.ts`,
    find: 'if (!isRetriedCall(await readableJournal(engine, parent), call)) return false',
    replace: '',
    test: { ...test, title: 'the retry of a parent' },
  },
]
