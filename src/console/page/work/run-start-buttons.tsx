/** The buttons that start a new run, and an earlier one again with edited arguments. */
import type { JSX } from 'preact'
import { useId, useState } from 'preact/hooks'
import { go } from '../page-address.ts'
import { ask, type ResultOf, useQuery } from '../api.ts'
import { ChangeButton } from '../change-button.tsx'
import { terms, words } from '../page-language.ts'
import { Answered } from '../page-elements.tsx'
import { type Exclusion, OnceMore } from './left-out.tsx'
import { runAt, unchangedText } from './work-parts.tsx'

/** What the user has typed. A dialog keeps the draft of the render that opened it. */
type Draft = Partial<Record<'work' | 'functionName' | 'key' | 'queue' | 'json' | 'carried', string>>

/** What the page knows of the run that is started again. */
interface Original {
  readonly of: string
  readonly isOpen: boolean
  readonly wasFailed: boolean
  readonly isTakenUp: boolean
}

type RerunDraft = Draft & { include?: readonly Exclusion[] | undefined }

const t = words(
  {
    start: 'Start a run',
    startSays: 'A worker executes it, with the defaults of its work.',
    again: 'Edit and start again',
    againSays:
      'A new run begins with the same queue and settings. Every step runs again, with its effects. It takes the place of an original that has failed.',
    kept: 'What you leave unchanged keeps its stored value, also if it is hidden.',
    isOpen: 'The original has not ended. Cancel it if only one of the two should do the work.',
    work: 'Work or module',
    args: 'Arguments, as a JSON list',
    key: 'Key of the new run (optional)',
    queue: 'Queue (optional)',
    carried: 'Value for the middleware, as JSON (optional)',
    started: 'Started:',
    exists: 'Nothing was started, since this run exists already:',
  },
  {
    start: 'Iniciar una ejecución',
    startSays: 'La ejecuta un trabajador, con los valores predeterminados de su trabajo.',
    again: 'Editar y repetir',
    againSays:
      'Empieza una ejecución nueva con la misma cola y los mismos ajustes. Todos los pasos se ejecutan de nuevo, con sus efectos. Si la original falló, la nueva la sustituye.',
    kept: 'Lo que no cambie conserva su valor guardado, aunque esté oculto.',
    isOpen: 'La original no ha terminado. Cancélela si solo una de las dos debe hacer el trabajo.',
    work: 'Trabajo o módulo',
    args: 'Argumentos, como lista JSON',
    key: 'Clave de la nueva ejecución (opcional)',
    queue: 'Cola (opcional)',
    carried: 'Valor para el middleware, en JSON (opcional)',
    started: 'Iniciada:',
    exists: 'No se inició nada, porque esta ejecución ya existe:',
  },
)

/** @param functionNames - the suggestions for a module, whose functions are not declared. */
export function StartButton({ functionNames }: { readonly functionNames: readonly string[] }): JSX.Element {
  const draft: Draft = {}
  const run = async (): Promise<string> => {
    const { work = '', functionName = '', key, queue, json, carried } = draft
    return open(
      await ask('workStart', { work, functionName, key: key || undefined, queue: queue || undefined, json, carried }),
    )
  }
  return (
    <ChangeButton title={t.start} says={<StartFields draft={draft} functionNames={functionNames} />} run={run}>
      {t.start}
    </ChangeButton>
  )
}

export function RerunButton(props: Original): JSX.Element {
  const draft: RerunDraft = {}
  const run = async (): Promise<string> => {
    const { key: newKey, json, include } = draft
    const answer = await ask('workRerun', {
      key: props.of,
      newKey: newKey || undefined,
      json,
      include,
      wasFailed: props.wasFailed,
    })
    return 'reason' in answer ? unchangedText(answer.reason) : open(answer)
  }
  return (
    <ChangeButton title={`${t.again}: ${props.of}`} says={<RerunFields {...props} draft={draft} />} run={run}>
      {t.again}
    </ChangeButton>
  )
}

function open({ key, isNew }: ResultOf<'workStart'>): string {
  go(runAt(key))
  return `${isNew ? t.started : t.exists} ${key}`
}

function StartFields(props: { readonly draft: Draft; readonly functionNames: readonly string[] }): JSX.Element {
  const { draft } = props
  const { result: works = [] } = useQuery('workStartable', {}, Infinity)
  const [work, setWork] = useState(draft.work ?? '')
  const isKnown = works.includes(work)
  const { result: declared = [] } = useQuery('workFunctions', isKnown ? { work } : undefined, Infinity)
  return (
    <div class="work-fields">
      <p>{t.startSays}</p>
      <Field draft={draft} name="work" title={t.work} choices={works} onInput={setWork} />
      <Field
        draft={draft}
        name="functionName"
        title={terms.function}
        choices={isKnown && declared.length > 0 ? declared : props.functionNames}
      />
      <ArgumentsField draft={draft} text="[]" rows={4} />
      <Field draft={draft} name="key" title={t.key} />
      <Field draft={draft} name="queue" title={t.queue} />
      <Field draft={draft} name="carried" title={t.carried} />
    </div>
  )
}

function RerunFields(props: Original & { readonly draft: RerunDraft }): JSX.Element {
  const { draft } = props
  return (
    <div class="work-fields">
      <p>{t.againSays}</p>
      {props.isOpen && <p class="notice warning">{t.isOpen}</p>}
      {props.isTakenUp && <OnceMore draft={draft} />}
      <Answered answer={useQuery('workArguments', { key: props.of }, Infinity)}>
        {(text) => <ArgumentsField draft={draft} text={text} rows={10} />}
      </Answered>
      <p class="quiet">{t.kept}</p>
      <Field draft={draft} name="key" title={t.key} />
    </div>
  )
}

function ArgumentsField(props: { readonly draft: Draft; readonly text: string; readonly rows: number }): JSX.Element {
  const { draft } = props
  return (
    <label>
      {t.args}
      <textarea
        rows={props.rows}
        defaultValue={draft.json ?? props.text}
        spellcheck={false}
        onInput={({ currentTarget }) => (draft.json = currentTarget.value)}
      />
    </label>
  )
}

function Field(props: {
  readonly draft: Draft
  readonly name: keyof Draft
  readonly title: string
  readonly choices?: readonly string[]
  readonly onInput?: (text: string) => void
}): JSX.Element {
  const { draft, name, choices } = props
  const id = useId()
  return (
    <label>
      {props.title}
      <input
        list={id}
        defaultValue={draft[name] ?? ''}
        spellcheck={false}
        onInput={({ currentTarget }) => {
          const text = currentTarget.value.trim()
          draft[name] = text
          props.onInput?.(text)
        }}
      />
      <datalist id={id}>
        {[...new Set(choices)].map((choice) => (
          <option key={choice} value={choice} />
        ))}
      </datalist>
    </label>
  )
}
