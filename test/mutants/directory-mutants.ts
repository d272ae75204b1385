/**
 * Planted bugs in the directory: atomic changes and look-ups, visibility, and notifications of watchers.
 *
 * The list of bugs was fixed before any was run. Afterwards, the workloads of the scenarios were changed until they found more of them,
 * and the reasons for survivors were added last. `mutant.ts` explains the fields.
 */
import type { Mutant } from './mutant.ts'

const access = 'src/core/naming/directory/column-access.ts'
const edits = 'src/core/naming/directory/edits.ts'
const feed = 'src/core/naming/directory/feeds.ts'
const reads = 'src/core/naming/directory/directory-reads.ts'
const server = 'src/core/naming/directory/server.ts'
const store = 'src/core/naming/directory/directory-store.ts'
const client = 'src/core/naming/directory/client.ts'

const ofRows: readonly Mutant[] = [
  {
    name: 'directory-write-unconditional',
    breaks: 'Rows that a change depends on may have changed when it is written.',
    file: store,
    find: 'fitting([...this.#fence, ...conditions])',
    replace: 'fitting([...this.#fence, ...conditions].slice(0, this.#fence.length))',
    scenarios: ['directory'],
  },
  {
    name: 'directory-fence-left-out',
    breaks: 'A server that was replaced continues to write.',
    file: store,
    find: 'fitting([...this.#fence, ...conditions])',
    replace: 'fitting([...conditions])',
    scenarios: ['directory', 'directory-watch'],
    survives:
      'a change is conditional on everything that it was based on; the fence keeps out a server whose capability was revoked in the meantime. src/core/naming/directory/directory-store.test.ts finds it',
  },
  {
    name: 'directory-changes-in-two-transactions',
    breaks: 'Of an install or a move, one row is written first, and the rest afterwards.',
    file: 'src/core/naming/directory/directory-writes.ts',
    find: 'store.write(conditions, all)',
    replace: 'store.write(conditions, all.slice(0, 1)).then((first) => first && store.write([], all.slice(1)))',
    scenarios: ['directory'],
  },
  {
    name: 'directory-move-keeps-the-old-name',
    breaks: 'A row that was moved can still be found under its old name.',
    file: edits,
    find: '  plan.remove(source)\n',
    replace: '',
    scenarios: ['directory'],
  },
  {
    name: 'directory-expected-uncompared',
    breaks: 'A change is made although the row has a later version than the caller expects.',
    file: edits,
    find: 'if (expected !== undefined && expected !== row.version) throw clash()',
    replace: 'if (expected !== undefined && expected > row.version) throw clash()',
    scenarios: ['directory'],
  },
  {
    name: 'directory-enter-overwrites',
    breaks: 'Entering an existing name replaces its capability.',
    file: edits,
    find: '      if (target.row.value !== undefined) throw asking.isInstall ? clash() : nameExists()\n',
    replace: '',
    scenarios: ['directory'],
  },
  {
    name: 'directory-replace-resets-masks',
    breaks: 'Replacing a capability resets the masks of its row.',
    file: edits,
    find: 'enteredRow(given(edit.capabilities), masks, asking)',
    replace: 'enteredRow(given(edit.capabilities), undefined, asking)',
    scenarios: ['directory'],
  },
  {
    name: 'directory-path-of-many-moments',
    breaks: 'A look-up returns a row behind a link that has changed in the meantime.',
    file: reads,
    find: 'this.#options.store.rowWhile(location.directory, location.name, location.conditions)',
    replace: 'this.#options.store.rowWhile(location.directory, location.name, [])',
    scenarios: ['directory'],
  },
  {
    name: 'directory-setlookup-of-many-moments',
    breaks: 'A look-up of many names returns each as it was at a different moment.',
    file: reads,
    find: 'await this.#options.store.rowsWhile(reached, conditions)',
    replace: '[]; for (const { directory, name } of reached) rows.push(await this.#options.store.row(directory, name))',
    scenarios: ['directory'],
  },
  {
    name: 'directory-lookup-from-memory',
    breaks: 'A look-up is answered from the cache although the caller did not allow that.',
    file: 'src/core/naming/directory/client.ts',
    find: 'const known = maxAgeMs > 0 ? this.#cache.find(path, this.#connection.now() - maxAgeMs) : undefined',
    replace: 'const known = this.#cache.find(path, this.#connection.now() - maxAgeMs - 1_000)',
    scenarios: ['directory'],
  },
  {
    name: 'directory-masks-not-applied',
    breaks: 'A look-up returns all rights of the entered capability, whatever the masks say.',
    file: access,
    find: 'hasRights(mask, capability.rights) ? capability',
    replace: 'hasRights(mask, 0) ? capability',
    scenarios: ['directory'],
  },
]

const ofWatches: readonly Mutant[] = [
  {
    name: 'directory-head-not-rewritten',
    breaks: 'A change of rows does not change the sequence number of the directory.',
    file: 'src/core/naming/directory/directory-writes.ts',
    find: '...after.map(({ put }) => put), ',
    replace: '',
    scenarios: ['directory-watch'],
  },
  {
    name: 'directory-head-tells-of-one-change',
    breaks: 'If a transaction makes several changes, watchers learn of only one.',
    file: 'src/core/naming/directory/transaction-plan.ts',
    find: '{ ...head.value, count, changes, ...times }',
    replace: '{ ...head.value, count, changes: changes.slice(-1), ...times }',
    scenarios: ['directory-watch'],
  },
  {
    name: 'directory-feed-begins-too-late',
    breaks: 'The watch that watchers share begins one change too late.',
    file: feed,
    find: 'this.#asOf) + 1)',
    replace: 'this.#asOf) + 2)',
    scenarios: ['directory-watch'],
  },
  {
    name: 'directory-feed-catches-up-too-late',
    breaks: 'A watcher that has to catch up begins one change too late.',
    file: feed,
    find: 'const from = revision(after + 1)',
    replace: 'const from = revision(after + 2)',
    scenarios: ['directory-watch'],
  },
  {
    name: 'directory-feed-catches-up-too-early',
    breaks: 'A watcher that has to catch up gets the last change that it saw again.',
    file: feed,
    find: 'const from = revision(after + 1)',
    replace: 'const from = revision(after)',
    scenarios: ['directory-watch'],
    survives: 'the client of the watcher skips changes that it has already seen',
  },
  {
    name: 'directory-feed-skips-the-past',
    breaks: 'A watcher that resumes gets only changes that the feed has seen itself.',
    file: feed,
    find: 'if (after < this.#complete) {\n        for',
    replace: 'if (after < Math.min(this.#complete, 0)) {\n        for',
    scenarios: ['directory-watch'],
  },
  {
    name: 'directory-watch-resumes-from-now',
    breaks: 'A watch that was interrupted continues from the present.',
    file: client,
    find: 'client.watch({ from: seen },',
    replace: 'client.watch({ from: seen === from ? seen : undefined },',
    scenarios: ['directory-watch'],
  },
  {
    name: 'directory-watch-ends-with-its-server',
    breaks: 'A watch fails if the server of the directory dies.',
    file: client,
    find: 'isTemporary(error) &&',
    replace: "isTemporary(error) && error.code !== 'member-died' &&",
    scenarios: ['directory-watch'],
  },
  {
    name: 'directory-hidden-row-told',
    breaks: 'Watchers are told of names that they are not allowed to see.',
    file: server,
    find: '  if (!knew && !knows) return []\n',
    replace: '',
    scenarios: ['directory-watch'],
  },
  {
    name: 'directory-hiding-not-told',
    breaks: 'A watcher is not told when a row becomes hidden from it.',
    file: server,
    find: '  const knows = after.length > 0 && mayKnowOf(after, held)\n',
    replace: '  const knows = after.length > 0 && (knew || mayKnowOf(after, held))\n',
    scenarios: ['directory-watch'],
  },
  {
    name: 'directory-hidden-row-listed',
    breaks: 'A listing includes names that are hidden from the caller.',
    file: reads,
    find: 'if (mayKnowOf(row.row.masks, held) && !isOtherHome(view, row.name))',
    replace: 'if (mayKnowOf(row.row.masks, held | 0x100) && !isOtherHome(view, row.name))',
    scenarios: ['directory-watch'],
  },
]

export const directoryMutants: readonly Mutant[] = [...ofRows, ...ofWatches]
