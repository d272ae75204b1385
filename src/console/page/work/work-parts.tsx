/** What the tabs of the view Work share: filters, paged lists, the card of what is selected, and pausing. */
import type { ComponentChildren, JSX } from 'preact'
import { useLayoutEffect, useRef } from 'preact/hooks'
import type { Page } from '../../work/list-bounds.ts'
import type { Outcome, Reason } from '../../work/many-changes.ts'
import { addressOf, adjust, go, type Parameters, parameter } from '../page-address.ts'
import { type Answer, ask, useSteady } from '../api.ts'
import { ChangeButton } from '../change-button.tsx'
import { counted, number, words } from '../page-language.ts'
import { Answered, type Column, Empty, Link, MemberLink, Problem, Table, Text } from '../page-elements.tsx'
import { PageButtons, RowRange } from '../paging.tsx'

export type Kind = 'runs' | 'queues' | 'schedules' | 'objects' | 'locks' | 'topics'

const t = words(
  {
    path: 'Path',
    pathBegins: 'Path begins with',
    cut: 'There are too many to read them all, so some are missing here. Search for a whole path to open any of them.',
    noMatch: 'Nothing matches the filter.',
    clear: 'Clear the filter',
    close: 'Close',
    page: 'Go to page',
    unnamed: 'The console’s directory has nothing to show here under this path:',
    pause: 'Pause',
    resume: 'Resume',
    pauseAll: 'Pause all',
    resumeAll: 'Resume all',
    queue: {
      count: (count: number) => counted(count, 'queue'),
      pause: 'No more jobs are started. Running jobs continue, and new ones can be added.',
      resume: 'Jobs are started again.',
    },
    schedule: {
      count: (count: number) => counted(count, 'schedule'),
      pause: 'No runs are started until you resume. Runs that have started continue.',
      resume: 'The next instant gets a run; those that passed during the pause get none.',
    },
    unchanged: 'Nothing was changed.',
    continues: 'The change continues, also if you close this page.',
    outcome: { changed: 'Changed', unchanged: 'left as they were', leftOut: 'left out', failed: 'failed' },
    reasons: {
      cancelled: 'The run was cancelled, or its parent or child was',
      forked: 'The run was already started again, or its parent or child was',
      retried: 'The run was retried meanwhile',
      ended: 'The run has already ended',
      removed: 'The run no longer exists',
      malformed: 'The run has dropped this value, and goes on waiting',
      'under-way': 'The run is already under way',
      'no-worker': 'No live member can take the run: start one that has its code, or finish the upgrade',
      'cleaned-up': 'The run’s cleanup may have undone earlier steps: if it has not, force the retry',
      'child-cleaned-up': 'A child run has cleaned up: retry that first, or force the retry',
      'ends-again': 'The run failed or stopped again: fix its code, or start it again from an earlier step',
      'token-ended':
        'The token that the run waits for takes no answer: start the run again from the step that creates it',
      'not-delayed': 'The run is not waiting for a delay or for its next attempt',
      superseded: 'A later run of its debounce or throttle key has newer arguments',
      'not-pinned': 'The run is done, or has no pin',
      'nothing-owed': 'The run owes no such undo',
      'cannot-undo': 'The undo cannot be run: undo the step yourself, and waive it',
      'not-named': 'A skipped step, or the undo of a child, runs only from its own row on the page of the run',
      'late-handler': 'A failure handler could overwrite the success of its run',
      'not-ended': 'The run or one of its children has not ended: cancel that first',
      'owes-undos': 'The run or one of its children owes undos: settle them, or waive them with the deletion',
      unreadable: 'The run or one of its children cannot be read',
      changed: 'The run kept changing: try again',
    },
  },
  {
    path: 'Ruta',
    pathBegins: 'La ruta empieza por',
    cut: 'Hay demasiados elementos para leerlos todos, así que faltan algunos. Busque una ruta completa para abrir cualquiera.',
    noMatch: 'Nada coincide con el filtro.',
    clear: 'Quitar el filtro',
    close: 'Cerrar',
    page: 'Ir a la página',
    unnamed: 'El directorio de la consola no tiene nada que mostrar aquí con esta ruta:',
    pause: 'Pausar',
    resume: 'Reanudar',
    pauseAll: 'Pausar todas',
    resumeAll: 'Reanudar todas',
    queue: {
      count: (count: number) => counted(count, 'cola'),
      pause: 'No se inician más tareas. Las que están en curso continúan, y se pueden añadir otras.',
      resume: 'Vuelven a iniciarse tareas.',
    },
    schedule: {
      count: (count: number) => counted(count, 'programación', 'programaciones'),
      pause: 'No se inicia ninguna ejecución hasta que usted reanude. Las ya iniciadas continúan.',
      resume: 'El próximo instante tendrá su ejecución; los que pasaron durante la pausa, no.',
    },
    unchanged: 'No se ha cambiado nada.',
    continues: 'El cambio continúa, aunque cierre esta página.',
    outcome: { changed: 'Modificadas', unchanged: 'sin cambios', leftOut: 'omitidas', failed: 'con error' },
    reasons: {
      cancelled: 'Se canceló la ejecución, la que la inició o una hija',
      forked: 'Ya se repitió la ejecución, la que la inició o una hija',
      retried: 'La ejecución se reintentó mientras tanto',
      ended: 'La ejecución ya ha terminado',
      removed: 'La ejecución ya no existe',
      malformed: 'La ejecución ha descartado este valor, y sigue esperando',
      'under-way': 'La ejecución ya está en marcha',
      'no-worker':
        'Ningún miembro activo puede tomar la ejecución: inicie uno que tenga su código, o termine la actualización',
      'cleaned-up': 'La limpieza de la ejecución pudo deshacer pasos anteriores: si no fue así, fuerce el reintento',
      'child-cleaned-up': 'Una ejecución hija hizo limpieza: reinténtela primero, o fuerce el reintento',
      'ends-again': 'La ejecución volvió a fallar o a detenerse: corrija su código, o repítala desde un paso anterior',
      'token-ended': 'El token que espera la ejecución ya no admite respuesta: repítala desde el paso que lo crea',
      'not-delayed': 'La ejecución no espera un retraso ni su siguiente intento',
      superseded: 'Una ejecución posterior con su clave de debounce o throttle tiene argumentos más recientes',
      'not-pinned': 'La ejecución ha terminado, o no está fijada',
      'nothing-owed': 'La ejecución no tiene pendiente esa compensación',
      'cannot-undo': 'La compensación no se puede ejecutar: deshaga el paso por su cuenta y descártela',
      'not-named':
        'Un paso omitido, o la compensación de una hija, solo se ejecuta desde su fila en la página de la ejecución',
      'late-handler': 'Un manejador de fallas podría sobrescribir el éxito de su ejecución',
      'not-ended': 'La ejecución o una hija no ha terminado: cancélela primero',
      'owes-undos': 'La ejecución o una hija tiene compensaciones pendientes: resuélvalas, o descártelas al eliminar',
      unreadable: 'La ejecución o una hija no se puede leer',
      changed: 'La ejecución no dejaba de cambiar: inténtelo de nuevo',
    },
  },
)

const noFilter = {
  state: '',
  prefix: '',
  function: '',
  tag: '',
  error: '',
  pattern: '',
  queue: '',
  text: '',
  release: '',
  awaits: '',
  owing: '',
  since: '',
  until: '',
  page: '',
}
/** The parameters that say what is shown of one run. */
const wholeRun = { steps: '', step: '', stepName: '', failedSteps: '', output: '' }

/** The address of a tab without filters. */
export function tabAt(kind: Kind, others: Parameters = {}): Parameters {
  return { ...noFilter, ...wholeRun, kind, ...others }
}

/** The address that opens a run above the list, and keeps the list's filters. */
export function runAt(key: string): Parameters {
  return { ...wholeRun, kind: 'runs', id: key }
}

export function pageNumber(name = 'page'): number | undefined {
  const value = Number(parameter(name))
  return Number.isSafeInteger(value) && value > 0 ? value : undefined
}

/** The input of a list of things that have paths. */
export function listInput(): { prefix: string | undefined; member: string | undefined; page: number | undefined } {
  return { prefix: parameter('prefix'), member: parameter('member'), page: pageNumber() }
}

export function pathColumn(kind: Kind): Column<{ readonly path: string }> {
  return { title: t.path, cell: ({ path }) => <Link to={{ kind, id: path }}>{path}</Link> }
}

export function countColumn<Name extends string>(name: Name, title: string): Column<Readonly<Record<Name, number>>> {
  return { title, isNumber: true, cell: (row) => number(row[name]) }
}

export function memberOr(name: string | undefined, otherwise = '–'): JSX.Element {
  return name === undefined ? <span class="quiet">{otherwise}</span> : <MemberLink name={name} />
}

export function atLeast(count: number, isCut: boolean): string {
  return number(count) + (isCut ? '+' : '')
}

export function reasonText(reason: Reason): string {
  return t.reasons[reason]
}

export function unchangedText(reason: Reason): string {
  return `${t.unchanged} ${t.reasons[reason]}.`
}

export function outcomeText({ firstError = '', continues, reasons = {}, ...counts }: Outcome): string {
  if (continues === true) return t.continues
  const totals = (['changed', 'unchanged', 'leftOut', 'failed'] as const)
    .filter((name) => name === 'changed' || (counts[name] ?? 0) > 0)
    .map((name) => `${t.outcome[name]}: ${number(counts[name] ?? 0)}`)
  const explanations = Object.entries(reasons).map(
    ([reason, count]) => `${reasonText(reason as Reason)} (${number(count)})`,
  )
  return [totals.join('; '), ...explanations, firstError].join('. ')
}

export function Filter(props: { readonly kind: Kind; readonly name?: string; readonly title?: string }): JSX.Element {
  const { kind, name = 'prefix', title = t.pathBegins } = props
  return (
    <label>
      {title}
      <input
        type="search"
        spellcheck={false}
        value={parameter(name) ?? ''}
        onInput={({ currentTarget }) => adjust({ kind, [name]: currentTarget.value, page: '' })}
      />
    </label>
  )
}

interface ListProps<Row> {
  readonly label: string
  readonly columns: readonly Column<NoInfer<Row>>[]
  /** The text and the example for an empty list without a filter. */
  readonly empty: readonly [text: string, command: string]
  readonly isByMember?: boolean
  readonly cutText?: string
}

/** The list of a tab. */
export function List<Row>(
  props: ListProps<Row> & { readonly page: Page<Row>; keyOf(row: Row): string; idOf(row: Row): string },
): JSX.Element {
  const { label, columns, page, empty, isByMember = true, cutText = t.cut } = props
  useKeptFocus()
  const isFiltered = [...Object.keys(noFilter), ...(isByMember ? ['member'] : [])].some(parameter)
  return (
    <>
      {page.total > 0 ? (
        <Table
          label={label}
          columns={columns}
          rows={page.rows}
          keyOf={(row) => props.keyOf(row)}
          isSelected={(row) => props.idOf(row) === parameter('id')}
        />
      ) : isFiltered ? (
        <Empty>
          {t.noMatch} <Link to={{ ...noFilter, member: '' }}>{t.clear}</Link>
        </Empty>
      ) : (
        <Empty command={empty[1]}>{empty[0]}</Empty>
      )}
      <Pager label={label} page={page} name="page" />
      {page.isCut && <p class="notice">{cutText}</p>}
    </>
  )
}

/** The filter and the list of a tab whose rows have paths. */
export function ResourceList<Row extends { readonly id: string; readonly path: string }>(
  props: ListProps<Row> & {
    readonly kind: Kind
    readonly answer: Answer<Page<Row>>
    readonly children?: ComponentChildren
  },
): JSX.Element {
  return (
    <div>
      <div class="tools">
        <Filter kind={props.kind} />
        {props.children}
      </div>
      <Answered answer={useSteady(props.answer)}>
        {(page) => <List {...props} page={page} keyOf={({ id }) => id} idOf={({ path }) => path} />}
      </Answered>
    </div>
  )
}

export function Pager(props: {
  readonly label: string
  readonly page: Page<unknown>
  /** The parameter of the address. */
  readonly name: string
}): JSX.Element | undefined {
  const { number: current, pages, start, rows, total, isCut } = props.page
  if (pages <= 1) return undefined
  const pageAt = (to: number): Parameters | undefined => (to < 1 || to > pages ? undefined : { [props.name]: to })
  return (
    <nav class="tools" aria-label={props.label}>
      <PageButtons back={pageAt(current - 1)} forward={pageAt(current + 1)} />
      {pages > 2 && (
        <label>
          {t.page}
          <input
            class="work-page"
            type="number"
            min={1}
            max={pages}
            placeholder={`${number(current)} / ${number(pages)}`}
            onChange={({ currentTarget }) => {
              go({ [props.name]: currentTarget.value })
              currentTarget.value = ''
            }}
          />
        </label>
      )}
      <RowRange start={start} count={rows.length} total={atLeast(total, isCut)} />
    </nav>
  )
}

/** The card of what is selected. An id that means nothing in this tab shows nothing, unless it is a path or `absent` is given. */
export function Details<Result>(props: {
  readonly id: string | undefined
  readonly answer: Answer<Result | null>
  /** Says that the id names nothing, where it need not be a path. */
  readonly absent?: ComponentChildren
  children(result: Result): ComponentChildren
}): JSX.Element | undefined {
  const { id, absent } = props
  const { result, failure } = useSteady(props.answer, id)
  const heading = useRef<HTMLHeadingElement>(null)
  const isShown = result !== undefined && result !== null
  // Move the focus to the card, since the link that opened it may be far down the list.
  useLayoutEffect(() => {
    if (isShown && document.activeElement?.matches('main input') !== true) heading.current?.focus()
  }, [id, isShown])
  if (id === undefined) return undefined
  if (result === null && absent !== undefined) return <>{absent}</>
  if (result === null && id.startsWith('/'))
    return (
      <p class="quiet">
        {t.unnamed} <Text>{id}</Text>
      </p>
    )
  if (!isShown) return failure && <Problem failure={failure} />
  return (
    <section class="card work-details" aria-labelledby="work-selected">
      <div class="work-title">
        <h2 id="work-selected" ref={heading} tabIndex={-1}>
          <Text>{id}</Text>
        </h2>
        <a href={addressOf({ id: '', ...wholeRun })} onClick={focusSelectedRow}>
          {t.close}
        </a>
      </div>
      {failure !== undefined && <Problem failure={failure} />}
      {props.children(result)}
    </section>
  )
}

function focusSelectedRow(): void {
  document.querySelector<HTMLElement>('.work tr[aria-current] a')?.focus()
}

export function PauseButton(props: {
  readonly kind: 'queue' | 'schedule'
  readonly of: { readonly id: string; readonly path: string; readonly isPaused: boolean }
}): JSX.Element {
  const { kind, of } = props
  const action = of.isPaused ? 'resume' : 'pause'
  const run = async (): Promise<void> => {
    await ask('workPause', { kind, id: of.id, path: of.path, isPaused: !of.isPaused })
  }
  return (
    <ChangeButton title={`${t[action]} ${of.path}`} says={t[kind][action]} run={run}>
      {t[action]}
    </ChangeButton>
  )
}

/** Pauses or resumes all queues or schedules that match the filter, on all pages. */
export function PauseAll(props: {
  readonly kind: 'queue' | 'schedule'
  readonly count: number | undefined
}): JSX.Element {
  const { kind, count = 0 } = props
  const { prefix, member } = listInput()
  const button = (action: 'pause' | 'resume'): JSX.Element => (
    <ChangeButton
      title={`${t[`${action}All`]}: ${t[kind].count(count)}`}
      says={t[kind][action]}
      run={async () =>
        outcomeText(await ask('workPauseAll', { kind, prefix, member, count, isPaused: action === 'pause' }))
      }
    >
      {t[`${action}All`]}
    </ChangeButton>
  )
  return <>{count > 1 && [button('pause'), button('resume')]}</>
}

/** A browser takes the focus from a row that moves to another position. */
function useKeptFocus(): void {
  const focused = document.activeElement
  useLayoutEffect(() => {
    if (focused instanceof HTMLElement && focused.isConnected && document.activeElement === document.body)
      focused.focus({ preventScroll: true })
  })
}
