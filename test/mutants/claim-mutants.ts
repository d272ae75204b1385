/** Planted bugs of the SQL of claims, which `npm test` must find; `mutant.ts` explains the fields. */
import type { TestedMutant } from './mutant.ts'

const claims = { file: 'test/conformance/postgres-claims.test.ts' }

export const claimMutants: readonly TestedMutant[] = [
  {
    name: 'sql-age-before-priority',
    breaks: 'An old run goes before one of a higher priority.',
    file: 'src/engines/postgres/runs/choice-sql.ts',
    find: 'order by lane.rank, place',
    replace: 'order by place, lane.rank',
    test: claims,
  },
  {
    name: 'sql-limit-ignores-other-workers',
    breaks: 'The runs of other workers take no place under a limit.',
    file: 'src/engines/postgres/runs/choice-sql.ts',
    find: 'whole.reserved := whole.reserved + 1;',
    replace: '',
    test: claims,
  },
  {
    name: 'sql-rate-counts-claims',
    breaks: 'A rate counts a claim of several runs as one start.',
    file: 'src/engines/postgres/runs/budgets-sql.ts',
    find: 'sum(count)',
    replace: 'count(*)',
    test: claims,
  },
  {
    name: 'sql-group-rate-needs-limit',
    breaks: 'The rate of a group holds only beside a limit of its concurrency.',
    file: 'src/engines/postgres/runs/choice-sql.ts',
    find: ' or budget.rate_ms is not null then',
    replace: ' then',
    test: claims,
  },
  {
    name: 'sql-fence-ignores-owner',
    breaks: 'A former owner can write to a run that another worker has claimed.',
    file: 'src/engines/postgres/runs/write-sql.ts',
    find: ' and stored.owner = given.if_owner',
    replace: '',
    test: claims,
  },
]
