/** Says which runs a bulk retry or fork leaves out, and lets the user ask for them. */
import type { JSX } from 'preact'
import { useLayoutEffect } from 'preact/hooks'
import type { Action } from '../../work/run-matches.ts'
import type { ResultOf } from '../api.ts'
import { counted, number, words } from '../page-language.ts'

type Runs = ResultOf<'workRuns'>
export type Exclusion = Runs['unless'][number]

const t = words(
  {
    title: 'These are neither retried nor started again, unless you tick them:',
    cancelled: (count: number) => counted(count, 'cancelled run'),
    forked: (count: number) => `${counted(count, 'run')} already started again`,
    leftOut: 'Left out',
    why: { cancelled: 'cancelled', forked: 'already started again' },
    or: ' or ',
    takenUp: 'Its work was already started again. Doing it once more repeats its effects, such as a charge.',
    anyway: 'Do the work once more',
  },
  {
    title: 'No se reintentan ni se repiten, salvo que las marque:',
    cancelled: (count: number) => counted(count, 'ejecución cancelada', 'ejecuciones canceladas'),
    forked: (count: number) => counted(count, 'ejecución ya repetida', 'ejecuciones ya repetidas'),
    leftOut: 'Omitidas',
    why: { cancelled: 'canceladas', forked: 'ya repetidas' },
    or: ' o ',
    takenUp: 'Su trabajo ya se repitió. Hacerlo otra vez duplica sus efectos, como un cobro.',
    anyway: 'Hacer el trabajo otra vez',
  },
)

/**
 * The kinds of runs that this list's counts include. A change passes them on, so that it applies to the runs that its
 * button has counted.
 */
export function includedIn({ unless }: Runs): Exclusion[] | undefined {
  const included = (['cancelled', 'forked'] as const).filter((each) => !unless.includes(each))
  return included.length === 0 ? undefined : included
}

export function IncludeChoice(props: {
  readonly runs: Runs
  readonly include: readonly Exclusion[]
  onChange(include: Exclusion[]): void
}): JSX.Element | undefined {
  const { runs, include } = props
  if (runs.excludable.length === 0) return undefined
  return (
    <div class="tools">
      <span class="quiet">{t.title}</span>
      {runs.excludable.map(({ exclusion, count }) => (
        <label key={exclusion}>
          <input
            type="checkbox"
            checked={include.includes(exclusion)}
            onChange={({ currentTarget }) =>
              props.onChange(
                currentTarget.checked ? [...include, exclusion] : include.filter((each) => each !== exclusion),
              )
            }
          />
          {t[exclusion](count)}
        </label>
      ))}
    </div>
  )
}

/** The part of a confirmation about one run whose work a fork has taken up. Without the tick, the server refuses. */
export function OnceMore({ draft }: { readonly draft: { include?: readonly Exclusion[] | undefined } }): JSX.Element {
  useLayoutEffect(() => {
    draft.include = undefined
  }, [draft])
  return (
    <>
      <p class="notice warning">{t.takenUp}</p>
      <p>
        <label>
          <input
            type="checkbox"
            onChange={({ currentTarget }) => (draft.include = currentTarget.checked ? ['forked'] : undefined)}
          />{' '}
          {t.anyway}
        </label>
      </p>
    </>
  )
}

export function excludedFrom(action: Action, runs: Runs): readonly Exclusion[] {
  return action === 'retry' || action === 'fork' ? runs.unless : []
}

/** The line in the confirmation of a retry or a fork. */
export function LeftOut({
  of,
  runs,
  count,
}: {
  readonly of: Action
  readonly runs: Runs
  readonly count: number
}): JSX.Element | undefined {
  if (count === 0) return undefined
  const reasons = excludedFrom(of, runs).filter((each) => runs.excludable.some(({ exclusion }) => exclusion === each))
  return <p class="notice">{`${t.leftOut}: ${number(count)} (${reasons.map((each) => t.why[each]).join(t.or)}).`}</p>
}
