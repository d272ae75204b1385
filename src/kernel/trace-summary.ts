/**
 * Summarises a message, call or outcome for a trace: its kind and its fields. Bytes are replaced by their size and
 * ports are shortened, so that a trace is safe to share.
 */
export interface Summary {
  readonly type: string
  readonly detail: object
}

export function summaryOf(of: { readonly kind: string }): Summary {
  const detail: Record<string, unknown> = {}
  for (const [name, value] of Object.entries(of)) {
    if (name === 'kind' || name === 'selector' || value === undefined) continue
    detail[name] = shown(name, value)
  }
  return { type: of.kind, detail }
}

function shown(name: string, value: unknown): unknown {
  if (value instanceof Uint8Array) return { bytes: value.length }
  if (name === 'port' && typeof value === 'string') return `${value.slice(0, 6)}…`
  if (value === Number.POSITIVE_INFINITY) return 'none'
  return value
}
