/** Suite `console`: what watching costs the members, and how fast the page is. */
import { inParts, type Suite } from '../harness/suite.ts'
import { measureFilter } from './filter.ts'
import { measureLarge } from './large.ts'
import { measurePage } from './page.ts'
import { measureWatching } from './watching.ts'
import { measureProblems } from './problems.ts'

export const consoleSuite: Suite = inParts(
  'console',
  'CPU time of watched members, frames a second, the first picture, large systems in the page, and the search for problems',
  {
    watching: measureWatching,
    page: measurePage,
    large: measureLarge,
    problems: measureProblems,
    filter: measureFilter,
  },
)
