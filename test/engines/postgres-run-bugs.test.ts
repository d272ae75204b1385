/** The comparison with the model finds bugs that are planted in the run store's SQL, which the simulator never runs. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { Comparison } from '../conformance/run-store-against-model.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { PostgresRunBed } from '../support/postgres-run-bed.ts'
import { editRoutine, orderedClaims } from './fixtures/routines.ts'

/** A search ends at the first difference. The rarest bug shows at seed 39. */
const seeds = 60
const steps = 150

const bugs: readonly (readonly [effect: string, routine: string, find: RegExp, replace: string])[] = [
  ['a stale version is accepted', 'change_runs', /given.if_version <> /, 'given.if_version > '],
  ['an end frees no place', 'change_runs', /then -1 else/g, 'then 0 else'],
  ['a limit admits one run too many', 'choose_runs', /whole.concurrency < 1/g, 'whole.concurrency < 0'],
  ['a delayed run begins early', 'choose_runs', /first.due_ms > offer.now_ms/, 'false'],
  ['an unordered claim ignores limits', 'apply_runs', /when survey.needs_order/, 'when false'],
  ['an unordered start ignores its lane', 'apply_runs', /when lacks_lanes/, 'when false'],
  ['an end leaves its group parked', 'apply_moves', /when was_blocked/, 'when false'],
  ['a tally forgets that a head is parked', 'settle_groups', /budget.group_id = any\(parked\)/, 'false'],
  ['a rate forgets its starts', 'budgets_of', /sum\(count\)/, 'sum(0)'],
  ['a group keeps no turn', 'settle_heads', /due.turn \|\| first.age/g, 'null'],
  ['a run stays below the floor', 'enter_lane', /not entered.is_grouped/, 'false'],
  ['a head stays below the floor', 'lower_floor', /where/, 'where false and'],
  ['new limits leave heads parked', 'change_queue', /and is_grouped/, 'and false'],
  ['new limits count no earlier run', 'recount', /begin/, 'begin return;'],
  ['a child gets no slot from its parent', 'review_borrowers', /begin/, 'begin return null;'],
  ['the runs of other workers take no place', 'choose_runs', /whole.reserved \+ 1/, '0'],
]

/** These show only without groups and limits. */
const plainBugs: typeof bugs = [
  ['a plain lane gives one run too many', 'apply_runs', /limit least\(due.count, missing\)/, 'limit due.count'],
  ['two lanes of one rank are not merged', 'shares_of', /count\(\*\) > 1/, 'false'],
  ['plain queues take no turns', 'shares_of', /order by row_number\(\) over \(.*?\),/, 'order by'],
]

const isDifference = ({ cause }: Error): boolean => cause instanceof assert.AssertionError

async function compare(bed: PostgresRunBed, seedCount = seeds, isPlain = false): Promise<void> {
  for (let seed = 1; seed <= seedCount; seed++) {
    const comparison = new Comparison(seed, bed, isPlain)
    await comparison.limitQueues()
    for (let step = 0; step < steps; step++) await comparison.step()
    await bed.clear()
  }
}

describe('the model notices', needsPostgres, () => {
  let server: TestPostgres
  before(async () => (server = await TestPostgres.start()))
  after(() => server.close())

  for (const bug of [...bugs, ...plainBugs])
    it(`if ${bug[0]}`, async () => {
      const [, routine, find, replace] = bug
      await using bed = await PostgresRunBed.on(server)
      await editRoutine(server, bed.engine, routine, find, replace)
      await assert.rejects(compare(bed, seeds, plainBugs.includes(bug)), isDifference)
    })

  it('if a new run leaves its lane parked', async () => {
    await using bed = await PostgresRunBed.on(server)
    // The model has so few queues that one is rarely parked. Parking at every chance must change no result.
    await editRoutine(server, bed.engine, 'claim_from', /begin/, 'begin may_park := true;')
    await editRoutine(server, bed.engine, ...orderedClaims)
    await compare(bed, 3)
    await editRoutine(server, bed.engine, 'enter_lane', /entered.wake_ms is not null/, 'false')
    await assert.rejects(compare(bed), isDifference)
  })
})
