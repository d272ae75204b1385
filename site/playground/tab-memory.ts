/**
 * What one tab remembers across its pages and reloads. The site changes pages without loading a document, so a value
 * is also held by the page's window, where it outlives its frame even if the browser denies all storage.
 */

export interface TabMemory<Value> {
  get(key: string): Value | undefined
  set(key: string, value: Value | undefined): void
}

type MemoryKind = 'run' | 'unsaved'

/** The values as JSON. An empty text stands for one that was removed. */
type Held = Partial<Record<MemoryKind, Record<string, string>>>

export function tabMemory<Value>(page: Window, kind: MemoryKind): TabMemory<Value> {
  const held = heldBy(page, kind)
  return {
    get(key) {
      try {
        const json = held[key] ?? page.sessionStorage.getItem(`cardumen:${kind}:${key}`)
        if (json !== null) held[key] = json
        return json ? (JSON.parse(json) as Value) : undefined
      } catch {
        return undefined
      }
    },
    set(key, value) {
      held[key] = JSON.stringify(value) ?? ''
      try {
        if (value === undefined) page.sessionStorage.removeItem(`cardumen:${kind}:${key}`)
        else page.sessionStorage.setItem(`cardumen:${kind}:${key}`, held[key])
      } catch {
        // The value then lasts until the next reload.
      }
    },
  }
}

/** Has the browser ask before it leaves work that only this tab holds. A frame's listener would end with the frame. */
export function warnOfUnsavedWork(page: Window): void {
  page.addEventListener('beforeunload', (event) => {
    if (hasUnsavedWork(page)) event.preventDefault()
  })
}

function hasUnsavedWork(page: Window): boolean {
  if (Object.values(heldBy(page, 'unsaved')).some(Boolean)) return true
  try {
    return Object.keys(page.sessionStorage).some((key) => key.startsWith('cardumen:unsaved:'))
  } catch {
    return false
  }
}

function heldBy(page: Window & { cardumenMemory?: Held }, kind: MemoryKind): Record<string, string> {
  return ((page.cardumenMemory ??= {})[kind] ??= {})
}
