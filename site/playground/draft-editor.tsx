/** The editor of a draft, with the ways back to the original and to earlier versions. */
import type { JSX } from 'preact'
import { useLayoutEffect, useReducer, useRef, useState } from 'preact/hooks'
import { counted, time, words } from '../../src/console/page/page-language.ts'
import { Draft } from './draft.ts'
import { type Editor, openEditor } from './editor.ts'
import { tabMemory } from './tab-memory.ts'
import { Tool } from './tool.tsx'

const t = words(
  {
    kept: 'Your work is kept in this browser.',
    notKept: 'This browser cannot keep your work: its storage is blocked or full. Download it before you leave.',
    bringBack: 'Bring my work back',
    versions: 'Earlier versions',
    none: 'No earlier version',
    lines: (count: number) => counted(count, 'line'),
  },
  {
    kept: 'Tu trabajo se guarda en este navegador.',
    notKept:
      'Este navegador no puede guardar tu trabajo: su almacenamiento está bloqueado o lleno. Descárgalo antes de salir.',
    bringBack: 'Recuperar mi trabajo',
    versions: 'Versiones anteriores',
    none: 'Sin versiones anteriores',
    lines: (count: number) => counted(count, 'línea'),
  },
)

/** Opens a draft in this browser, and draws the component again at each change. The key must stay the same. */
export function useDraft(page: Window, key: string, original: string): Draft {
  const [draft] = useState(
    () => new Draft(key, original, { storage: () => localStorage, tab: tabMemory(page, 'unsaved') }),
  )
  const [, redraw] = useReducer<number, void>((count) => count + 1, 0)
  useLayoutEffect(() => {
    draft.onChange = redraw
    const closing = new AbortController()
    addEventListener('storage', () => draft.read(), { signal: closing.signal })
    // A tab that was frozen has missed the events of the storage.
    for (const event of ['pageshow', 'focus']) addEventListener(event, () => draft.sync(), { signal: closing.signal })
    return () => closing.abort()
  }, [])
  return draft
}

export function DraftEditor(props: {
  readonly draft: Draft
  /** Someone else's text, which is shown instead of the draft until the student changes it. */
  readonly foreign?: string | undefined
  readonly texts: { readonly label: string; readonly keys: string; readonly restore: string }
  readonly isPlain?: boolean
  readonly onRun: () => void
  /** The student has changed the text, in any way. */
  readonly onEdit?: () => void
  readonly onRestore?: () => void
}): JSX.Element {
  const { draft, foreign, texts, isPlain = false } = props
  const latest = useRef(props)
  latest.current = props
  const parent = useRef<HTMLDivElement>(null)
  const editor = useRef<Editor>(undefined)
  const [chosenMs, setChosenMs] = useState<number>()
  const shown = foreign ?? draft.text
  const replace = (text: string): void => {
    draft.replace(text)
    setChosenMs(undefined)
    latest.current.onEdit?.()
  }

  useLayoutEffect(() => {
    if (parent.current === null) return
    const onChange = (text: string): void => (latest.current.foreign === undefined ? draft.write(text) : replace(text))
    const onRun = (): void => latest.current.onRun()
    editor.current ??= openEditor(parent.current, { text: shown, label: texts.label, isPlain, onRun, onChange })
    if (editor.current.text !== shown) editor.current.text = shown
  }, [shown])
  useLayoutEffect(() => () => editor.current?.close(), [])

  const isHidingWork = shown !== draft.text && draft.text !== draft.original
  const versions = [...(isHidingWork ? [{ atMs: Date.now(), text: draft.text }] : []), ...draft.versions]
  const chosen = versions.find(({ atMs }) => atMs === chosenMs) ?? versions[0]
  const restore = (): void => {
    replace(draft.original)
    props.onRestore?.()
  }
  return (
    <>
      <div class="tools">
        <Tool isOn={shown !== draft.original || props.onRestore !== undefined} onClick={restore}>
          {texts.restore}
        </Tool>
        <Tool isOnce isOn={chosen !== undefined} onClick={() => chosen && replace(chosen.text)}>
          {t.bringBack}
        </Tool>
        <select
          class="versions"
          aria-label={t.versions}
          disabled={chosen === undefined}
          value={chosen?.atMs ?? ''}
          onChange={({ currentTarget }) => setChosenMs(Number(currentTarget.value))}
        >
          {chosen === undefined && <option value="">{t.none}</option>}
          {versions.map(({ atMs, text }) => (
            <option key={atMs} value={atMs}>
              {time(atMs)}, {t.lines(text.trimEnd().split('\n').length)}
            </option>
          ))}
        </select>
      </div>
      <p class={draft.isKept ? 'quiet' : 'notice warning'} role="status">
        {draft.isKept ? `${t.kept} ${texts.keys}` : t.notKept}
      </p>
      <div ref={parent} class="editor" />
    </>
  )
}
