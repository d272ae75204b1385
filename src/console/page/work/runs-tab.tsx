/** The tab Runs: counts by state, which also filter; failures by error; the list; and changes of a selection. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { RunFilter } from '../../work/runs.ts'
import { addressOf, parameter } from '../address.ts'
import { ask, type ResultOf, useQuery, useSteady } from '../api.ts'
import { duration, number, terms, time, words } from '../language.ts'
import { Answered, Badge, Button, type Column, Facts, Link, MemberLink, Text, visible } from '../parts.tsx'
import { FailureGroups } from './failure-groups.tsx'
import { type Action, ActionButton } from './run-actions.tsx'
import { RunDetails } from './run-details.tsx'
import { RunState, runWords, type ShownState, tones } from './run-words.tsx'
import { atLeast, Filter, List, outcomeText, pageNumber, runAt } from './work-parts.tsx'

type Runs = ResultOf<'workRuns'>
type Run = Runs['rows'][number]

interface Ticks {
  /** By key, each as it was last listed. */
  readonly runs: ReadonlyMap<string, Run>
  set(runs: readonly Run[], isTicked: boolean): void
}

const t = {
  ...runWords,
  ...words(
    {
      runs: 'Runs',
      byState: 'Runs by state',
      all: 'all',
      plural: (state: string) => state,
      keyBegins: 'Key begins with',
      queue: 'Queue',
      tag: 'Tag',
      error: 'Error contains',
      oneError: 'only the runs of one error',
      tick: 'Select',
      tickPage: 'Select this page',
      untick: 'Clear the selection',
      ticked: 'Selected:',
      matching: 'All that match:',
      oneQueue: 'only the jobs of one queue',
      showAll: 'show all',
      note: 'Note',
      reading: (count: string) => `Still reading the runs (${count} so far); some are missing here.`,
      cut: 'Only the newest runs of the states marked “+” are listed, counted and changed. Type the beginning of a key to reach older ones.',
      refused:
        'Writes were refused after their transaction was committed. “cardumen work staged” lists them all. The oldest:',
      onlyListed: 'There may be older ones, which are left as they are.',
      none: 'Runs of durable functions appear here with their steps. To start one from a program:',
    },
    {
      runs: 'Ejecuciones',
      byState: 'Ejecuciones por estado',
      all: 'todas',
      plural: (state: string) => (state.startsWith('en ') ? state : `${state}s`),
      keyBegins: 'La clave empieza por',
      queue: 'Cola',
      tag: 'Etiqueta',
      error: 'El error contiene',
      oneError: 'solo las ejecuciones de un error',
      tick: 'Seleccionar',
      tickPage: 'Seleccionar esta página',
      untick: 'Quitar la selección',
      ticked: 'Seleccionadas:',
      matching: 'Todas las que coinciden:',
      oneQueue: 'solo las tareas de una cola',
      showAll: 'ver todas',
      note: 'Nota',
      reading: (count: string) => `Aún se están leyendo las ejecuciones (van ${count}); faltan algunas.`,
      cut: 'De los estados marcados con «+» solo se listan, cuentan y modifican las ejecuciones más recientes. Escriba el comienzo de una clave para llegar a las anteriores.',
      refused:
        'Se rechazaron escrituras después de confirmarse su transacción. «cardumen work staged» las lista todas. Las más antiguas:',
      onlyListed: 'Puede haber otras más antiguas, que quedan como están.',
      none: 'Aquí aparecen las ejecuciones de funciones duraderas, con sus pasos. Para iniciar una desde un programa:',
    },
  ),
}

const states = Object.keys(tones) as ShownState[]
const actions: readonly Action[] = ['retry', 'cancel', 'send', 'fork', 'runNow']
/** As many as the server takes in one request. */
const ticksMax = 200
const example = "await system.import('./orders.ts').fulfil.with({ key: 'order-42' }).start(42)"

export function RunsTab(): JSX.Element {
  const filter: RunFilter = {
    state: states.find((state) => state === parameter('state')),
    prefix: parameter('prefix'),
    functionName: parameter('function'),
    tag: parameter('tag'),
    member: parameter('member'),
    queue: parameter('queue'),
    error: parameter('error'),
    pattern: parameter('pattern'),
  }
  const answer = useQuery('workRuns', { filter, page: pageNumber() })
  const shown = useSteady(answer)
  // Only the answer for this very filter may say how many runs a change concerns.
  const { result } = answer
  const mayChange = result !== undefined && result.progress === undefined
  const ticks = useTicks(JSON.stringify(filter), shown.result?.rows ?? [])
  return (
    <>
      <RunDetails />
      <div class="work-runs">
        <StateCounts runs={shown.result} current={filter.state} />
        <div class="tools work-filters">
          <Filter kind="runs" title={t.keyBegins} />
          <Filter kind="runs" name="function" title={terms.function} />
          <Filter kind="runs" name="tag" title={t.tag} />
          <Filter kind="runs" name="error" title={t.error} />
          {filter.pattern !== undefined && (
            <span>
              {t.oneError} (<Link to={{ pattern: '', page: '' }}>{t.showAll}</Link>)
            </span>
          )}
          {filter.queue !== undefined && (
            <span>
              {t.oneQueue} (<Link to={{ queue: '', page: '' }}>{t.showAll}</Link>)
            </span>
          )}
        </div>
        <Answered answer={shown}>
          {(runs) => (
            <>
              {runs.refused.length > 0 && (
                <p class="notice">
                  {t.refused} <Text>{runs.refused.join(', ')}</Text>
                </p>
              )}
              <FailureGroups {...{ runs, filter, mayChange }} />
              {runs.total > 0 && (
                <div class="tools">
                  <Button onClick={() => ticks.set(runs.rows, true)}>{t.tickPage}</Button>
                  {ticks.runs.size > 0 ? (
                    <ChangeTicked {...{ ticks, runs }} />
                  ) : (
                    mayChange && <ChangeAll {...{ filter, runs }} />
                  )}
                </div>
              )}
              {runs.progress !== undefined && <p class="notice">{t.reading(number(runs.progress))}</p>}
              {(runs.progress === undefined || runs.total > 0) && (
                <List
                  label={t.runs}
                  page={runs}
                  columns={columnsAt(runs.nowMs, ticks)}
                  keyOf={({ key }) => key}
                  idOf={({ key }) => key}
                  empty={[t.none, example]}
                  cutText={t.cut}
                />
              )}
            </>
          )}
        </Answered>
      </div>
    </>
  )
}

function StateCounts(props: {
  readonly runs: Runs | undefined
  readonly current: ShownState | undefined
}): JSX.Element {
  const { runs, current } = props
  const cutStates: readonly string[] = runs?.cutStates ?? []
  const countOf = (state: ShownState): number => runs?.counts[state] ?? 0
  const total = states.reduce((sum, state) => sum + (state === 'stuck' ? 0 : countOf(state)), 0)
  const link = (state: ShownState | undefined, count: string): JSX.Element => (
    <a
      key={state ?? ''}
      href={addressOf({ kind: 'runs', state, pattern: '', page: '' })}
      aria-current={state === current ? 'true' : undefined}
    >
      <strong>{runs === undefined ? '…' : count}</strong>{' '}
      {state === undefined ? (
        t.all
      ) : (
        <Badge tone={countOf(state) > 0 ? tones[state] : 'quiet'}>{t.plural(t.states[state])}</Badge>
      )}
    </a>
  )
  return (
    <nav class="work-counts" aria-label={t.byState}>
      {link(undefined, atLeast(total, cutStates.length > 0))}
      {states
        .filter((state) => state !== 'stopped' || state === current)
        .map((state) => link(state, atLeast(countOf(state), cutStates.includes(state))))}
    </nav>
  )
}

/** Ticks stay from page to page, and go when the filter changes: no change may reach a run that the filter hides. */
function useTicks(filter: string, listed: readonly Run[]): Ticks {
  const [state, setState] = useState({ filter, runs: new Map<string, Run>() })
  if (state.filter !== filter) Object.assign(state, { filter, runs: new Map() })
  const { runs } = state
  for (const run of listed) if (runs.has(run.key)) runs.set(run.key, run)
  return {
    runs,
    set(some, isTicked) {
      for (const run of some)
        if (!isTicked) runs.delete(run.key)
        else if (runs.size < ticksMax) runs.set(run.key, run)
      setState({ filter, runs })
    },
  }
}

function ChangeTicked({ ticks, runs }: { readonly ticks: Ticks; readonly runs: Runs }): JSX.Element {
  const all = [...ticks.runs.values()]
  const button = (action: Action): JSX.Element | false => {
    const keys = all.filter((run) => run.actions.includes(action)).map(({ key }) => key)
    return (
      keys.length > 0 && (
        <ActionButton
          key={action}
          of={{ action, ...(action === 'fork' && runs.failures[0]?.step) }}
          count={keys.length}
          run={async (given) => {
            const outcome = await ask('workChangeListedRuns', { keys, ...given })
            ticks.set(all, false)
            return outcomeText(outcome)
          }}
        >
          <p class="work-keys" tabIndex={0}>
            <Text>{keys.join(', ')}</Text>
          </p>
        </ActionButton>
      )
    )
  }
  return (
    <>
      <Button onClick={() => ticks.set(all, false)}>{t.untick}</Button>
      <strong>{`${t.ticked} ${number(all.length)}`}</strong>
      {actions.map(button)}
    </>
  )
}

/** Like the command line, it needs a filter. */
function ChangeAll({ filter, runs }: { readonly filter: RunFilter; readonly runs: Runs }): JSX.Element | undefined {
  if (!Object.values(filter).some(Boolean)) return undefined
  const button = (action: Action, count: number): JSX.Element => (
    <ActionButton
      key={action}
      of={{ action, ...(action === 'fork' && runs.failures[0]?.step) }}
      count={count}
      run={async (given) =>
        outcomeText(await ask('workChangeRuns', { filter, count, revision: runs.revision, ...given }))
      }
    >
      <Facts
        of={[
          [terms.state, filter.state && t.states[filter.state]],
          [t.keyBegins, filter.prefix],
          [terms.function, filter.functionName],
          [t.tag, filter.tag],
          [t.error, filter.pattern ?? filter.error],
          [terms.member, filter.member],
          [t.queue, filter.queue && t.oneQueue],
        ]}
      />
      {runs.isCut && <p>{t.onlyListed}</p>}
    </ActionButton>
  )
  return (
    <>
      <span class="quiet">{t.matching}</span>
      {actions.map((action) => runs.changeable[action] > 0 && button(action, runs.changeable[action]))}
    </>
  )
}

function columnsAt(nowMs: number, ticks: Ticks): readonly Column<Run>[] {
  return [
    {
      title: terms.key,
      cell: (run) => (
        <span class="work-key">
          <input
            type="checkbox"
            aria-label={`${t.tick} ${visible(run.key)}`}
            checked={ticks.runs.has(run.key)}
            onChange={({ currentTarget }) => ticks.set([run], currentTarget.checked)}
          />
          <Link to={runAt(run.key)}>{run.key}</Link>
        </span>
      ),
    },
    { title: terms.state, cell: (run) => <RunState of={run} /> },
    { title: terms.function, cell: ({ functionName }) => functionName },
    {
      title: terms.members,
      cell: ({ members }) => (
        <span class="work-line">
          {members.map((name, at) => [at > 0 && ' → ', <MemberLink key={name} name={name} />])}
        </span>
      ),
    },
    { title: terms.started, isNumber: true, cell: ({ startedAtMs }) => time(startedAtMs) },
    {
      title: terms.duration,
      isNumber: true,
      cell: ({ startedAtMs, endedAtMs = nowMs }) => duration(endedAtMs - startedAtMs),
    },
    {
      title: t.note,
      cell: ({ problem, failure, attempt = 1, wakeAtMs }) => {
        const notes = [attempt > 1 && `${terms.attempt} ${attempt}`, wakeAtMs && `${t.until} ${time(wakeAtMs)}`]
        return (
          <span class="work-note">
            <Text>{problem ?? failure ?? notes.filter(Boolean).join(', ')}</Text>
          </span>
        )
      },
    },
  ]
}
