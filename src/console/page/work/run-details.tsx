/** The card of one run: what can be done with it, its timeline, its values and its output. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { Unchanged } from '../../work/many-changes.ts'
import type { RunAction } from '../../work/run-actions.ts'
import { adjust, isCallId, parameter } from '../page-address.ts'
import { ask, RequestFailed, type ResultOf, useQuery } from '../api.ts'
import { ChangeButton } from '../change-button.tsx'
import { duration, number, terms, time, words } from '../page-language.ts'
import { Facts, Link, Text, Said } from '../page-elements.tsx'
import { JsonValue } from './coloured-json.tsx'
import { OwedUndos, OwingChild } from './owed-undo-list.tsx'
import { ProgramFacts, ProgramState } from './program-facts.tsx'
import { ActionButton, retrySays } from './run-action-buttons.tsx'
import { RunOutput } from './run-log-and-events.tsx'
import { RerunButton } from './run-start-buttons.tsx'
import { attemptText, awaitedText, RunState, runWords } from './run-words.tsx'
import { Timeline } from './timeline-chart.tsx'
import { Details, memberOr, pageNumber, reasonText, runAt, tabAt, unchangedText } from './work-parts.tsx'

type Run = NonNullable<ResultOf<'workRun'>>

const t = {
  ...runWords,
  ...words(
    {
      absent: 'There is no such run:',
      absentSays: 'It may have been deleted, or its retention has ended.',
      dismiss: 'Close',
      cancelling: 'asked to cancel',
      failures: 'Failed attempts',
      on: 'on',
      parent: 'Started by',
      forkedFrom: 'Fork of',
      forks: 'Started again as',
      movedFrom: 'Former key',
      heldUpBy: 'Held up by',
      continued: 'Continued as',
      continuedInput: 'Input of the continuation',
      pinnedTo: 'Pinned to',
      tags: 'Tags',
      group: 'Group',
      ended: 'Ended',
      deadline: 'Deadline',
      work: 'Work',
      behind: 'The run behind this program',
      input: 'Input',
      carried: 'Carried value',
      progress: 'Progress',
      result: 'Result',
      error: 'Error',
      unread: 'Unread messages',
      skip: 'Retry without missing steps',
      skipSays: 'The code may leave out steps that were recorded. Their effects are not undone.',
      force: 'End at once',
      forceSays: 'The run is cancelled without its code, so it cannot clean up.',
      forceRetry: 'Force the retry',
      forceRetrySays: 'The run continues as if its earlier steps still held, even if a cleanup has undone them.',
    },
    {
      absent: 'No existe esta ejecución:',
      absentSays: 'Puede que se haya eliminado, o que haya vencido su retención.',
      dismiss: 'Cerrar',
      cancelling: 'cancelación solicitada',
      failures: 'Intentos fallidos',
      on: 'en',
      parent: 'Iniciada por',
      forkedFrom: 'Bifurcación de',
      forks: 'Repetida como',
      movedFrom: 'Clave anterior',
      heldUpBy: 'Retenida por',
      continued: 'Continuada como',
      continuedInput: 'Entrada de la continuación',
      pinnedTo: 'Fijada a',
      tags: 'Etiquetas',
      group: 'Grupo',
      ended: 'Fin',
      deadline: 'Plazo',
      work: 'Trabajo',
      behind: 'La ejecución que mantiene este programa',
      input: 'Entrada',
      carried: 'Valor propagado',
      progress: 'Progreso',
      result: 'Resultado',
      error: 'Error',
      unread: 'Mensajes sin leer',
      skip: 'Reintentar sin los pasos que faltan',
      skipSays: 'El código podrá omitir pasos ya registrados. Sus efectos no se deshacen.',
      force: 'Terminar ya',
      forceSays: 'La ejecución se cancela sin pasar por su código, así que no puede hacer limpieza.',
      forceRetry: 'Forzar el reintento',
      forceRetrySays:
        'La ejecución continúa como si sus pasos anteriores siguieran vigentes, aunque una limpieza los haya deshecho.',
    },
  ),
}

export function RunDetails(): JSX.Element {
  const key = parameter('id')
  const choice = {
    page: pageNumber('steps'),
    name: parameter('stepName'),
    hasFailed: parameter('failedSteps') !== undefined,
    step: parameter('step'),
  }
  return (
    <Details
      id={key}
      answer={useQuery('workRun', key === undefined ? undefined : { key, ...choice })}
      absent={key !== undefined && isMeant(key) && <NoSuchRun of={key} />}
    >
      {(run) => (
        <div class="work-run">
          <div class="tools">
            <span role="status">
              {run.program && run.problem === undefined ? (
                <ProgramState of={run.program} />
              ) : (
                <>
                  <RunState of={run} />
                  {run.member !== undefined && [` ${t.on} `, memberOr(run.member)]}
                  {run.wakeAtMs !== undefined && ` ${t.until} ${time(run.wakeAtMs)}`}
                </>
              )}
              {run.isCancelling && `, ${t.cancelling}`}
            </span>
            <Changes key={`${run.state} ${run.key}`} run={run} />
          </div>
          {run.forks.length > 0 && (
            <p class="notice">
              {t.forks} {run.forks.map((fork, at) => [at > 0 && ', ', <Link to={runAt(fork)}>{fork}</Link>])}
            </p>
          )}
          {run.failure !== undefined && (
            <p class={run.replacedBy === undefined ? 'notice bad' : 'notice'}>
              <Said>{run.failure}</Said>
            </p>
          )}
          {run.pause !== undefined && (
            <p class="notice">
              <Said>{run.pause}</Said>
            </p>
          )}
          {run.problem !== undefined && (
            <p class="notice warning">
              <Said>{run.problem}</Said>
            </p>
          )}
          {run.warning !== undefined && (
            <p class="notice warning">
              <Said>{run.warning}</Said>
            </p>
          )}
          {run.retrying !== undefined && (
            <p class="notice warning">
              {t.failures}: {number(run.retrying.failures)}.{' '}
              <span lang="en">
                <Text>{[run.retrying.step, run.retrying.failure].filter(Boolean).join(': ')}</Text>
              </span>
            </p>
          )}
          {run.owingChild !== undefined && <OwingChild of={run.owingChild} />}
          <OwedUndos run={run} />
          <RunBody run={run} />
        </div>
      )}
    </Details>
  )
}

/** Without the tab in the address, the search answers. A path or the id of a call was selected in another view. */
function isMeant(id: string): boolean {
  return parameter('kind') === 'runs' && !id.startsWith('/') && !isCallId(id)
}

function NoSuchRun({ of }: { readonly of: string }): JSX.Element {
  return (
    <p class="notice warning" role="status">
      {t.absent}{' '}
      <strong>
        <Text>{of}</Text>
      </strong>
      . {t.absentSays} <Link to={{ id: '' }}>{t.dismiss}</Link>
    </p>
  )
}

/** A program's steps and values are Cardumen's own, so they come last, and are folded. */
function RunBody({ run }: { readonly run: Run }): JSX.Element {
  const workflow = (
    <>
      <RunFacts run={run} />
      <Timeline run={run} />
      <RunValues run={run} />
    </>
  )
  return (
    <>
      {run.program === undefined ? workflow : <ProgramFacts run={run} program={run.program} />}
      <RunOutput run={run} />
      {run.program !== undefined && (
        <details>
          <summary>{t.behind}</summary>
          {workflow}
        </details>
      )}
    </>
  )
}

function RunFacts({ run }: { readonly run: Run }): JSX.Element {
  const { functionName, continued, startedAtMs, endedAtMs, nowMs } = run
  const linkTo = (key: string | undefined): JSX.Element | undefined =>
    key === undefined ? undefined : <Link to={runAt(key)}>{key}</Link>
  return (
    <Facts
      of={[
        [terms.function, <Link to={tabAt('runs', { id: '', function: functionName })}>{functionName}</Link>],
        run.work === undefined ? [terms.module, run.module] : [t.work, run.work],
        [t.continued, continued && `${continued.functionName} (${number(continued.count)})`],
        [t.parent, linkTo(run.parent)],
        [t.forkedFrom, linkTo(run.forkedFrom)],
        [t.movedFrom, run.movedFrom],
        [t.heldUpBy, linkTo(run.stuckChild)],
        [t.pinnedTo, run.pinnedTo],
        [t.tags, run.tags?.map((tag, at) => [at > 0 && ', ', <Link to={tabAt('runs', { id: '', tag })}>{tag}</Link>])],
        [t.queue, run.queue && <Link to={tabAt('queues', { id: run.queue })}>{run.queue}</Link>],
        [t.group, run.group],
        [terms.attempt, attemptText(run)],
        [terms.started, time(startedAtMs)],
        [t.deadline, run.deadlineAtMs && time(run.deadlineAtMs)],
        [t.ended, endedAtMs && time(endedAtMs)],
        [terms.duration, duration((endedAtMs ?? nowMs) - startedAtMs)],
        [t.awaiting, awaitedText(run)],
      ]}
    />
  )
}

function RunValues({ run }: { readonly run: Run }): JSX.Element {
  const { key, messages, messageCount, error } = run
  const unread = messages.map(({ name, value = '' }) => `${JSON.stringify(name)}: ${value}`)
  if (messageCount > messages.length) unread.push(`… [+${number(messageCount - messages.length)}]`)
  const values = [
    [t.input, run.input, 'input'],
    [t.carried, run.carried, 'carried'],
    [t.continuedInput, run.continued?.input, 'continued'],
    [t.progress, run.progress, 'progress'],
    [t.result, run.result, 'result'],
    [t.unread, unread.join('\n'), 'messages'],
  ] as const
  return (
    <div class="work-values">
      {values.map(
        ([title, text, part]) => text && <JsonValue key={title} title={title} text={text} source={{ key, part }} />,
      )}
      {error !== undefined && <JsonValue title={t.error} text={error} source={{ key, part: 'error' }} isError />}
    </div>
  )
}

function Changes({ run }: { readonly run: Run }): JSX.Element {
  const { key, state, problem, endedAtMs, isCancelling, awaitedMessages } = run
  const [unchanged, setUnchanged] = useState<Unchanged & Pick<RunAction, 'include'>>()
  const change = async (action: RunAction): Promise<string | undefined> => {
    const answer = await ask('workChangeRun', { key, ...action })
    const refusal = typeof answer === 'object' ? answer : undefined
    // This keeps the form open, for another value.
    if (refusal?.reason === 'malformed')
      throw new RequestFailed({
        code: 'input-refused',
        lead: `${reasonText('malformed')}.`,
        message: refusal.detail ?? '',
        executed: 'no',
      })
    setUnchanged(refusal && { ...refusal, include: action.include })
    if (action.action === 'delete' && refusal === undefined) adjust({ id: '' })
    return refusal && unchangedText(refusal.reason)
  }
  const button = (of: RunAction): JSX.Element => (
    <ActionButton of={of} subject={key} awaited={awaitedMessages} run={change} />
  )
  const lastResort = (text: string, says: string, action: RunAction): JSX.Element => (
    <ChangeButton title={`${text}: ${key}`} says={says} isDangerous={action.force === true} run={() => change(action)}>
      {text}
    </ChangeButton>
  )
  const isTakenUp = run.forks.length > 0 || unchanged?.reason === 'forked'
  const isStuck = problem !== undefined && state !== 'done'
  const isOpen = endedAtMs === undefined
  return (
    <>
      {(isStuck || state === 'failed' || state === 'cancelled') &&
        (run.movedFrom === undefined || run.keepsMessages) && (
          <ActionButton of={{ action: 'retry' }} subject={key} isTakenUp={isTakenUp} run={change} />
        )}
      {state === 'stopped' && lastResort(t.skip, `${t.skipSays} ${retrySays}`, { action: 'retry', skipUnasked: true })}
      {run.canRunNow && button({ action: 'runNow' })}
      {isOpen && run.program === undefined && button({ action: 'send' })}
      {isOpen && state !== 'stopped' && !isCancelling && button({ action: 'cancel' })}
      {isOpen && (isStuck || isCancelling) && lastResort(t.force, t.forceSays, { action: 'cancel', force: true })}
      {!isOpen &&
        run.steps.rows.some(({ type }) => type === 'start') &&
        button({ action: 'cancel', descendants: true })}
      <RerunButton of={key} isOpen={isOpen} wasFailed={run.awaitsRetry} isTakenUp={isTakenUp && run.awaitsRetry} />
      {!isOpen && button({ action: 'delete' })}
      {unchanged?.canForce === true &&
        unchanged.reason !== 'forked' &&
        lastResort(t.forceRetry, `${t.forceRetrySays} ${retrySays}`, {
          action: 'retry',
          force: true,
          include: unchanged.include,
        })}
      {unchanged !== undefined && <span>{reasonText(unchanged.reason)}.</span>}
    </>
  )
}
