/** A file name may contain any character, so these functions escape the ones that could control a terminal or split a line. */
const controls = /[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu
const shortEscapes: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' }

export function visible(text: string): string {
  return text.replaceAll(
    controls,
    (control) => shortEscapes[control] ?? `\\u${control.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}

/** One line of JSON, which parses to the exact names. `JSON.stringify` alone leaves some controls as they are. */
export function jsonLine(value: object): string {
  return visible(JSON.stringify(value))
}
