/** Suite `scale`: whether a system stays fast with millions of kept runs, and through half an hour of retention. */
import { inParts, type Suite } from '../harness/suite.ts'
import { measureKeptRuns } from './kept-runs.ts'
import { measureRetention } from './retention.ts'

export const scaleSuite: Suite = {
  ...inParts('scale', 'only if named: millions of kept runs, and half an hour of retention with an old snapshot', {
    'postgres-1m': (context) => measureKeptRuns(context, 'PostgreSQL', 1_000_000),
    'postgres-10m': (context) => measureKeptRuns(context, 'PostgreSQL', 10_000_000),
    'sqlite-1m': (context) => measureKeptRuns(context, 'SQLite', 1_000_000),
    'sqlite-10m': (context) => measureKeptRuns(context, 'SQLite', 10_000_000),
    retention: measureRetention,
  }),
  isLong: true,
}
