/** The buttons of a row of tools. */
import type { JSX } from 'preact'

/** A button that keeps the focus when it is switched off. */
export function Tool(props: {
  readonly isOn: boolean
  /** A double click counts as one click. */
  readonly isOnce?: boolean
  readonly onClick: () => void
  readonly children: string | JSX.Element
}): JSX.Element {
  return (
    <button
      type="button"
      class={props.isOnce ? 'once' : undefined}
      aria-disabled={!props.isOn}
      onClick={() => props.isOn && props.onClick()}
    >
      {props.children}
    </button>
  )
}

/** One of a button's two labels, as wide as the longer, so that its neighbours stay in place. */
export function Either(props: { readonly is: boolean; readonly yes: string; readonly no: string }): JSX.Element {
  return (
    <span class="either" data-other={props.is ? props.no : props.yes}>
      {props.is ? props.yes : props.no}
    </span>
  )
}
