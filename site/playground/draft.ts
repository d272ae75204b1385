/**
 * A student's work on one exercise or algorithm, which is stored at each change. All tabs, in both languages, show the
 * same text. A text is replaced only after it has been stored as an earlier version, and no version is ever deleted.
 * What the browser refuses to store stays in the memory of the tab.
 *
 * The draft's key holds its plain text. Each version has a key of its own, `KEY@TIME`, so two tabs never rewrite one list.
 */
import type { TabMemory } from './tab-memory.ts'

export interface Version {
  readonly atMs: number
  readonly text: string
}

/** The changes that have not been stored yet. */
export interface Unsaved {
  readonly text: string
  readonly versions: readonly Version[]
  /** The stored text that these changes replace. Any other is the work of another tab. */
  readonly base: string | null
}

export interface DraftPlaces {
  /** Throws if the browser denies its storage. */
  readonly storage: () => Pick<Storage, 'getItem' | 'setItem' | 'removeItem' | 'key' | 'length'>
  readonly tab: TabMemory<Unsaved>
}

/** An edit that removes most of a text, and at least this many characters, counts as a replacement. */
const replacedLengthMin = 20

export class Draft {
  readonly original: string
  text: string
  /** The earlier texts that differ from the present one, newest first. */
  versions: readonly Version[] = []
  /** False if the browser denies its storage, or the storage is full. */
  isKept = true
  onChange: () => void = () => undefined
  readonly #key: string
  readonly #places: DraftPlaces

  constructor(key: string, original: string, places: DraftPlaces) {
    this.#key = key
    this.#places = places
    this.text = this.original = original
    this.sync()
  }

  /** Takes an edit. */
  write(text: string): void {
    this.#change(text, removedLength(this.text, text) >= Math.max(replacedLengthMin, this.text.length / 2))
  }

  /** Takes another text, and keeps the present one as a version. */
  replace(text: string): void {
    this.#change(text, true)
  }

  /** Stores what is unsaved, if the browser allows it now, and then reads. */
  sync(): void {
    try {
      this.#save()
    } catch {
      // The changes stay in the tab, and the next call tries again.
    }
    this.read()
  }

  /** Shows what other tabs have stored, unless this one has unsaved changes. */
  read(): void {
    const unsaved = this.#places.tab.get(this.#key)
    const stored = this.#stored()
    this.isKept = unsaved === undefined && stored !== undefined
    this.text = unsaved?.text ?? stored?.text ?? this.text
    this.versions = [...(unsaved?.versions ?? []), ...(stored?.versions ?? [])]
      .toSorted((a, b) => b.atMs - a.atMs)
      .filter(({ text }, at, all) => text !== this.text && all.findIndex((other) => other.text === text) === at)
    this.onChange()
  }

  #change(text: string, isReplacement: boolean): void {
    if (text === this.text) return
    const { tab } = this.#places
    const stored = this.#stored()?.text ?? null
    const before = tab.get(this.#key) ?? { text: stored ?? this.text, versions: [], base: stored }
    // A tab that was frozen has not seen the latest text.
    const replaced = [before.text !== this.text && before.text, isReplacement && this.text]
    const atMs = this.#nextMs()
    const added = replaced.filter((each) => this.#isWork(each)).map((each, at) => ({ atMs: atMs + at, text: each }))
    tab.set(this.#key, { text, versions: [...before.versions, ...added], base: before.base })
    this.sync()
  }

  /** The text is written last, so a storage that fills up half-way has lost nothing. */
  #save(): void {
    const unsaved = this.#places.tab.get(this.#key)
    if (unsaved === undefined) return
    const storage = this.#places.storage()
    const stored = storage.getItem(this.#key)
    const isForeign = stored !== unsaved.base && stored !== unsaved.text && this.#isWork(stored)
    for (const version of unsaved.versions) this.#keep(version)
    if (isForeign) this.#keep({ atMs: this.#nextMs(), text: stored })
    storage.setItem(this.#key, unsaved.text)
    this.#places.tab.set(this.#key, undefined)
  }

  /** A text that is stored already only gets the new time. */
  #keep({ atMs, text }: Version): void {
    const storage = this.#places.storage()
    const same = this.#stored()?.versions.filter((each) => each.text === text) ?? []
    if (same.some((each) => each.atMs >= atMs)) return
    let freeMs = atMs
    while (storage.getItem(`${this.#key}@${freeMs}`) !== null) freeMs++
    storage.setItem(`${this.#key}@${freeMs}`, text)
    for (const each of same) storage.removeItem(`${this.#key}@${each.atMs}`)
  }

  /** Returns undefined if the browser denies its storage. */
  #stored(): { readonly text: string | null; readonly versions: readonly Version[] } | undefined {
    try {
      const storage = this.#places.storage()
      const prefix = `${this.#key}@`
      const versions = Array.from({ length: storage.length }, (_, at) => storage.key(at) ?? '')
        .filter((key) => key.startsWith(prefix))
        .map((key) => ({ atMs: Number(key.slice(prefix.length)), text: storage.getItem(key) ?? '' }))
      return { text: storage.getItem(this.#key), versions }
    } catch {
      return undefined
    }
  }

  /** Later than every version, also if the clock was set back. */
  #nextMs(): number {
    const all = [...(this.#places.tab.get(this.#key)?.versions ?? []), ...(this.#stored()?.versions ?? [])]
    return Math.max(Date.now(), ...all.map(({ atMs }) => atMs + 1))
  }

  #isWork(text: string | null | false): text is string {
    return typeof text === 'string' && text !== this.original && text.trim() !== ''
  }
}

function removedLength(before: string, after: string): number {
  const shared = Math.min(before.length, after.length)
  let start = 0
  while (start < shared && before[start] === after[start]) start++
  let end = 0
  while (start + end < shared && before.at(-1 - end) === after.at(-1 - end)) end++
  return before.length - start - end
}
