/** Planted bugs of durable objects, their replicas and transactions; `mutant.ts` explains the fields. */
import type { Mutant } from './mutant.ts'

const ofObjects: readonly Omit<Mutant, 'scenarios'>[] = [
  {
    name: 'objects-answered-before-committed',
    breaks: 'A change is answered before it is committed.',
    file: 'src/work/objects/live-object.ts',
    find: 'pending.then(answer, reject)',
    replace: 'answer()',
  },
  {
    name: 'objects-read-uncommitted',
    breaks: 'A read sees changes that are not committed yet.',
    file: 'src/work/objects/live-object.ts',
    find: 'this.#invoke(call, this.#record.committed)',
    replace: 'this.#invoke(call, this.#record.latest)',
  },
  {
    name: 'objects-changes-overlap',
    breaks: 'A change begins while the one before it is still running.',
    file: 'src/work/objects/live-object.ts',
    find: 'await taken',
    replace: 'taken?.catch(task.fail)',
  },
  {
    name: 'objects-change-from-last-commit',
    breaks: 'A change does not see those that share its commit.',
    file: 'src/work/objects/live-object.ts',
    find: 'this.#change(call, this.#record.latest)',
    replace: 'this.#change(call, this.#record.committed)',
  },
  {
    name: 'objects-lease-unchecked',
    breaks: 'A former owner answers reads.',
    file: 'src/work/objects/live-object.ts',
    find: 'this.#isClosed || !this.#parts.owned.isOurs()',
    replace: 'this.#isClosed',
    survives:
      'A simulated member ends with its lease, before it handles another call; src/work/objects/live-object.test.ts finds it.',
  },
  {
    name: 'objects-commit-unfenced',
    breaks: 'A former owner can commit.',
    file: 'src/work/objects/object-record.ts',
    find: 'owned.commit({\n      conditions,\n      then,',
    replace: 'member.ownership.transact({\n      then,',
  },
  {
    name: 'objects-key-ignored',
    breaks: 'A call that is repeated with its key runs again.',
    file: 'src/work/objects/live-object.ts',
    find: '(result ? succeed(result) : run())',
    replace: 'run()',
  },
  {
    name: 'objects-key-in-flight-ignored',
    breaks: 'A repetition does not wait for the first call with its key.',
    file: 'src/work/objects/live-object.ts',
    find: 'this.#keyed.set(key, answer)',
    replace: '',
  },
  {
    name: 'objects-numbers-lost-in-a-move',
    breaks: 'A call without a key runs again on the next owner.',
    file: 'src/work/objects/object-record.ts',
    find: 'new LatestAnswers(row.callers)',
    replace: 'new LatestAnswers([])',
  },
  {
    name: 'objects-start-committed-apart',
    breaks: 'A run is started in a commit of its own.',
    file: 'src/work/objects/object-record.ts',
    find: 'plans.length > 0 ? await this.#startsOf(plans) : undefined',
    replace: 'plans.length > 0 ? void (await member.engine.transact(await this.#startsOf(plans))) : undefined',
  },
  {
    name: 'objects-alarm-not-indexed',
    breaks: 'An object that is asleep is not woken for its alarm.',
    file: 'src/work/objects/rows.ts',
    find: '[alarmKeyOf, crashedKeyOf]',
    replace: '[crashedKeyOf]',
  },
  {
    name: 'objects-alarm-lost-in-a-move',
    breaks: 'The next owner forgets the alarms.',
    file: 'src/work/objects/object-record.ts',
    find: 'alarms: row.alarms }',
    replace: 'alarms: {} }',
  },
  {
    name: 'objects-alarm-kept',
    breaks: 'An alarm is set again after it has rung.',
    file: 'src/work/objects/live-object.ts',
    find: 'withoutAlarm(alarms, operation) }',
    replace: '{ [operation]: { atMs: Math.ceil(member.clock.wallMs()) + 5_000 } } }',
  },
  {
    name: 'objects-replica-misses-own-change',
    breaks: 'A member does not see its own change in its replica.',
    file: 'src/work/objects/client.ts',
    find: 'replicas.invalidate(id)',
    replace: 'void replicas',
  },
  {
    name: 'objects-replica-not-updated',
    breaks: 'A replica ignores the changes of other members.',
    file: 'src/work/objects/replicas.ts',
    find: 'if (change.key === this.#key)',
    replace: 'if (false)',
  },
]

const ofTransactions: readonly Omit<Mutant, 'scenarios'>[] = [
  {
    name: 'transactions-unconditional',
    breaks: 'A transaction commits although it has lost its objects.',
    file: 'src/work/objects/object-record.ts',
    find: 'conditions: [this.#parts.owned.fence, asRead(this.#key, this.#stored)], then: []',
    replace: 'conditions: [], then: []',
  },
  {
    name: 'transactions-read-while-in-doubt',
    breaks: 'An owner answers reads before it knows whether a transaction was committed.',
    file: 'src/work/objects/live-object.ts',
    find: 'if (this.#inDoubt !== undefined) await this.#inDoubt.promise',
    replace: '',
  },
  {
    name: 'transactions-outcome-not-loaded',
    breaks: 'An owner continues from the state before the transaction.',
    file: 'src/work/objects/live-object.ts',
    find: 'if (this.#inDoubt !== undefined) await this.#record.settle()',
    replace: '',
  },
  {
    name: 'transactions-committed-in-part',
    breaks: 'The first object of a transaction is left out of its commit.',
    file: 'src/work/objects/transaction-attempt.ts',
    find: 'together(...changes)',
    replace: 'together(...changes.slice(1))',
  },
  {
    name: 'transactions-deadlock',
    breaks: 'Transactions wait for each other in any order.',
    file: 'src/work/objects/server.ts',
    find: 'if (count > 0 && !mayWait) return false',
    replace: '',
  },
  {
    name: 'transactions-lost-answer-repeated',
    breaks: 'A transaction runs again if the answer to its commit was lost.',
    file: 'src/work/objects/transactions.ts',
    find: '!succeeded && reads[0] === undefined',
    replace: '!succeeded',
  },
  {
    name: 'transactions-key-unconditional',
    breaks: 'Two transactions with the same key can both commit.',
    file: 'src/work/objects/transactions.ts',
    find: "{ kind: 'absent', key }, ",
    replace: '',
  },
]

export const objectMutants: readonly Mutant[] = [
  ...ofObjects.map((bug) => ({ ...bug, scenarios: ['objects'] })),
  ...ofTransactions.map((bug) => ({ ...bug, scenarios: ['transactions'] })),
]
