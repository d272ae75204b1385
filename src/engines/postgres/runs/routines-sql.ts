/** All routines of the run store. `tables-sql.ts` and `versions-sql.ts` have the ideas that they share. */
import { budgetRoutines } from './budgets-sql.ts'
import { choiceRoutines } from './choice-sql.ts'
import { claimRoutines } from './claim-sql.ts'
import { expiryRoutines } from './expiry-sql.ts'
import { deadRowRoutines } from './dead-rows-sql.ts'
import { laneRoutines } from './lanes-sql.ts'
import { queueRoutines } from './queues-sql.ts'
import { readRoutines } from './read-sql.ts'
import { requestRoutines } from './request-sql.ts'
import { rosterRoutines } from './rosters-sql.ts'
import { searchRoutine } from './search-sql.ts'
import { surveyRoutines } from './survey-sql.ts'
import { unorderedClaimRoutines } from './unordered-claim-sql.ts'
import { versionRoutines } from './versions-sql.ts'
import { waitRoutines } from './waits-sql.ts'
import { writeRoutines } from './write-sql.ts'

export const runRoutines: string = [
  surveyRoutines,
  versionRoutines,
  budgetRoutines,
  deadRowRoutines,
  laneRoutines,
  rosterRoutines,
  writeRoutines,
  expiryRoutines,
  queueRoutines,
  choiceRoutines,
  claimRoutines,
  unorderedClaimRoutines,
  waitRoutines,
  requestRoutines,
  readRoutines,
  searchRoutine,
].join('')
