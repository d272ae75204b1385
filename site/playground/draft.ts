/**
 * A student's work on one exercise, which is stored at each change. All tabs, in both languages, show the same text, so
 * an old tab cannot overwrite newer work. Text that the browser has refused to store is never replaced.
 */

export class Draft {
  text: string
  /** False if the browser denies its storage, or the storage is full. */
  isKept = true
  onChange: () => void = () => undefined
  readonly #key: string

  constructor(name: string, skeleton: string) {
    this.#key = `cardumen:exercise:${name}`
    this.text = skeleton
    this.#read()
    // A tab that was frozen has missed the events of the storage.
    for (const event of ['storage', 'pageshow', 'focus']) addEventListener(event, () => this.#read())
  }

  write(text: string): void {
    if (text === this.text) return
    this.text = text
    try {
      localStorage.setItem(this.#key, text)
      this.isKept = true
    } catch {
      this.isKept = false
    }
    this.onChange()
  }

  #read(): void {
    if (!this.isKept) return
    try {
      this.text = localStorage.getItem(this.#key) ?? this.text
    } catch {
      this.isKept = false
    }
    this.onChange()
  }
}
