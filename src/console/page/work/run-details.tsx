/** The card of one run: its values, its steps with the member that recorded each, and what can be done with it. */
import type { JSX } from 'preact'
import { parameter } from '../address.ts'
import { ask, type InputOf, type ResultOf, useQuery } from '../api.ts'
import { ChangeButton } from '../change-button.tsx'
import { number, terms, time, words } from '../language.ts'
import { Badge, type Column, Facts, Link, MemberLink, Table, Text, Value } from '../parts.tsx'
import { RunState, runWords } from './run-words.tsx'
import { Details, memberOr, pageNumber, Pager } from './work-parts.tsx'

type Run = NonNullable<ResultOf<'workRun'>>

const t = {
  ...runWords,
  ...words(
    {
      cancelling: 'asked to cancel',
      on: 'on',
      parent: 'Started by',
      forkedFrom: 'Fork of',
      pinnedTo: 'Pinned to',
      tags: 'Tags',
      group: 'Group',
      ended: 'Ended',
      deadline: 'Deadline',
      input: 'Input',
      progress: 'Progress',
      result: 'Result',
      error: 'Error',
      unread: 'Unread messages',
      steps: 'Steps',
      step: 'Step',
      noSteps: 'No step has been recorded. A step appears when its first attempt has ended.',
      movedFrom: 'moved from',
      stepStates: { pending: 'pending', done: 'done', failed: 'failed', cancelled: 'cancelled' },
      skip: 'Retry without missing steps',
      skipSays: 'The code may leave out steps that were recorded. Their effects are not undone.',
      force: 'End at once',
      forceSays: 'The run is cancelled without its code, so it cannot clean up.',
      unchanged: 'Nothing was changed: the run’s state no longer allows it.',
    },
    {
      cancelling: 'cancelación solicitada',
      on: 'en',
      parent: 'Iniciada por',
      forkedFrom: 'Bifurcación de',
      pinnedTo: 'Fijada a',
      tags: 'Etiquetas',
      group: 'Grupo',
      ended: 'Fin',
      deadline: 'Plazo',
      input: 'Entrada',
      progress: 'Progreso',
      result: 'Resultado',
      error: 'Error',
      unread: 'Mensajes sin leer',
      steps: 'Pasos',
      step: 'Paso',
      noSteps: 'No se ha registrado ningún paso. Un paso aparece cuando termina su primer intento.',
      movedFrom: 'antes en',
      stepStates: { pending: 'pendiente', done: 'terminado', failed: 'fallido', cancelled: 'cancelado' },
      skip: 'Reintentar sin los pasos que faltan',
      skipSays: 'El código podrá omitir pasos ya registrados. Sus efectos no se deshacen.',
      force: 'Terminar ya',
      forceSays: 'La ejecución se cancela sin pasar por su código, así que no puede hacer limpieza.',
      unchanged: 'No se ha cambiado nada: el estado de la ejecución ya no lo permite.',
    },
  ),
}

const stepTones = { pending: 'busy', done: 'good', failed: 'bad', cancelled: 'quiet' } as const

export function RunDetails(): JSX.Element {
  const key = parameter('id')
  const answer = useQuery('workRun', key === undefined ? undefined : { key, page: pageNumber('steps') })
  return (
    <Details id={key} answer={answer} isPath={false}>
      {(run) => (
        <>
          <div class="tools">
            <span role="status">
              <RunState of={run} />
              {run.member !== undefined && [` ${t.on} `, memberOr(run.member)]}
              {run.wakeAtMs !== undefined && ` ${t.until} ${time(run.wakeAtMs)}`}
              {run.isCancelling && `, ${t.cancelling}`}
            </span>
            <Changes run={run} />
          </div>
          {run.problem !== undefined && (
            <p class="notice warning" lang="en">
              <Text>{run.problem}</Text>
            </p>
          )}
          <RunFacts run={run} />
          <h3>{t.steps}</h3>
          {run.steps.total === 0 ? (
            <p class="quiet">{t.noSteps}</p>
          ) : (
            <Table label={t.steps} rows={run.steps.rows} keyOf={(step) => step.number} columns={stepColumns} />
          )}
          <Pager label={t.steps} page={run.steps} name="steps" />
        </>
      )}
    </Details>
  )
}

function RunFacts({ run }: { readonly run: Run }): JSX.Element {
  const { parent, messages, messageCount } = run
  const valueOf = (text: string | undefined) => text && <Value of={text} />
  const unread = messages.map(({ name, value = '' }) => `${name} ${value}`)
  if (messageCount > messages.length) unread.push(`… [+${number(messageCount - messages.length)}]`)
  return (
    <Facts
      of={[
        [terms.function, run.functionName],
        [terms.module, run.module],
        [t.parent, parent && <Link to={{ kind: 'runs', id: parent, steps: '' }}>{parent}</Link>],
        [
          t.forkedFrom,
          run.forkedFrom && <Link to={{ kind: 'runs', id: run.forkedFrom, steps: '' }}>{run.forkedFrom}</Link>,
        ],
        [t.pinnedTo, run.pinnedTo],
        [t.tags, run.tags?.join(', ')],
        [t.group, run.group],
        [terms.attempt, run.attempt],
        [terms.started, time(run.startedAtMs)],
        [t.deadline, run.deadlineAtMs && time(run.deadlineAtMs)],
        [t.ended, run.endedAtMs && time(run.endedAtMs)],
        [t.input, valueOf(run.input)],
        [t.progress, valueOf(run.progress)],
        [t.result, valueOf(run.result)],
        [t.error, valueOf(run.error)],
        [t.unread, valueOf(unread.join('\n') || undefined)],
      ]}
    />
  )
}

function Changes({ run: { key, state, problem, endedAtMs, isCancelling } }: { readonly run: Run }): JSX.Element {
  const button = (text: string, says: string, input: Omit<InputOf<'workChangeRun'>, 'key'>): JSX.Element => (
    <ChangeButton
      title={`${text}: ${key}`}
      says={says}
      isDangerous={input.action === 'cancel'}
      run={async () => ((await ask('workChangeRun', { key, ...input })) ? undefined : t.unchanged)}
    >
      {text}
    </ChangeButton>
  )
  const isStuck = problem !== undefined
  const isOpen = endedAtMs === undefined
  return (
    <>
      {(isStuck || state === 'failed' || state === 'cancelled') && button(t.retry, t.retrySays, { action: 'retry' })}
      {state === 'stopped' && button(t.skip, `${t.skipSays} ${t.retrySays}`, { action: 'retry', skipUnasked: true })}
      {isOpen && state !== 'stopped' && !isCancelling && button(t.cancel, t.cancelSays, { action: 'cancel' })}
      {isOpen && (isStuck || isCancelling) && button(t.force, t.forceSays, { action: 'cancel', force: true })}
    </>
  )
}

const stepColumns: readonly Column<Run['steps']['rows'][number]>[] = [
  {
    title: t.step,
    cell: (step) => (
      <>
        <span class="quiet">{number(step.number)}.&nbsp;</span>
        <Text>{step.name}</Text> {step.type !== 'step' && <code class="quiet work-line">{step.type}</code>}
      </>
    ),
  },
  {
    title: terms.member,
    cell: ({ member, movedFrom }) => (
      <>
        {memberOr(member)}{' '}
        {movedFrom !== undefined && (
          <span class="work-moved">
            {t.movedFrom} <MemberLink name={movedFrom} />
          </span>
        )}
      </>
    ),
  },
  { title: terms.state, cell: ({ state }) => <Badge tone={stepTones[state]}>{t.stepStates[state]}</Badge> },
  { title: terms.attempt, isNumber: true, cell: ({ attempt }) => (attempt === 0 ? '–' : number(attempt)) },
  {
    title: terms.outcome,
    cell: ({ child, input, result, error, untilMs, atMs }) => (
      <div class="work-outcome">
        <span class="quiet">{untilMs === undefined ? time(atMs) : `${t.until} ${time(untilMs)}`}</span>{' '}
        {child !== undefined && <Link to={{ kind: 'runs', id: child, steps: '' }}>{child}</Link>}
        <Value of={[input, result ?? error].filter(Boolean).join(' → ')} />
      </div>
    ),
  },
]
