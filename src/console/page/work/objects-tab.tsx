/** The tab Objects: durable objects with owner, state and calls. */
import type { JSX } from 'preact'
import { parameter } from '../page-address.ts'
import { DownloadWhole } from '../download-button.tsx'
import { ask, type ResultOf, useQuery } from '../api.ts'
import { ChangeButton } from '../change-button.tsx'
import { duration, number, size, terms, time, words } from '../page-language.ts'
import { Badge, type Column, Facts, Value, said } from '../page-elements.tsx'
import { Details, listInput, memberOr, pathColumn, ResourceList } from './work-parts.tsx'

type DurableObject = ResultOf<'workObjects'>['rows'][number]

const t = words(
  {
    objects: 'Objects',
    activity: 'Activity',
    stuck: 'stuck',
    busy: 'busy',
    idle: 'awake',
    asleep: 'asleep',
    service: 'Service',
    size: 'Size',
    waiting: 'Waiting calls',
    running: 'Running calls',
    waitingFor: (turn: string, guard: string) => `${turn} for their turn, ${guard} for their guard`,
    alarms: 'Alarms',
    tooLarge: 'Too large to show here; "cardumen work objects PATH --json" prints it.',
    skip: 'Skip the running calls',
    skipSays:
      'The calls that are running at that moment fail, and their changes are dropped. The next call gets its turn.',
    skipped: (count: number) => `Calls skipped: ${count}`,
    none: 'Durable objects appear here with their owner and state. The first call creates one:',
  },
  {
    objects: 'Objetos',
    activity: 'Actividad',
    stuck: 'atascado',
    busy: 'ocupado',
    idle: 'despierto',
    asleep: 'dormido',
    service: 'Servicio',
    size: 'Tamaño',
    waiting: 'Llamadas en espera',
    running: 'Llamadas en curso',
    waitingFor: (turn: string, guard: string) => `${turn} por su turno, ${guard} por su guarda`,
    alarms: 'Alarmas',
    tooLarge: 'Demasiado grande para mostrarlo aquí; «cardumen work objects RUTA --json» lo imprime.',
    skip: 'Saltar las llamadas en curso',
    skipSays:
      'Las llamadas que estén en curso en ese momento fallan, y sus cambios se descartan. El turno pasa a la siguiente.',
    skipped: (count: number) => `Llamadas saltadas: ${count}`,
    none: 'Aquí aparecen los objetos duraderos, con su propietario y su estado. La primera llamada crea uno:',
  },
)

/** Each poll of the list asks the owner of every active object on the page. */
const listPauseMs = 2_000

const facts: readonly Column<DurableObject>[] = [
  {
    title: t.activity,
    cell: ({ problem, running, owner }) => {
      if (problem !== undefined) return <Badge tone="warning">{t.stuck}</Badge>
      if (running.length > 0) return <Badge tone="busy">{t.busy}</Badge>
      return owner === undefined ? <Badge tone="quiet">{t.asleep}</Badge> : <Badge tone="good">{t.idle}</Badge>
    },
  },
  { title: t.service, cell: ({ service }) => service },
  { title: terms.owner, cell: ({ owner }) => memberOr(owner) },
  { title: t.size, isNumber: true, cell: ({ sizeBytes }) => size(sizeBytes) },
]

export function ObjectsTab(): JSX.Element {
  const path = parameter('id')
  return (
    <>
      <Details id={path} answer={useQuery('workObject', path === undefined ? undefined : { path })}>
        {(object) => (
          <>
            {object.running.length > 0 && (
              <ChangeButton
                title={`${t.skip}: ${object.path}`}
                says={t.skipSays}
                isDangerous
                run={async () => t.skipped((await ask('workSkipCalls', { id: object.id, path: object.path })).length)}
              >
                {t.skip}
              </ChangeButton>
            )}
            <Facts
              of={[
                ...facts.map((fact) => [fact.title, fact.cell(object)] as const),
                [terms.version, object.version],
                [terms.problem, said(object.problem)],
                [
                  t.running,
                  object.running.map((call) => `${call.operation} (${duration(call.forMs)})`).join(', ') || '–',
                ],
                [t.waiting, t.waitingFor(number(object.waiting), number(object.guarded))],
                [
                  t.alarms,
                  object.alarms.map(({ operation, atMs }) => `${operation} (${time(atMs)})`).join(', ') || undefined,
                ],
                [terms.state, object.state === undefined ? t.tooLarge : <Value of={object.state} />],
              ]}
            />
            <DownloadWhole
              title={terms.state}
              shown={object.state}
              fileName="state.json"
              read={() => ask('workObjectState', { path: object.path })}
            />
          </>
        )}
      </Details>
      <ResourceList
        kind="objects"
        label={t.objects}
        answer={useQuery('workObjects', listInput(), listPauseMs)}
        columns={[
          pathColumn('objects'),
          ...facts,
          { title: t.waiting, isNumber: true, cell: ({ waiting, guarded }) => number(waiting + guarded) },
          { title: terms.problem, cell: ({ problem }) => said(problem) },
        ]}
        empty={[t.none, "await system.open(Account, '/accounts/ana').deposit(5)"]}
      />
    </>
  )
}
