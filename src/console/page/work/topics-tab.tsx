/** The tab Topics. A topic belongs to no member, so the selected one does not filter it. */
import type { JSX } from 'preact'
import { parameter } from '../page-address.ts'
import { ask, type InputOf, type ResultOf, useQuery } from '../api.ts'
import { ChangeButton } from '../change-button.tsx'
import { counted, duration, number, terms, time, words } from '../page-language.ts'
import { Badge, type Column, Facts, Table, Value, said } from '../page-elements.tsx'
import { countColumn, Details, listInput, pathColumn, ResourceList } from './work-parts.tsx'

type Topic = NonNullable<ResultOf<'workTopic'>>

const t = words(
  {
    topics: 'Topics',
    published: 'Published',
    kept: 'Kept',
    retention: 'Retention',
    unlimited: 'unlimited',
    subscriptions: 'Subscriptions',
    subscription: 'Subscription',
    active: 'active',
    waiting: 'Waiting',
    running: 'Running',
    failed: 'Failed',
    expired: 'Expired',
    problem: 'Problem',
    failedMessages: 'First failed messages',
    number: 'Number',
    attempts: 'Attempts',
    value: 'Value',
    publishedAt: 'Published',
    actions: { pause: 'Pause', resume: 'Resume', retry: 'Retry', cancel: 'Give up' },
    says: (failed: number) => ({
      pause: 'Its consumers finish the messages that they have, and get no more.',
      resume: 'Its consumers get messages again.',
      retry: `All of its failed messages are delivered again. It has ${counted(failed, 'failed message')} now.`,
      cancel: `None of its failed messages will be delivered again. It has ${counted(failed, 'failed message')} now.`,
    }),
    none: 'Topics appear here with their subscriptions. The first message creates one:',
  },
  {
    topics: 'Temas',
    published: 'Publicados',
    kept: 'Conservados',
    retention: 'Retención',
    unlimited: 'ilimitada',
    subscriptions: 'Suscripciones',
    subscription: 'Suscripción',
    active: 'activa',
    waiting: 'En espera',
    running: 'En curso',
    failed: 'Fallidos',
    expired: 'Caducados',
    problem: 'Problema',
    failedMessages: 'Primeros mensajes fallidos',
    number: 'Número',
    attempts: 'Intentos',
    value: 'Valor',
    publishedAt: 'Publicado',
    actions: { pause: 'Pausar', resume: 'Reanudar', retry: 'Reintentar', cancel: 'Descartar' },
    says: (failed: number) => ({
      pause: 'Sus consumidores terminan los mensajes que tienen, y no reciben más.',
      resume: 'Sus consumidores vuelven a recibir mensajes.',
      retry: `Todos sus mensajes fallidos se entregan de nuevo. Ahora tiene ${number(failed)}.`,
      cancel: `Ninguno de sus mensajes fallidos volverá a entregarse. Ahora tiene ${number(failed)}.`,
    }),
    none: 'Aquí aparecen los temas, con sus suscripciones. El primer mensaje crea uno:',
  },
)

const pauseMs = 2_000

const failedColumn: Column<{ readonly failed: number }> = {
  title: t.failed,
  isNumber: true,
  cell: ({ failed }) => (failed > 0 ? <Badge tone="bad">{number(failed)}</Badge> : '0'),
}

export function TopicsTab(): JSX.Element {
  const path = parameter('id')
  return (
    <>
      <Details id={path} answer={useQuery('workTopic', path === undefined ? undefined : { path }, pauseMs)}>
        {(topic) => (
          <>
            <Facts
              of={[
                [t.published, number(topic.published)],
                [t.kept, number(topic.kept)],
                [t.retention, topic.retentionMs === undefined ? t.unlimited : duration(topic.retentionMs)],
                [t.subscriptions, number(topic.subscriptionCount)],
              ]}
            />
            {topic.subscriptionCount > 0 && (
              <Table
                label={t.subscriptions}
                rows={topic.subscriptions}
                keyOf={({ name }) => name}
                columns={subscriptionColumns(topic)}
              />
            )}
            {topic.failedMessages.length > 0 && (
              <>
                <h3>{t.failedMessages}</h3>
                <Table
                  label={t.failedMessages}
                  rows={topic.failedMessages}
                  keyOf={(message) => `${message.subscription} ${message.number}`}
                  columns={messageColumns}
                />
              </>
            )}
          </>
        )}
      </Details>
      <ResourceList
        kind="topics"
        label={t.topics}
        answer={useQuery('workTopics', listInput(), pauseMs)}
        isByMember={false}
        columns={[
          pathColumn('topics'),
          countColumn('published', t.published),
          countColumn('waiting', t.waiting),
          failedColumn,
          {
            title: t.subscriptions,
            cell: ({ subscriptions, subscriptionCount }) =>
              subscriptions.map(({ name }) => name).join(', ') +
              (subscriptionCount > subscriptions.length ? ', …' : ''),
          },
        ]}
        empty={[t.none, "await system.publish(defineTopic('orders', z.string()), 'tea')"]}
      />
    </>
  )
}

function subscriptionColumns({ id, path }: Topic): readonly Column<Topic['subscriptions'][number]>[] {
  const button = (name: string, failed: number, action: InputOf<'workChangeSubscription'>['action']): JSX.Element => (
    <ChangeButton
      title={`${t.actions[action]}: ${name}`}
      says={t.says(failed)[action]}
      isDangerous={action === 'cancel'}
      run={async () => void (await ask('workChangeSubscription', { id, path, name, action }))}
    >
      {t.actions[action]}
    </ChangeButton>
  )
  return [
    { title: t.subscription, cell: ({ name }) => name },
    {
      title: terms.state,
      cell: ({ isPaused, pause }) => {
        if (isPaused) return <Badge tone="quiet">{terms.paused}</Badge>
        return pause === undefined ? (
          <Badge tone="good">{t.active}</Badge>
        ) : (
          <Badge tone="warning">{terms.allPaused}</Badge>
        )
      },
    },
    countColumn('waiting', t.waiting),
    countColumn('running', t.running),
    failedColumn,
    countColumn('expired', t.expired),
    { title: t.problem, cell: ({ problem, pause }) => said(problem ?? pause) },
    {
      title: terms.actions,
      cell: ({ name, isPaused, failed }) => (
        <div class="tools work-wrapping">
          {button(name, failed, isPaused ? 'resume' : 'pause')}
          {failed > 0 && button(name, failed, 'retry')}
          {failed > 0 && button(name, failed, 'cancel')}
        </div>
      ),
    },
  ]
}

const messageColumns: readonly Column<Topic['failedMessages'][number]>[] = [
  { title: t.subscription, cell: ({ subscription }) => subscription },
  countColumn('number', t.number),
  countColumn('attempts', t.attempts),
  { title: t.publishedAt, cell: ({ publishedAtMs }) => time(publishedAtMs) },
  { title: terms.key, cell: ({ key }) => key },
  { title: t.value, cell: ({ value }) => <Value of={value} /> },
  { title: t.problem, cell: ({ reason }) => reason },
]
