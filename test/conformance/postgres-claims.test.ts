/** The part of the run store's suite that `npm test` runs on PostgreSQL, because no simulation runs the SQL of claims. */
import { after, afterEach, before, describe } from 'node:test'
import { postgresMissing, TestPostgres } from '../support/postgres.ts'
import { PostgresRunBed } from '../support/postgres-run-bed.ts'
import { describeModel } from './run-store-against-model.ts'
import { describeClaims } from './run-store-claims.ts'
import { describeRaces } from './run-store-races.ts'

describe('the run store on PostgreSQL', { skip: postgresMissing ?? false }, () => {
  const suite = new AsyncDisposableStack()
  const bed = new PostgresRunBed()
  before(async () => suite.use(await PostgresRunBed.on(suite.use(await TestPostgres.start()), bed)))
  afterEach(() => bed.clear())
  after(() => suite.disposeAsync())

  describeClaims(bed)
  describeModel(bed)
  describeRaces(bed)
})
