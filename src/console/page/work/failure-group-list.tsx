/** Failed runs grouped by their error, with buttons that retry or fork each group. */
import type { JSX } from 'preact'
import type { RunAction } from '../../work/run-actions.ts'
import type { RunFilter } from '../../work/run-matches.ts'
import { ask, type ResultOf } from '../api.ts'
import { number, time, words } from '../page-language.ts'
import { Link, Text } from '../page-elements.tsx'
import { inLanguage } from '../server-texts.ts'
import { includedIn, LeftOut } from './left-out.tsx'
import { ActionButton } from './run-action-buttons.tsx'
import { atLeast, outcomeText, runAt } from './work-parts.tsx'

const t = words(
  {
    title: 'Failed runs by error',
    first: 'first',
    last: 'last',
    latest: 'Open the latest',
    all: 'Show all errors',
    cut: (count: string) => `These are the largest of ${count} groups. Filter by error to see others.`,
  },
  {
    title: 'Ejecuciones fallidas por error',
    first: 'primera',
    last: 'última',
    latest: 'Abrir la última',
    all: 'Ver todos los errores',
    cut: (count: string) => `Estos son los mayores de ${count} grupos. Filtre por error para ver otros.`,
  },
)

/** The number of groups shown unless the list is filtered by the state `failed`. */
const previewMax = 3

export function FailureGroups(props: {
  readonly runs: ResultOf<'workRuns'>
  readonly filter: RunFilter
  /** False while the list is incomplete, or still shows the result of another filter. */
  readonly mayChange: boolean
}): JSX.Element | undefined {
  const { runs, filter, mayChange } = props
  const groups = filter.state === 'failed' ? runs.failures : runs.failures.slice(0, previewMax)
  const isCut = runs.cutStates.includes('failed')
  if (groups.length === 0) return undefined
  const button = (of: RunAction, pattern: string, count: number, leftOut: number): JSX.Element => (
    <ActionButton
      of={of}
      count={count}
      isCut={isCut}
      subject={inLanguage(pattern).text}
      run={async (action) => {
        const chosen = {
          filter: { ...filter, state: 'failed', pattern },
          count: isCut ? undefined : count,
          revision: runs.revision,
          listedAtMs: runs.listedAtMs,
          include: includedIn(runs),
        } as const
        return outcomeText(await ask('workChangeRuns', { ...chosen, ...action }))
      }}
    >
      <LeftOut of={of.action} runs={runs} count={leftOut} />
    </ActionButton>
  )
  return (
    <section class="work-failures" aria-label={t.title}>
      <ul>
        {groups.map(
          ({ pattern, example, key, count, retryCount, forkCount, firstAtMs, lastAtMs, functionNames, step }) => (
            <li key={pattern}>
              <strong>{atLeast(count, isCut)}</strong>
              <div>
                <Link to={{ kind: 'runs', state: 'failed', pattern, page: '' }}>
                  {inLanguage(count === 1 ? example : pattern).text}
                </Link>
                <p class="quiet">
                  <Text>{functionNames.join(', ')}</Text>
                  {` · ${t.first} ${time(firstAtMs)} · ${t.last} ${time(lastAtMs)} · `}
                  <Link to={runAt(key)}>{t.latest}</Link>
                </p>
              </div>
              <div class="tools">
                {mayChange && retryCount > 0 && button({ action: 'retry' }, pattern, retryCount, count - retryCount)}
                {mayChange &&
                  step !== undefined &&
                  forkCount > 0 &&
                  button({ action: 'fork', ...step }, pattern, forkCount, count - forkCount)}
              </div>
            </li>
          ),
        )}
      </ul>
      {groups.length < runs.failureCount && (
        <p class="quiet">
          {filter.state === 'failed' ? (
            t.cut(number(runs.failureCount))
          ) : (
            <Link to={{ kind: 'runs', state: 'failed', page: '' }}>{`${t.all} (${number(runs.failureCount)})`}</Link>
          )}
        </p>
      )}
    </section>
  )
}
