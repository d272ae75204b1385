/** The elements that all views are made of. None of them talks to the server. */
import type { ComponentChildren, InputHTMLAttributes, JSX } from 'preact'
import { useState } from 'preact/hooks'
import { visibleLines } from '../../base/safe-text.ts'
import type { Failure } from '../../http/http-failure.ts'
import type { ShownFailure } from './api.ts'
import { addressOf, type Parameters, parameter } from './page-address.ts'
import { words } from './page-language.ts'
import { inLanguage } from './server-texts.ts'
import './parts.css'

export interface Column<Row> {
  readonly title: string
  readonly isNumber?: boolean
  /** A string is shown as `Text`. */
  cell(row: Row): ComponentChildren
}

export type Tone = 'good' | 'busy' | 'warning' | 'bad' | 'quiet'

const t = words(
  {
    loading: 'Loading…',
    copy: 'Copy',
    copied: 'Copied',
    executed: { no: 'no', yes: 'yes', unknown: 'unknown' },
    ran: 'executed',
  },
  {
    loading: 'Cargando…',
    copy: 'Copiar',
    copied: 'Copiado',
    executed: { no: 'no', yes: 'sí', unknown: 'no se sabe' },
    ran: 'ejecutada',
  },
)

const phoneColumnsMax = 3

/** A state is never told by colour alone. */
const signs: Readonly<Record<Tone, string>> = { good: '●', busy: '▶', warning: '▲', bad: '✖', quiet: '○' }

/** Spells out invisible characters, as in `\u202e`. For labels, pictures and sentences; elsewhere use `Text`. */
export function visible(text: string): string {
  return visibleLines(text)
}

/** Text from the system or its users. It cannot change the direction of what stands around it. */
export function Text({ children }: { readonly children: string }): JSX.Element {
  return <bdi>{visible(children)}</bdi>
}

/** A text of the server, which has only English. */
export function Said({ children }: { readonly children: string }): JSX.Element {
  const { text, isWhole } = inLanguage(children)
  return <bdi lang={isWhole ? undefined : 'en'}>{visible(text)}</bdi>
}

/** For a cell or a fact that may be absent. */
export function said(text: string | undefined): JSX.Element | undefined {
  return text === undefined ? undefined : <Said>{text}</Said>
}

/** A value of a user, as JSON; a string is shown as it is. */
export function Value({ of }: { readonly of: unknown }): JSX.Element {
  return <pre class="value">{visible(typeof of === 'string' ? of : (JSON.stringify(of, undefined, 2) ?? ''))}</pre>
}

export function Badge({ tone, children }: { readonly tone: Tone; readonly children: ComponentChildren }): JSX.Element {
  return (
    <span class={`badge ${tone}`}>
      <span aria-hidden="true">{signs[tone]}</span> {children}
    </span>
  )
}

export function Button({
  onClick,
  children,
}: {
  readonly onClick: () => void
  readonly children: ComponentChildren
}): JSX.Element {
  return (
    <button type="button" onClick={onClick}>
      {children}
    </button>
  )
}

interface TextFieldProps extends Pick<InputHTMLAttributes, 'value' | 'placeholder' | 'autocomplete' | 'spellcheck'> {
  readonly label: string
  readonly onText: (text: string) => void
}

export function TextField({ label, onText, ...input }: TextFieldProps): JSX.Element {
  return (
    <label>
      {label}
      <input {...input} onInput={({ currentTarget }) => onText(currentTarget.value)} />
    </label>
  )
}

/** A link that changes parameters of the address, and with `view` leads to another view. */
export function Link(props: {
  readonly to: Parameters
  readonly view?: string
  readonly children: ComponentChildren
}): JSX.Element {
  return <a href={addressOf(props.to, props.view)}>{shown(props.children)}</a>
}

/** Selects a member in all views. It takes a name, or an address such as `m1#7`. */
export function MemberLink({ name }: { readonly name: string }): JSX.Element {
  const [member = name] = name.split('#')
  return (
    <a class="member" href={addressOf({ member })} aria-current={parameter('member') === member ? 'true' : undefined}>
      <Text>{member}</Text>
    </a>
  )
}

/** The parts of a view, chosen by one parameter of the address. */
export function Tabs(props: {
  readonly label: string
  readonly current: string
  readonly tabs: readonly { readonly name: string; readonly title: string; readonly to: Parameters }[]
}): JSX.Element {
  return (
    <nav class="tabs" aria-label={props.label}>
      {props.tabs.map(({ name, title, to }) => (
        <a key={name} href={addressOf(to)} aria-current={name === props.current ? 'true' : undefined}>
          {title}
        </a>
      ))}
    </nav>
  )
}

/** On a phone, each row of a table with many columns becomes a card, headed by its first cell. */
export function Table<Row>(props: {
  /** For screen readers; it must be unique in the view. */
  readonly label: string
  readonly columns: readonly Column<Row>[]
  readonly rows: readonly Row[]
  /** Keeps the columns on a phone, for figures that are compared from row to row. The table then scrolls. */
  readonly keepsColumns?: boolean
  keyOf(row: Row): string | number
  isSelected?(row: Row): boolean
}): JSX.Element {
  const classOf = (column: Column<Row>): string | undefined => (column.isNumber === true ? 'number' : undefined)
  const hasCards = props.keepsColumns !== true && props.columns.length > phoneColumnsMax
  return (
    <div class={hasCards ? 'table cards' : 'table'} role="group" aria-label={props.label} tabIndex={0}>
      <table aria-label={props.label}>
        <thead>
          <tr>
            {props.columns.map((column) => (
              <th key={column.title} scope="col" class={classOf(column)}>
                {column.title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {props.rows.map((row) => (
            <tr key={props.keyOf(row)} aria-current={props.isSelected?.(row) === true ? 'true' : undefined}>
              {props.columns.map((column) => (
                <td key={column.title} class={classOf(column)} data-title={column.title}>
                  {shown(column.cell(row))}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  )
}

/** Titles with values. A value that is undefined is left out. */
export function Facts({ of }: { readonly of: readonly (readonly [string, ComponentChildren])[] }): JSX.Element {
  const facts = of.filter(([, value]) => value !== undefined)
  return (
    <dl class="facts">
      {facts.map(([title, value]) => (
        <div key={title}>
          <dt>{title}</dt>
          <dd>{shown(value)}</dd>
        </div>
      ))}
    </dl>
  )
}

/** Says what would be here, and which command or code makes it appear. */
export function Empty({
  children,
  command,
}: {
  readonly children: ComponentChildren
  readonly command?: string
}): JSX.Element {
  return (
    <div class="empty">
      <p>{children}</p>
      {command !== undefined && <Copyable>{command}</Copyable>}
    </div>
  )
}

export function Copyable({ children: text }: { readonly children: string }): JSX.Element {
  const [copied, setCopied] = useState<string>()
  // Without HTTPS, only a loopback address has a clipboard.
  const { clipboard } = navigator as Partial<Navigator>
  return (
    <div class="copyable">
      <code>{visible(text)}</code>
      {clipboard !== undefined && (
        <button
          type="button"
          aria-live="polite"
          onClick={() => void clipboard.writeText(text).then(() => setCopied(text))}
        >
          {copied === text ? t.copied : t.copy}
        </button>
      )}
    </div>
  )
}

export function Problem({ failure }: { readonly failure: ShownFailure }): JSX.Element {
  return (
    <p class="notice bad" role="alert">
      <code>{visible(failure.code)}</code> {failure.lead !== undefined && `${failure.lead} `}
      <Said>{[failure.message, failure.hint].join(' ')}</Said>
      {failure.executed !== 'no' && ` (${t.ran}: ${t.executed[failure.executed]})`}
    </p>
  )
}

/** Shows the answer to a query: its failure if it has one, and its last result. */
export function Answered<Result>(props: {
  readonly answer: { readonly result?: Result | undefined; readonly failure?: Failure | undefined }
  children(result: Result): ComponentChildren
}): JSX.Element {
  const { result, failure } = props.answer
  return (
    <>
      {failure !== undefined && <Problem failure={failure} />}
      {result === undefined
        ? failure === undefined && <p class="quiet loading">{t.loading}</p>
        : props.children(result)}
    </>
  )
}

function shown(content: ComponentChildren): ComponentChildren {
  return typeof content === 'string' && content !== '' ? <Text>{content}</Text> : content
}
