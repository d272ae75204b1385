/**
 * Makes text from a trace safe to display: a single line of limited length without control characters.
 *
 * A trace can come from an untrusted source. Characters that could move the cursor, start a new line or change the text
 * direction are replaced, and so are lone surrogates, which truncation can leave. HTML also needs `escaped`.
 */

/**
 * Control and format characters (including text direction), unassigned and private-use characters, lone surrogates, and
 * the two line separators that are not control characters.
 */
const unfit = /[\p{C}\u2028\u2029]/gu

export function plainText(text: string, lengthMax: number): string {
  const cut = text.length > lengthMax ? `${text.slice(0, Math.max(0, lengthMax - 1))}…` : text
  return cut.replace(unfit, '\ufffd')
}

/** Formats fields as `name=value`, separated by spaces, up to the length limit. */
export function briefDetail(detail: object, lengthMax: number): string {
  let text = ''
  for (const [name, value] of Object.entries(detail) as readonly [string, unknown][]) {
    if (text.length > lengthMax) break
    text += `${text === '' ? '' : ' '}${name}=${shownValue(value)}`
  }
  return plainText(text, lengthMax)
}

function shownValue(value: unknown): string {
  if (typeof value === 'string') return value
  if (typeof value === 'number') return String(Number(value.toFixed(3)))
  return JSON.stringify(value) ?? 'none'
}

/** Compares names with numbers in natural order: m2 before m10. */
export function compareNames(left: string, right: string): number {
  const leftParts = left.split(/(\d+)/)
  const rightParts = right.split(/(\d+)/)
  for (let index = 0; index < Math.min(leftParts.length, rightParts.length); index++) {
    const [one = '', other = ''] = [leftParts[index], rightParts[index]]
    if (one === other) continue
    const difference = index % 2 === 1 ? Number(one) - Number(other) : 0
    if (difference !== 0) return difference
    return one < other ? -1 : 1
  }
  return leftParts.length - rightParts.length
}

/** Escapes a text for HTML. */
export function escaped(text: string): string {
  return text
    .replaceAll('&', '&amp;')
    .replaceAll('<', '&lt;')
    .replaceAll('>', '&gt;')
    .replaceAll('"', '&quot;')
    .replaceAll("'", '&#39;')
}
