/** The editor, which is loaded only when a student opens it. */
import { defaultKeymap, history, historyKeymap } from '@codemirror/commands'
import { typescriptLanguage } from '@codemirror/lang-javascript'
import { bracketMatching, indentOnInput, StreamLanguage, syntaxHighlighting } from '@codemirror/language'
import { EditorView, highlightSpecialChars, keymap, lineNumbers } from '@codemirror/view'
import { classHighlighter } from '@lezer/highlight'

export interface Editor {
  /** The student can undo an assignment, which is not reported as a change. */
  text: string
  close(): void
}

export interface EditorOptions {
  readonly text: string
  readonly label: string
  /** For answers and schedules, in which `#` starts a comment. Otherwise the text is TypeScript. */
  readonly isPlain: boolean
  readonly onRun: () => void
  readonly onChange: (text: string) => void
}

const plainLanguage = StreamLanguage.define({
  token(stream) {
    if (stream.match(/^#.*/)) return 'comment'
    stream.match(/^\S*\s*/)
    return null
  },
})

export function openEditor(parent: Element, { text, label, isPlain, onRun, onChange }: EditorOptions): Editor {
  const view = new EditorView({
    parent,
    doc: text,
    extensions: [
      lineNumbers(),
      highlightSpecialChars(),
      history(),
      indentOnInput(),
      bracketMatching(),
      isPlain ? plainLanguage : typescriptLanguage,
      syntaxHighlighting(classHighlighter),
      keymap.of([
        ...['Ctrl-Enter', 'Mod-Enter'].map((key) => ({ key, run: () => (onRun(), true) })),
        ...defaultKeymap,
        ...historyKeymap,
      ]),
      EditorView.lineWrapping,
      EditorView.contentAttributes.of({ 'aria-label': label, ...(!isPlain && { lang: 'en' }), tabindex: '0' }),
      EditorView.updateListener.of(({ docChanged, state, transactions }) => {
        if (docChanged && !transactions.some((each) => each.isUserEvent('replace'))) onChange(state.doc.toString())
      }),
    ],
  })
  return {
    get text() {
      return view.state.doc.toString()
    },
    set text(insert) {
      view.dispatch({ changes: { from: 0, to: view.state.doc.length, insert }, userEvent: 'replace' })
    },
    close: () => view.destroy(),
  }
}
