/** The tab Runs: counts by state, which also filter; failures by error; the list; and changes of a selection. */
import type { JSX } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { type AwaitedMessage, awaitedIn } from '../../../work/run-types.ts'
import type { RunFilter } from '../../work/run-matches.ts'
import { addressOf, adjust, parameter } from '../page-address.ts'
import { ask, type ResultOf, useQuery, useSteady } from '../api.ts'
import { duration, number, terms, time, words } from '../page-language.ts'
import {
  Answered,
  Badge,
  Button,
  type Column,
  Facts,
  Link,
  MemberLink,
  Text,
  visible,
  Said,
} from '../page-elements.tsx'
import { FailureGroups } from './failure-group-list.tsx'
import { excludedFrom, type Exclusion, IncludeChoice, includedIn, LeftOut } from './left-out.tsx'
import { owedText, OwingNotice } from './owed-undo-list.tsx'
import { kindOf, programNote, ProgramState } from './program-facts.tsx'
import { type Action, ActionButton, actionTitle } from './run-action-buttons.tsx'
import { RunDetails } from './run-details.tsx'
import { StartButton } from './run-start-buttons.tsx'
import { attemptText, awaitedText, RunState, runWords, type ShownState, tones } from './run-words.tsx'
import { atLeast, Filter, List, outcomeText, pageNumber, runAt } from './work-parts.tsx'

type Runs = ResultOf<'workRuns'>
type Run = Runs['rows'][number]

interface Ticks {
  /** The ticked runs by key, each as it was last listed. */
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
      tag: 'Tag',
      error: 'Error contains',
      oneError: 'only the runs of one error',
      tick: 'Select',
      tickPage: 'Select this page',
      untick: 'Clear the selection',
      ticked: 'Selected:',
      matching: 'All that match:',
      text: 'Key, tag or argument contains',
      more: 'More filters',
      release: 'Release',
      awaits: 'Awaited message',
      from: 'From (local time)',
      before: 'Before (local time)',
      lastHour: 'Last hour',
      changes: { running: 'under way', finished: 'finished', interrupted: 'interrupted' },
      showAll: 'show all',
      note: 'Note',
      replacedBy: 'Replaced by',
      reading: (count: string) => `Still reading the runs (${count} so far); some are missing here.`,
      cut: 'Only the newest runs of each state are listed. Narrow the filter to reach older ones.',
      refused:
        'Writes were refused after their transaction was committed. “cardumen work staged” lists them all. The oldest:',
      skipped: {
        large: 'Runs whose arguments or errors were not searched, since they are over 64 KiB:',
        unreadable: 'Runs that were not searched, since they cannot be read:',
      },
      hidden: 'Hidden fields, such as passwords, are not searched.',
      alsoOlder: 'Older runs that match are changed too, although they are not listed.',
      none: 'Runs of durable functions appear here with their steps. To start one from a program:',
    },
    {
      runs: 'Ejecuciones',
      byState: 'Ejecuciones por estado',
      all: 'todas',
      plural: (state: string) => (state.startsWith('en ') ? state : `${state}s`),
      keyBegins: 'La clave empieza por',
      tag: 'Etiqueta',
      error: 'El error contiene',
      oneError: 'solo las ejecuciones de un error',
      tick: 'Seleccionar',
      tickPage: 'Seleccionar esta página',
      untick: 'Quitar la selección',
      ticked: 'Seleccionadas:',
      matching: 'Todas las que coinciden:',
      text: 'La clave, una etiqueta o un argumento contiene',
      more: 'Más filtros',
      release: 'Versión',
      awaits: 'Mensaje esperado',
      from: 'Desde (hora local)',
      before: 'Antes de (hora local)',
      lastHour: 'Última hora',
      changes: { running: 'en curso', finished: 'terminado', interrupted: 'interrumpido' },
      showAll: 'ver todas',
      note: 'Nota',
      replacedBy: 'Sustituida por',
      reading: (count: string) => `Aún se están leyendo las ejecuciones (van ${count}); faltan algunas.`,
      cut: 'De cada estado solo se listan las ejecuciones más recientes. Acote el filtro para llegar a las anteriores.',
      refused:
        'Se rechazaron escrituras después de confirmarse su transacción. «cardumen work staged» las lista todas. Las más antiguas:',
      skipped: {
        large: 'Ejecuciones cuyos argumentos o errores no se revisaron, porque superan los 64 KiB:',
        unreadable: 'Ejecuciones que no se revisaron, porque no se pueden leer:',
      },
      hidden: 'No se busca en los campos ocultos, como las contraseñas.',
      alsoOlder: 'También se modifican las más antiguas que coinciden, aunque no estén en la lista.',
      none: 'Aquí aparecen las ejecuciones de funciones duraderas, con sus pasos. Para iniciar una desde un programa:',
    },
  ),
}

const states = Object.keys(tones) as ShownState[]
const actions: readonly Action[] = ['retry', 'cancel', 'send', 'fork', 'runNow', 'retryUndos', 'waiveUndos', 'delete']
/** The most runs that the server accepts in one request. */
const ticksMax = 200
const hourMs = 3_600_000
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
    text: parameter('text'),
    release: parameter('release'),
    awaits: parameter('awaits'),
    owesUndos: parameter('owing') === undefined ? undefined : true,
    sinceMs: pageNumber('since'),
    untilMs: pageNumber('until'),
  }
  const [wantsMore, setWantsMore] = useState(false)
  // A filter that is in force is never out of sight.
  const hasMore = ['queue', 'release', 'awaits', 'since', 'until'].some(parameter)
  const [include, setInclude] = useInclude(JSON.stringify(filter))
  const answer = useQuery('workRuns', { filter, include, page: pageNumber() })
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
          <Filter kind="runs" name="text" title={t.text} />
          <Filter kind="runs" title={t.keyBegins} />
          <Filter kind="runs" name="function" title={terms.function} />
          <Filter kind="runs" name="tag" title={t.tag} />
          <Filter kind="runs" name="error" title={t.error} />
          {filter.pattern !== undefined && (
            <span>
              {t.oneError} (<Link to={{ pattern: '', page: '' }}>{t.showAll}</Link>)
            </span>
          )}
          <Button onClick={() => adjust({ kind: 'runs', since: Date.now() - hourMs, until: '', page: '' })}>
            {t.lastHour}
          </Button>
          <button type="button" aria-expanded={wantsMore || hasMore} onClick={() => setWantsMore(!wantsMore)}>
            {t.more}
          </button>
          <StartButton functionNames={shown.result?.rows.map(({ functionName }) => functionName) ?? []} />
        </div>
        {(wantsMore || hasMore) && (
          <div class="tools work-filters" onInput={() => setWantsMore(true)}>
            <Filter kind="runs" name="queue" title={t.queue} />
            <Filter kind="runs" name="release" title={t.release} />
            <Filter kind="runs" name="awaits" title={t.awaits} />
            <TimeFilter name="since" title={t.from} />
            <TimeFilter name="until" title={t.before} />
          </div>
        )}
        <Answered answer={shown}>
          {(runs) => (
            <>
              {runs.refused.length > 0 && (
                <p class="notice">
                  {t.refused} <Text>{runs.refused.join(', ')}</Text>
                </p>
              )}
              <OwingNotice runs={runs} isChosen={filter.owesUndos === true} />
              {runs.changes.map((each) => (
                <Progress key={each.id} of={each} />
              ))}
              {filter.owesUndos !== true && <FailureGroups runs={runs} filter={filter} mayChange={mayChange} />}
              {runs.total > 0 && (
                <div class="tools">
                  <Button onClick={() => ticks.set(runs.rows, true)}>{t.tickPage}</Button>
                  {ticks.runs.size > 0 ? (
                    <ChangeTicked ticks={ticks} runs={runs} />
                  ) : (
                    mayChange && <ChangeAll filter={filter} runs={runs} />
                  )}
                </div>
              )}
              <IncludeChoice runs={runs} include={include} onChange={setInclude} />
              {(['large', 'unreadable'] as const)
                .filter((kind) => runs.skipped[kind] > 0)
                .map((kind) => (
                  <p key={kind} class="notice">{`${t.skipped[kind]} ${number(runs.skipped[kind])}`}</p>
                ))}
              {runs.total === 0 && (filter.text ?? filter.error) !== undefined && <p class="quiet">{t.hidden}</p>}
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

/** The URL stores an absolute time, so a link selects the same runs in every time zone. */
function TimeFilter({ name, title }: { readonly name: string; readonly title: string }): JSX.Element {
  const field = useRef<HTMLInputElement>(null)
  const atMs = pageNumber(name) ?? Number.NaN
  useLayoutEffect(() => {
    // A date that is half typed must stay as it is.
    if (field.current !== null && field.current !== document.activeElement)
      field.current.valueAsNumber = (Math.floor(atMs / 60_000) - new Date(atMs).getTimezoneOffset()) * 60_000
  }, [atMs])
  return (
    <label>
      {title}
      <input
        ref={field}
        type="datetime-local"
        onChange={({ currentTarget }) =>
          adjust({ kind: 'runs', [name]: Date.parse(currentTarget.value) || '', page: '' })
        }
      />
    </label>
  )
}

function Progress({ of }: { readonly of: Runs['changes'][number] }): JSX.Element {
  const { action, total, outcome, state, atMs } = of
  const title = actionTitle(action, total)
  return (
    <p class={state === 'finished' ? 'quiet' : 'notice'}>
      {state === 'running' && (
        <progress aria-label={title} max={total} value={outcome.changed + outcome.unchanged + outcome.failed} />
      )}{' '}
      <Text>{`${title}: ${t.changes[state]} (${time(atMs)}). ${outcomeText(outcome)}`}</Text>
    </p>
  )
}

function StateCounts(props: {
  readonly runs: Runs | undefined
  readonly current: ShownState | undefined
}): JSX.Element {
  const { runs, current } = props
  const uncounted: readonly string[] = runs?.uncountedStates ?? []
  const countOf = (state: ShownState): number => runs?.counts[state] ?? 0
  const isCut = (state: ShownState): boolean =>
    state === 'stuck' ? runs?.mayHideStuck === true : uncounted.includes(state)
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
      {link(undefined, atLeast(total, uncounted.length > 0))}
      {states
        .filter((state) => state === current || (state === 'replaced' ? countOf(state) > 0 : state !== 'stopped'))
        .map((state) => link(state, atLeast(countOf(state), isCut(state))))}
    </nav>
  )
}

/** The kinds of runs that the user includes in a bulk retry. The choice is reset when the filter changes. */
function useInclude(filter: string): [Exclusion[], (include: Exclusion[]) => void] {
  const [state, setState] = useState({ filter, include: [] as Exclusion[] })
  if (state.filter !== filter) Object.assign(state, { filter, include: [] })
  return [state.include, (include) => setState({ filter, include })]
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
    const allowing = all.filter((run) => run.actions.includes(action))
    const unless = excludedFrom(action, runs)
    const isLeftOut = (run: Run, each: Exclusion): boolean =>
      (action === 'fork' ? run.exclusionsOfFork : run.exclusions).includes(each)
    const chosen = allowing.filter((run) => !unless.some((each) => isLeftOut(run, each)))
    const keys = chosen.map(({ key }) => key)
    const failedKeys = action === 'fork' ? chosen.flatMap((run) => (run.awaitsRetry ? run.key : [])) : undefined
    return (
      keys.length > 0 && (
        <ActionButton
          key={action}
          of={{ action, ...(action === 'fork' && runs.failures[0]?.step) }}
          count={keys.length}
          awaited={awaitedBy(allowing)}
          run={async (given) => {
            const outcome = await ask('workChangeListedRuns', { keys, failedKeys, include: includedIn(runs), ...given })
            ticks.set(all, false)
            return outcomeText(outcome)
          }}
        >
          <p class="work-keys" tabIndex={0}>
            <Text>{keys.join(', ')}</Text>
          </p>
          <LeftOut of={action} runs={runs} count={allowing.length - keys.length} />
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

/** The buttons that change all matching runs. As on the command line, that needs a filter. */
function ChangeAll({ filter, runs }: { readonly filter: RunFilter; readonly runs: Runs }): JSX.Element | undefined {
  if (!Object.values(filter).some(Boolean)) return undefined
  const button = (action: Action, count: number): JSX.Element => (
    <ActionButton
      key={action}
      of={{ action, ...(action === 'fork' && runs.failures[0]?.step) }}
      count={count}
      isCut={runs.isCut}
      awaited={awaitedBy(runs.rows)}
      run={async (given) =>
        outcomeText(
          await ask('workChangeRuns', {
            filter,
            count: runs.isCut ? undefined : count,
            revision: runs.revision,
            listedAtMs: runs.listedAtMs,
            include: includedIn(runs),
            ...given,
          }),
        )
      }
    >
      <Facts
        of={[
          [terms.state, filter.state && t.states[filter.state]],
          [t.keyBegins, filter.prefix],
          [terms.function, filter.functionName],
          [t.tag, filter.tag],
          [t.error, [filter.pattern, filter.error].filter(Boolean).join(' · ') || undefined],
          [t.text, filter.text],
          [t.release, filter.release],
          [t.awaits, filter.awaits],
          [t.from, filter.sinceMs && time(filter.sinceMs)],
          [t.before, filter.untilMs && time(filter.untilMs)],
          [terms.member, filter.member],
          [t.queue, filter.queue],
        ]}
      />
      {action === 'retry' && <LeftOut of={action} runs={runs} count={runs.leftOut} />}
      {action === 'fork' && <LeftOut of={action} runs={runs} count={runs.leftOutOfFork} />}
      {runs.isCut && <p>{t.alsoOlder}</p>}
    </ActionButton>
  )
  return (
    <>
      <span class="quiet">{t.matching}</span>
      {actions.map((action) => runs.changeable[action] > 0 && button(action, runs.changeable[action]))}
    </>
  )
}

function noteOf(run: Run): JSX.Element {
  const trouble = run.problem ?? run.pause ?? owedText(run.owedUndos) ?? run.failure
  if (run.program !== undefined) return <Text>{programNote(run.program, trouble)}</Text>
  return trouble === undefined ? <Text>{waitText(run)}</Text> : <Said>{trouble}</Said>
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
    {
      title: terms.state,
      cell: (run) =>
        run.program && run.problem === undefined ? <ProgramState of={run.program} /> : <RunState of={run} />,
    },
    {
      title: terms.function,
      cell: ({ functionName, program }) => <Name text={program ? kindOf(program) : functionName} />,
    },
    { title: t.queue, cell: ({ queue }) => queue && <Name text={queue} /> },
    { title: terms.attempt, isNumber: true, cell: attemptText },
    {
      title: terms.members,
      cell: ({ members }) => (
        <span class="work-name">
          {members.map((name, at) => [at > 0 && ' → ', <MemberLink key={name} name={name} />])}
        </span>
      ),
    },
    { title: terms.started, cell: ({ startedAtMs }) => <Name text={time(startedAtMs)} /> },
    {
      title: terms.duration,
      isNumber: true,
      cell: ({ startedAtMs, endedAtMs = nowMs }) => duration(endedAtMs - startedAtMs),
    },
    {
      title: t.note,
      cell: (run) => (
        <span class="work-note">
          {run.replacedBy === undefined || run.owedUndos !== undefined
            ? noteOf(run)
            : [`${t.replacedBy} `, <Link to={runAt(run.replacedBy)}>{run.replacedBy}</Link>]}
        </span>
      ),
    },
  ]
}

function Name({ text }: { readonly text: string }): JSX.Element {
  return (
    <span class="work-name">
      <Text>{text}</Text>
    </span>
  )
}

/** The most common names come first. */
function awaitedBy(runs: readonly Run[]): AwaitedMessage[] {
  const all = runs.flatMap(({ awaiting }) => awaitedIn(awaiting))
  const groups = [...Map.groupBy(all, ({ name }) => name).values()].sort((left, right) => right.length - left.length)
  return groups.flatMap((same) => same.slice(0, 1))
}

function waitText(run: Run): string {
  const { wakeAtMs, retrying } = run
  const awaited = awaitedText(run)
  const wait = [awaited && `${t.awaiting} ${awaited}`, wakeAtMs && `${t.until} ${time(wakeAtMs)}`]
    .filter(Boolean)
    .join(' ')
  if (retrying === undefined) return wait
  const failure = [retrying.step, retrying.failure].filter(Boolean).join(': ')
  return `${wait}. ${terms.attempt} ${number(retrying.failures)}: ${failure}`
}
