/** The undos that runs owe: the notice above the list, and the table in the card of a run. */
import type { JSX } from 'preact'
import type { OwedUndo } from '../../../work/run-types.ts'
import { ask, type ResultOf } from '../api.ts'
import { words } from '../page-language.ts'
import { type Column, Link, Table, Said } from '../page-elements.tsx'
import { type Action, ActionButton } from './run-action-buttons.tsx'
import { atLeast, reasonText, runAt, tabAt } from './work-parts.tsx'

type Run = NonNullable<ResultOf<'workRun'>>

const t = words(
  {
    title: 'Owed undos',
    runs: 'Runs that owe undos',
    only: 'Only runs that owe undos are listed.',
    child: 'A child run owes undos:',
    showAll: 'Show all',
    step: 'Step',
    reason: 'Reason',
    details: 'Details',
    actions: 'Actions',
    all: 'All undos of this run:',
    requested: 'Requested. An undo stays on the list until it succeeds.',
    reasons: {
      failed: 'The undo has failed',
      'not-run': 'The undo was not run',
      unknown: 'The step may have taken effect',
      child: 'A child run has steps to undo',
      continued: 'The step came before a continuation',
      skipped: 'A cancellation has skipped the step',
    },
  },
  {
    title: 'Compensaciones pendientes',
    runs: 'Ejecuciones con compensaciones pendientes',
    only: 'Solo se listan las ejecuciones con compensaciones pendientes.',
    child: 'Una ejecución hija tiene compensaciones pendientes:',
    showAll: 'Ver todas',
    step: 'Paso',
    reason: 'Motivo',
    details: 'Detalles',
    actions: 'Acciones',
    all: 'Todas las de esta ejecución:',
    requested: 'Solicitud enviada. Una compensación sigue en la lista hasta que termina bien.',
    reasons: {
      failed: 'La compensación ha fallado',
      'not-run': 'La compensación no se ejecutó',
      unknown: 'El paso pudo surtir efecto',
      child: 'Una ejecución hija tiene pasos por deshacer',
      continued: 'El paso es anterior a una continuación',
      skipped: 'Una cancelación omitió el paso',
    },
  },
)

/** For the list of runs. Undefined if the run owes nothing. */
export function owedText(undos: readonly OwedUndo[] | undefined): string | undefined {
  return undos && `${t.title}: ${undos.map(labelOf).join(', ')}`
}

export function OwingNotice(props: {
  readonly runs: ResultOf<'workRuns'>
  readonly isChosen: boolean
}): JSX.Element | undefined {
  const { count, isCut } = props.runs.owing
  if (props.isChosen)
    return (
      <p class="notice">
        {t.only} <Link to={{ owing: '', page: '' }}>{t.showAll}</Link>
      </p>
    )
  if (count === 0) return undefined
  return (
    <p class="notice warning">
      <Link to={tabAt('runs', { id: '', member: '', owing: 1 })}>{`${t.runs}: ${atLeast(count, isCut)}`}</Link>
    </p>
  )
}

export function OwingChild({ of: key }: { readonly of: string }): JSX.Element {
  return (
    <p class="notice warning">
      {t.child} <Link to={runAt(key)}>{key}</Link>
    </p>
  )
}

export function OwedUndos({ run }: { readonly run: Run }): JSX.Element | undefined {
  const { key, owedUndos, state } = run
  if (owedUndos === undefined) return undefined
  const buttons = (undo?: OwedUndo): JSX.Element[] =>
    actionsFor(run, undo).map((action) => (
      <ActionButton
        key={action}
        of={{ action, name: undo?.step, occurrence: undo?.occurrence }}
        subject={undo === undefined ? key : labelOf(undo)}
        mayUndoChild={(undo === undefined ? owedUndos : [undo]).some(({ reason }) => reason === 'child')}
        run={async (given) => {
          const answer = await ask('workChangeRun', { key, ...given })
          if (typeof answer === 'object') return `${reasonText(answer.reason)}.`
          return action === 'retryUndos' ? t.requested : undefined
        }}
      />
    ))
  const columns: readonly Column<OwedUndo>[] = [
    { title: t.step, cell: labelOf },
    { title: t.reason, cell: ({ reason }) => t.reasons[reason] },
    {
      title: t.details,
      cell: ({ message }) => <Said>{message}</Said>,
    },
    { title: t.actions, cell: (undo) => <div class="tools">{buttons(undo)}</div> },
  ]
  return (
    <div>
      <h3>{t.title}</h3>
      <Table label={t.title} columns={columns} rows={owedUndos} keyOf={labelOf} />
      {owedUndos.length > 1 && state !== 'running' && (
        <div class="tools">
          <span class="quiet">{t.all}</span>
          {buttons()}
        </div>
      )}
    </div>
  )
}

function actionsFor({ state, endedAtMs }: Run, undo: OwedUndo | undefined): readonly Action[] {
  if (state === 'running') return []
  return endedAtMs === undefined || undo?.reason === 'continued' ? ['waiveUndos'] : ['retryUndos', 'waiveUndos']
}

function labelOf({ step, occurrence }: OwedUndo): string {
  return occurrence === 1 ? step : `${step}#${occurrence}`
}
