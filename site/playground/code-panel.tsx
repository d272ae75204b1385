/** The playground's editor with its buttons. It is loaded only when a student opens it. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { Button } from '../../src/console/page/page-elements.tsx'
import { codeLengthMax, page } from './address.ts'
import { download } from './download.ts'
import { DraftEditor, useDraft } from './draft-editor.tsx'
import { t } from './words.ts'

export interface CodePanelProps {
  readonly algorithm: string
  /** The algorithm's file. */
  readonly original: string
  /** The code of someone else's link. It replaces the student's draft only when they edit or run it. */
  readonly foreign: string | undefined
  /** Gets undefined for the original. */
  readonly onRun: (code: string | undefined) => void
}

export function CodePanel({ algorithm, original, onRun, ...props }: CodePanelProps): JSX.Element {
  const draft = useDraft(page, `cardumen:algorithm:${algorithm}`, original)
  const [foreign, setForeign] = useState(props.foreign)
  const [isTooLong, setTooLong] = useState(false)
  const run = (): void => {
    if (foreign !== undefined) draft.replace(foreign)
    setForeign(undefined)
    setTooLong(draft.text.length > codeLengthMax)
    if (draft.text.length <= codeLengthMax) onRun(draft.text)
  }
  return (
    <>
      <DraftEditor
        {...{ draft, foreign }}
        texts={{ label: t.code, keys: t.keys, restore: t.restore }}
        onRun={run}
        onEdit={() => setForeign(undefined)}
        onRestore={() => onRun(undefined)}
      />
      <div class="tools">
        <button type="button" class="main" onClick={run}>
          {t.run}
        </button>
        <Button onClick={() => download(`${algorithm}.ts`, foreign ?? draft.text)}>{t.download}</Button>
      </div>
      {isTooLong && (
        <p class="notice bad" role="alert">
          {t.tooLong(codeLengthMax)}
        </p>
      )}
    </>
  )
}
