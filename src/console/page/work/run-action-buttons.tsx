/** The buttons that change runs: one, the ticked ones, a group, or all that match. */
import type { ComponentChildren, JSX } from 'preact'
import { useLayoutEffect } from 'preact/hooks'
import type { AwaitedMessage } from '../../../work/run-types.ts'
import type { RunAction } from '../../work/run-actions.ts'
import { ChangeButton } from '../change-button.tsx'
import { counted, words } from '../page-language.ts'
import { OnceMore } from './left-out.tsx'
import { MessageFields } from './message-fields.tsx'

export type Action = RunAction['action']

const t = words(
  {
    one: {
      retry: 'Retry',
      runNow: 'Run now',
      cancel: 'Cancel',
      send: 'Send a message',
      fork: 'Start again from here',
      retryUndos: 'Retry undo',
      waiveUndos: 'Waive undo',
      delete: 'Delete',
    },
    many: {
      retry: (runs: string) => `Retry ${runs}`,
      runNow: (runs: string) => `Run ${runs} now`,
      cancel: (runs: string) => `Cancel ${runs}`,
      send: (runs: string) => `Send a message to ${runs}`,
      fork: (runs: string) => `Start ${runs} again`,
      retryUndos: (runs: string) => `Retry the undos of ${runs}`,
      waiveUndos: (runs: string) => `Waive the undos of ${runs}`,
      delete: (runs: string) => `Delete ${runs}`,
    },
    runs: (count: number) => counted(count, 'run'),
    orMore: ' or more',
    says: {
      retry:
        'Steps that are done are not repeated; the rest runs again. The code on the console’s host becomes the current version.',
      cancel:
        'Running steps are told to stop, and the code can clean up. Child runs that are awaited are cancelled too.',
      runNow:
        'The delay, or the pause before the next attempt, ends now. The limits of a queue still apply. A run that only sleeps stays as it is.',
      send: 'The message is stored until the run receives it. It cannot be taken back.',
      fork: 'A new run begins with the results of the earlier steps. This step and all later ones run again, with their effects. It takes the place of an original that has failed.',
      retryUndos: 'Only what is owed runs again, with the same keys and new attempts. The run keeps its outcome.',
      waiveUndos:
        'A waived undo never runs, and is no longer reported. Waive it only if you have undone the step yourself, or its effect may stay. This cannot be taken back.',
      delete:
        'A run is erased with its children, messages, events and log, and its key becomes free. Its forks stay, and so do runs that had its key before. This cannot be taken back.',
    },
    descendants: 'Include all descendants, also those that are not awaited',
    onlyDescendants: 'Cancel descendants',
    waive: 'Also delete runs that owe undos. Those undos never run, and the audit records the waiver.',
    childUndo:
      'A parent may already have undone its child’s work by hand. A retry would undo it twice, so waive the undo in that case.',
    force: {
      retry: 'Force the retry of runs whose cleanup may have undone earlier steps',
      fork: 'Force it, even if earlier steps may have been undone',
    },
    step: 'Name of the step',
    occurrence: 'Which of the steps with that name',
  },
  {
    one: {
      retry: 'Reintentar',
      runNow: 'Ejecutar ahora',
      cancel: 'Cancelar',
      send: 'Enviar un mensaje',
      fork: 'Repetir desde aquí',
      retryUndos: 'Compensar',
      waiveUndos: 'Descartar',
      delete: 'Eliminar',
    },
    many: {
      retry: (runs: string) => `Reintentar ${runs}`,
      runNow: (runs: string) => `Adelantar ${runs}`,
      cancel: (runs: string) => `Cancelar ${runs}`,
      send: (runs: string) => `Enviar un mensaje a ${runs}`,
      fork: (runs: string) => `Repetir ${runs}`,
      retryUndos: (runs: string) => `Compensar ${runs}`,
      waiveUndos: (runs: string) => `Descartar las compensaciones de ${runs}`,
      delete: (runs: string) => `Eliminar ${runs}`,
    },
    runs: (count: number) => counted(count, 'ejecución', 'ejecuciones'),
    orMore: ' o más',
    says: {
      retry:
        'Los pasos terminados no se repiten; el resto se ejecuta de nuevo. El código de la máquina de la consola pasa a ser la versión actual.',
      cancel:
        'Se pide a los pasos en curso que paren, y el código puede hacer limpieza. También se cancelan las ejecuciones hijas que se estén esperando.',
      runNow:
        'El retraso, o la pausa antes del siguiente intento, termina ahora. Los límites de la cola se mantienen. Una ejecución que solo duerme queda como está.',
      send: 'El mensaje se guarda hasta que la ejecución lo reciba. No se puede retirar.',
      fork: 'Una ejecución nueva empieza con los resultados de los pasos anteriores. Este paso y los siguientes se ejecutan de nuevo, con sus efectos. Si la original falló, la nueva la sustituye.',
      retryUndos:
        'Solo se ejecuta lo pendiente de compensar, con las mismas claves y nuevos intentos. La ejecución conserva su resultado.',
      waiveUndos:
        'Una compensación descartada nunca se ejecuta, y deja de notificarse. Descártela solo si ya deshizo el paso por su cuenta, o si su efecto puede quedar. No hay vuelta atrás.',
      delete:
        'Cada ejecución se borra con sus hijas, mensajes, eventos y registro, y su clave queda libre. Se conservan sus repeticiones y las ejecuciones que tuvieron antes su clave. No hay vuelta atrás.',
    },
    descendants: 'Incluir todas las descendientes, también las que no se esperan',
    onlyDescendants: 'Cancelar las descendientes',
    waive:
      'Eliminar también las que tienen compensaciones pendientes. Estas nunca se ejecutarán, y el descarte queda en la auditoría.',
    childUndo:
      'Puede que una ejecución ya haya deshecho por su cuenta el trabajo de su hija. Compensar lo desharía dos veces: en ese caso, descarte la compensación.',
    force: {
      retry: 'Forzar el reintento de las ejecuciones cuya limpieza pudo deshacer pasos anteriores',
      fork: 'Forzar, aunque se hayan podido deshacer pasos anteriores',
    },
    step: 'Nombre del paso',
    occurrence: 'Cuál de los pasos con ese nombre',
  },
)

export const retrySays = t.says.retry

export function actionTitle(action: Action, count: number | undefined): string {
  return count === undefined ? t.one[action] : t.many[action](t.runs(count))
}

export function ActionButton(props: {
  /** Its `name` and `occurrence` are suggestions for a fork of many runs. */
  readonly of: RunAction
  /** For a message: what the runs wait for. The form suggests the first. */
  readonly awaited?: readonly AwaitedMessage[]
  /** The number of selected runs. Unset on the button of a single run. */
  readonly count?: number
  /** More runs may match than were counted. */
  readonly isCut?: boolean
  /** False if none of the undos is that of a child. */
  readonly mayUndoChild?: boolean
  /** A fork has taken up the work of this one run. */
  readonly isTakenUp?: boolean
  /** Tells the button from others with the same text. */
  readonly subject?: string
  /** Says which runs are meant. */
  readonly children?: ComponentChildren
  run(action: RunAction): Promise<string | void>
}): JSX.Element {
  const { count, subject, awaited = [] } = props
  const { action, descendants = false } = props.of
  const ofOne = descendants ? t.onlyDescendants : t.one[action]
  const text = count === undefined ? ofOne : t.many[action](t.runs(count) + (props.isCut === true ? t.orMore : ''))
  // The dialog keeps the fields and the `run` callback of the render that opened it, so both use the same draft.
  const draft = { ...props.of, ...(action === 'send' && { name: awaited[0]?.name }) }
  const says = (
    <>
      {props.children}
      <p>{t.says[action]}</p>
      {action === 'send' && <MessageFields draft={draft} awaited={awaited} />}
      {action === 'fork' && count !== undefined && <StepFields draft={draft} />}
      {(action === 'fork' || (action === 'retry' && count !== undefined)) && (
        <Checkbox draft={draft} name="force" label={t.force[action]} />
      )}
      {props.isTakenUp === true && <OnceMore draft={draft} />}
      {action === 'cancel' && !descendants && <Checkbox draft={draft} name="descendants" label={t.descendants} />}
      {action === 'delete' && <Checkbox draft={draft} name="waiveUndos" label={t.waive} />}
      {action === 'retryUndos' && props.mayUndoChild !== false && <p class="notice warning">{t.childUndo}</p>}
    </>
  )
  return (
    <ChangeButton
      title={subject === undefined ? text : `${text}: ${subject}`}
      says={says}
      isDangerous={action === 'cancel' || action === 'waiveUndos' || action === 'delete'}
      run={() => props.run(draft)}
    >
      {text}
    </ChangeButton>
  )
}

function Checkbox({
  draft,
  name,
  label,
}: {
  readonly draft: { force?: boolean | undefined; descendants?: boolean | undefined; waiveUndos?: boolean | undefined }
  readonly name: 'force' | 'descendants' | 'waiveUndos'
  readonly label: string
}): JSX.Element {
  // A dialog that was closed with the box ticked may be opened again with the same draft.
  useLayoutEffect(() => {
    draft[name] = false
  }, [draft, name])
  return (
    <p>
      <label>
        <input type="checkbox" onChange={({ currentTarget }) => (draft[name] = currentTarget.checked)} /> {label}
      </label>
    </p>
  )
}

function StepFields({
  draft,
}: {
  readonly draft: { -readonly [Name in keyof RunAction]: RunAction[Name] }
}): JSX.Element {
  return (
    <div class="work-fields">
      <label>
        {t.step}
        <input
          defaultValue={draft.name ?? ''}
          spellcheck={false}
          onInput={({ currentTarget }) => (draft.name = currentTarget.value)}
        />
      </label>
      <label>
        {t.occurrence}
        <input
          type="number"
          min={1}
          defaultValue={String(draft.occurrence ?? 1)}
          onInput={({ currentTarget }) => (draft.occurrence = Number(currentTarget.value || 1))}
        />
      </label>
    </div>
  )
}
