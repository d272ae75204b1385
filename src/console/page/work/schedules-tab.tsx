/** The tab Schedules. A schedule belongs to no member, so the selected one does not filter it. */
import type { JSX } from 'preact'
import { parameter } from '../page-address.ts'
import { ask, type ResultOf, useQuery } from '../api.ts'
import { ChangeButton } from '../change-button.tsx'
import { terms, time, words } from '../page-language.ts'
import { Badge, type Column, Facts, Link, Text, said } from '../page-elements.tsx'
import { timingText } from '../server-texts.ts'
import { Details, listInput, pathColumn, PauseAll, PauseButton, ResourceList, tabAt } from './work-parts.tsx'

type Schedule = NonNullable<ResultOf<'workSchedule'>>

const t = words(
  {
    schedules: 'Schedules',
    active: 'active',
    ended: 'ended',
    attention: 'needs attention',
    fires: 'Fires',
    upcoming: 'Next instants',
    overlap: 'Overlap',
    backlog: 'Backlog',
    skipped: 'Skipped instants',
    pattern: 'Pattern',
    missed: 'Missed instants',
    last: 'Last',
    byHand: '(by hand)',
    lastExtra: 'Last run by hand',
    next: 'Next',
    runs: 'Show its runs',
    runNow: 'Run now',
    runNowSays: (name: string) =>
      `One extra run of ${name} starts, as the schedule's overlap allows. The planned times stay as they are.`,
    started: (key: string) => `Started ${key}`,
    none: 'Schedules appear here with their last and next time. To declare one in a program:',
  },
  {
    schedules: 'Programaciones',
    active: 'activa',
    ended: 'terminada',
    attention: 'requiere atención',
    fires: 'Se ejecuta',
    upcoming: 'Próximos instantes',
    overlap: 'Solapamiento',
    backlog: 'Pendientes',
    skipped: 'Instantes omitidos',
    pattern: 'Patrón',
    missed: 'Instantes perdidos',
    last: 'Última vez',
    byHand: '(a mano)',
    lastExtra: 'Última ejecución a mano',
    next: 'Próxima vez',
    runs: 'Ver sus ejecuciones',
    runNow: 'Ejecutar ahora',
    runNowSays: (name: string) =>
      `Se inicia una ejecución adicional de ${name}, según el solapamiento permitido. Las horas previstas no cambian.`,
    started: (key: string) => `Se ha iniciado ${key}`,
    none: 'Aquí aparecen las programaciones, con su última y su próxima vez. Para declarar una en un programa:',
  },
)

const facts: readonly Column<Schedule>[] = [
  {
    title: terms.state,
    cell: ({ isPaused, hasEnded, problem, pause, lacksWorker }) => {
      if (pause !== undefined) return <Badge tone="warning">{terms.allPaused}</Badge>
      if (lacksWorker === true && !isPaused && hasEnded !== true) return <Badge tone="warning">{terms.noWorkers}</Badge>
      if (problem !== undefined) return <Badge tone="warning">{t.attention}</Badge>
      if (hasEnded === true) return <Badge tone="quiet">{t.ended}</Badge>
      return isPaused ? <Badge tone="quiet">{terms.paused}</Badge> : <Badge tone="good">{t.active}</Badge>
    },
  },
  {
    title: t.pattern,
    cell: ({ pattern, timeZone }) => (
      <>
        <code class="work-line">
          <Text>{pattern.startsWith('every ') ? timingText(pattern) : pattern}</Text>
        </code>{' '}
        <span class="quiet">{timeZone}</span>
      </>
    ),
  },
  { title: terms.function, cell: ({ functionName }) => functionName },
  {
    title: t.last,
    cell: ({ lastAtMs = 0, lastRun, lastExtraAtMs = 0, lastExtraRun }) => {
      if (lastExtraAtMs > lastAtMs)
        return (
          <>
            {runLink(lastExtraRun, lastExtraAtMs)} <span class="quiet">{t.byHand}</span>
          </>
        )
      return runLink(lastRun, lastAtMs) ?? '–'
    },
  },
  { title: t.next, cell: ({ nextAtMs }) => (nextAtMs === undefined ? '–' : time(nextAtMs)) },
]

export function SchedulesTab(): JSX.Element {
  const path = parameter('id')
  const answer = useQuery('workSchedules', listInput())
  return (
    <>
      <Details id={path} answer={useQuery('workSchedule', path === undefined ? undefined : { path })}>
        {(schedule) => (
          <>
            <div class="tools">
              <Changes of={schedule} />
              <Link to={tabAt('runs', { id: '', prefix: schedule.runPrefix })}>{t.runs}</Link>
            </div>
            <Facts
              of={[
                ...facts.map((fact) => [fact.title, fact.cell(schedule)] as const),
                [t.fires, timingText(schedule.inWords)],
                [t.lastExtra, runLink(schedule.lastExtraRun, schedule.lastExtraAtMs)],
                [t.upcoming, schedule.upcomingAtMs.map((atMs) => time(atMs)).join(' · ') || '–'],
                [terms.module, schedule.module],
                [t.missed, <code>{schedule.missed}</code>],
                [t.overlap, <code>{schedule.overlap}</code>],
                [t.backlog, String(schedule.backlog)],
                [t.skipped, String(schedule.skipped)],
                [terms.problem, said([schedule.pause, schedule.problem].filter(Boolean).join(' ') || undefined)],
              ]}
            />
          </>
        )}
      </Details>
      <ResourceList
        kind="schedules"
        label={t.schedules}
        answer={answer}
        isByMember={false}
        columns={[
          pathColumn('schedules'),
          ...facts,
          {
            title: terms.actions,
            cell: (schedule) => (
              <div class="tools">
                <Changes of={schedule} />
              </div>
            ),
          },
        ]}
        empty={[t.none, "await system.schedule('/schedules/invoices', '0 6 * * *', billing.sendInvoices)"]}
      >
        <PauseAll kind="schedule" count={answer.result?.total} />
      </ResourceList>
    </>
  )
}

function runLink(key: string | undefined, atMs = 0): JSX.Element | undefined {
  return key === undefined ? undefined : <Link to={tabAt('runs', { id: key })}>{time(atMs)}</Link>
}

function Changes({ of }: { readonly of: Schedule }): JSX.Element {
  const { id, path, functionName } = of
  return (
    <>
      <ChangeButton
        title={`${t.runNow}: ${path}`}
        says={t.runNowSays(functionName)}
        run={async () => t.started(await ask('workRunNow', { id, path }))}
      >
        {t.runNow}
      </ChangeButton>
      <PauseButton kind="schedule" of={of} />
    </>
  )
}
