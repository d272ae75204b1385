/**
 * A model of how PostgreSQL's run store does without one order of all commits. It shows that the design holds in every
 * interleaving of small scenarios, that it needs each of its safeguards, and where its limits are.
 *
 * Begin with `modelled-request.ts`. `MODEL_TRACES=1` prints the shortest trace of each planted bug and each limit.
 *
 * The model leaves out groups, limits, rosters, delays, keys and the commit lock, the order of the waiters for a lock,
 * tidying, a synchronous standby, a second failover, and a crash that the stamp does not show.
 */
import assert from 'node:assert/strict'
import process from 'node:process'
import { describe, it, type TestContext } from 'node:test'
import { furtherVariant } from '../../support/effort.ts'
import type { Verdict } from './interleavings.ts'
import { exploreScenario, type Scenario, type ScenarioName, scenarios } from './model-scenarios.ts'
import type { Safeguard } from './safeguards.ts'

const takenTwice = 'two requests took one version of a run'
const olderVersion = 'the version of a run did not grow'
const hiddenRun = 'claims cannot find a ready run'
const workerSleeps = 'a worker sleeps beside a ready run'
const waiterSleeps = 'a waiter sleeps although its subject holds'
const lateCommit = 'a request commits after its fence'
const notDurable = 'a client has seen a commit before it was durable'
const unnoticedLoss = 'a client continues after a commit that it has seen was lost'
const wrongRefusal = 'a client that has lost nothing is refused'
const missedEnding = 'a reader misses or repeats an ending'

/** Where the lack of each safeguard shows, and how. */
const plantedBugs: Record<Safeguard, readonly [ScenarioName, violation: string]> = {
  'row lock': ['two claims of one run, which is released', takenTwice],
  'write of a ready run is ordered': ['a cancellation beside a claim', takenTwice],
  'version after the snapshot': ['two claims of one run, which is released', olderVersion],
  'skipped versions': ['a failover between two claims of one run', olderVersion],
  'start shares the lines': ['a start beside a review that raises the floor', hiddenRun],
  'start checks the lane': ['a start beside a review that parks the lane', hiddenRun],
  'upgrade without waiting': ['two starts in a parked lane', 'deadlock'],
  'ordered request changes the stamp': ['two starts beside a review', hiddenRun],
  'stamp is read under the lock': ['two starts beside a review', hiddenRun],
  'survey of an older run': ['a start below the floor, after one above it', hiddenRun],
  'client learns that it is idle': ['a listener that claims twice, and a start', workerSleeps],
  'start looks at idle offers': ['a start and a listener', workerSleeps],
  'idle offer looks for runs': ['a start and a listener', workerSleeps],
  'idle offer shares the lines': ['an ordered start and a listener', workerSleeps],
  'busy worker wakes another': ['two starts and two listeners', workerSleeps],
  'worker registers under the lines': ['a start and a worker that polls', workerSleeps],
  'claim after registering': ['a start and a worker that polls', workerSleeps],
  'waiter locks the run': ['an end and its waiter', waiterSleeps],
  'waiter locks the lines': ['a claim and a waiter for a change', waiterSleeps],
  'awaited commit is recorded': ['an end and its waiter', waiterSleeps],
  'log lock': ['an awaited end beside another recorded commit', waiterSleeps],
  'fence waits': ['a lost answer', lateCommit],
  'fence ends the calm': ['a lost answer', lateCommit],
  'async is recorded': ['a crash after an asynchronous commit', notDurable],
  'writer flushes': ['a crash after an asynchronous commit', notDurable],
  'reader flushes': ['a crash after an asynchronous commit', notDurable],
  'ticket after the write': ['a failover after two writers', unnoticedLoss],
  'ticket lock': ['a restart after two writers', wrongRefusal],
  'transaction check': ['a failover after one writer', unnoticedLoss],
  'ending is ordered': ['two endings and their reader', missedEnding],
  'cursor from the endings': ['an ending and its reader, beside another recorded commit', missedEnding],
  'own start is remembered': ['a worker that polls starts a run itself', workerSleeps],
  'fence renews the waits': ['a lost answer, and a waiter in the same process', waiterSleeps],
  'retry after skipping': ['a claim that fails, and a worker that polls', workerSleeps],
  'no ticket beside a new gap': ['a failover whose first write fails', unnoticedLoss],
  'transaction check before the gap': ['a failover after one writer', unnoticedLoss],
  'last record in the gap': ['a failover after a read of a recorded commit', unnoticedLoss],
  'refused writer flushes': ['a crash after a refused write', notDurable],
}

/** What goes wrong even with all safeguards. */
const limits: Partial<Record<ScenarioName, string>> = {
  // The wake-up follows the commit. A listener's poll finds the run instead.
  'a start whose connection breaks after the commit': workerSleeps,
  // A reader knows no transaction, so it misses the loss if a later ticket survives. A synchronous standby loses nothing.
  'a failover after a read of a plain commit': unnoticedLoss,
}

function assertViolation(context: TestContext, { violation, trace, states }: Verdict, expected?: string): void {
  const report = [`${violation ?? 'no violation'}, after ${states} states`, ...trace].join('\n  ')
  if (process.env['MODEL_TRACES'] === '1') context.diagnostic(report)
  assert.equal(violation, expected, report)
}

describe('the model of unordered commits', () => {
  for (const [name, { isLarge }] of Object.entries(scenarios) as [ScenarioName, Scenario][]) {
    const limit = limits[name]
    const title = limit === undefined ? `holds for ${name}` : `has a known limit for ${name}: ${limit}`
    it(title, isLarge ? furtherVariant : {}, (context) => assertViolation(context, exploreScenario(name), limit))
  }

  for (const [safeguard, [name, violation]] of Object.entries(plantedBugs))
    it(`without "${safeguard}" finds: ${violation}`, (context) =>
      assertViolation(context, exploreScenario(name, safeguard as Safeguard), violation))
})
