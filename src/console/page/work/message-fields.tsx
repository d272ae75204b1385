/** The form for a message to runs. It shows what they await, since an operator does not have their code at hand. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { AwaitedMessage } from '../../../work/run-types.ts'
import { Text } from '../page-elements.tsx'
import { words } from '../page-language.ts'
import { runWords } from './run-words.tsx'

const t = words(
  {
    name: 'Name of the message',
    value: 'Value, as JSON',
    awaited: 'Awaited now',
    nothing: 'No message is awaited now.',
    notAwaited: 'This name is not awaited now. The message will stay unread until the run asks for it.',
    dropped: 'A run drops a value that does not match its schema, and goes on waiting.',
  },
  {
    name: 'Nombre del mensaje',
    value: 'Valor, en JSON',
    awaited: 'Se espera ahora',
    nothing: 'Ahora no se espera ningún mensaje.',
    notAwaited: 'Ahora no se espera este nombre. El mensaje quedará sin leer hasta que la ejecución lo pida.',
    dropped: 'Una ejecución descarta el valor que no cumple su esquema, y sigue esperando.',
  },
)

export function MessageFields(props: {
  readonly draft: { name?: string | undefined; json?: string | undefined }
  readonly awaited: readonly AwaitedMessage[]
}): JSX.Element {
  const { draft, awaited } = props
  const [name, setName] = useState(draft.name ?? '')
  const isAwaited = awaited.some((each) => each.name === name || each.name === name.trim())
  return (
    <div class="work-fields">
      <p>{awaited.length === 0 ? t.nothing : `${t.awaited}:`}</p>
      {awaited.length > 0 && (
        <ul aria-label={t.awaited}>
          {awaited.map((each) => (
            <li>
              <Text>{runWords.awaited[each.isCallback ? 'callback' : 'message'](each.name)}</Text>
              {each.type !== undefined && [
                ': ',
                <code>
                  <Text>{each.type}</Text>
                </code>,
              ]}
            </li>
          ))}
        </ul>
      )}
      <label>
        {t.name}
        <input
          value={name}
          spellcheck={false}
          onInput={({ currentTarget }) => {
            draft.name = currentTarget.value
            setName(currentTarget.value)
          }}
        />
      </label>
      <div aria-live="polite">
        {awaited.length > 0 && name.trim() !== '' && !isAwaited && <p class="notice warning">{t.notAwaited}</p>}
      </div>
      <label>
        {t.value}
        <textarea
          rows={4}
          defaultValue={draft.json ?? ''}
          spellcheck={false}
          onInput={({ currentTarget }) => (draft.json = currentTarget.value)}
        />
      </label>
      <p class="quiet">{t.dropped}</p>
    </div>
  )
}
