/** The tab Queues. A job is a run, so the counts lead to the list of runs, where jobs are retried and cancelled. */
import type { JSX } from 'preact'
import { parameter } from '../page-address.ts'
import { type ResultOf, useQuery } from '../api.ts'
import { duration, number, terms, words } from '../page-language.ts'
import { Badge, type Column, Facts, Link, type Tone, said } from '../page-elements.tsx'
import { atLeast, Details, listInput, pathColumn, PauseAll, PauseButton, ResourceList, tabAt } from './work-parts.tsx'

type Queue = NonNullable<ResultOf<'workQueue'>>

const t = words(
  {
    queues: 'Queues',
    active: 'active',
    damaged: 'damaged',
    ready: 'Ready',
    held: 'Held',
    running: 'Running',
    waiting: 'Waiting',
    failed: 'Failed',
    oldest: 'Oldest wait',
    concurrency: 'At once',
    perGroup: 'Per group',
    rate: 'Rate',
    ratePerGroup: 'Rate per group',
    keepSlot: 'Waiting jobs',
    keep: 'keep their slots',
    jobs: 'Show, retry or cancel its jobs',
    cut: 'Counting stopped at the numbers marked “+”.',
    none: 'Queues appear here with their depth and oldest wait. To declare one in a program:',
  },
  {
    queues: 'Colas',
    active: 'activa',
    damaged: 'dañada',
    ready: 'Listas',
    held: 'Retenidas',
    running: 'En curso',
    waiting: 'En espera',
    failed: 'Fallidas',
    oldest: 'Mayor espera',
    concurrency: 'A la vez',
    perGroup: 'Por grupo',
    rate: 'Ritmo',
    ratePerGroup: 'Ritmo por grupo',
    keepSlot: 'Tareas en espera',
    keep: 'conservan su plaza',
    jobs: 'Ver, reintentar o cancelar sus tareas',
    cut: 'El recuento se detuvo en las cifras marcadas con «+».',
    none: 'Aquí aparecen las colas, con su longitud y su mayor espera. Para declarar una en un programa:',
  },
)

const pauseMs = 2_000

const states: Readonly<Record<Queue['state'], readonly [Tone, string]>> = {
  damaged: ['bad', t.damaged],
  paused: ['quiet', terms.paused],
  'all work paused': ['warning', terms.allPaused],
  'no workers': ['warning', terms.noWorkers],
  active: ['good', t.active],
}

const facts: readonly Column<Queue>[] = [
  {
    title: terms.state,
    cell: ({ state }) => <Badge tone={states[state][0]}>{states[state][1]}</Badge>,
  },
  ...(['ready', 'held', 'running', 'waiting', 'failed'] as const).map((state) => ({
    title: t[state],
    isNumber: true,
    cell: (queue: Queue) => {
      const count = atLeast(queue[state] ?? 0, queue.cutStates.includes(state))
      return state === 'failed' && queue.failed > 0 ? <Badge tone="bad">{count}</Badge> : count
    },
  })),
  {
    title: t.oldest,
    isNumber: true,
    cell: ({ oldestWaitMs }) => (oldestWaitMs === undefined ? '–' : duration(oldestWaitMs)),
  },
]

export function QueuesTab(): JSX.Element {
  const path = parameter('id')
  const answer = useQuery('workQueues', listInput(), pauseMs)
  return (
    <>
      <Details id={path} answer={useQuery('workQueue', path === undefined ? undefined : { path }, pauseMs)}>
        {(queue) => (
          <>
            <div class="tools">
              <PauseButton kind="queue" of={queue} />
              <Link to={tabAt('runs', { id: '', member: '', queue: queue.path })}>{t.jobs}</Link>
            </div>
            <Facts
              of={[
                ...facts.map((fact) => [fact.title, fact.cell(queue)] as const),
                [terms.problem, said([queue.problem, queue.why].filter(Boolean).join(' ') || undefined)],
                [t.concurrency, queue.concurrency],
                [t.perGroup, queue.perGroup],
                [t.keepSlot, queue.keepSlot === true ? t.keep : undefined],
                [t.rate, queue.rate && `${number(queue.rate.calls)} / ${duration(queue.rate.perMs)}`],
                [
                  t.ratePerGroup,
                  queue.ratePerGroup && `${number(queue.ratePerGroup.calls)} / ${duration(queue.ratePerGroup.perMs)}`,
                ],
              ]}
            />
            {queue.cutStates.length > 0 && <p class="quiet">{t.cut}</p>}
          </>
        )}
      </Details>
      <ResourceList
        kind="queues"
        label={t.queues}
        answer={answer}
        columns={[
          pathColumn('queues'),
          ...facts,
          { title: terms.actions, cell: (queue) => <PauseButton kind="queue" of={queue} /> },
        ]}
        empty={[t.none, "system.queue('/queues/mails', { concurrency: 4 })"]}
      >
        <PauseAll kind="queue" count={answer.result?.total} />
        {answer.result?.rows.some(({ cutStates }) => cutStates.length > 0) && <span class="quiet">{t.cut}</span>}
      </ResourceList>
    </>
  )
}
