/**
 * Cuts one output into the lines of a log. As on a terminal, text after a carriage return replaces the line so far.
 * A log cannot redraw, so it gets the state of such a progress bar from time to time, as a line of its own.
 */
import { withoutSequences } from '../../../base/colours.ts'
import { redacted } from '../../../base/safe-text.ts'
import { lineCharactersMax } from '../../../platform/run-output.ts'

/** More than the log keeps, so that a secret at the cut is still recognised. */
const heldCharactersMax = 8 * lineCharactersMax
/** Room for the rank and for the count, so that the log does not cut the line again. */
const marginCharacters = 64
/** The pause between two states grows with the bar's age, so that a long one does not fill the log. */
const statePause = { msMin: 1_000, msMax: 30_000, shareOfAge: 0.1 }

export class TerminalLines {
  readonly #decoder = new TextDecoder()
  /** The text since the last carriage return or line feed. */
  #held = ''
  #cutCharacters = 0
  /** Set once the line has a carriage return. */
  #bar: { drawn: string; shown?: string; sinceMs?: number; dueMs?: number } | undefined

  /** Returns the lines that the chunk completes. */
  add(chunk: Uint8Array): string[] {
    const lines: string[] = []
    for (const piece of this.#decoder.decode(chunk, { stream: true }).split(/([\n\r])/)) {
      if (piece === '\n') lines.push(...this.#endLine())
      else if (piece === '\r') this.#bar = { ...this.#bar, drawn: this.#takeText() }
      else this.#hold(piece)
    }
    return lines
  }

  /** Returns the last line, if it has no line feed. */
  end(): string[] {
    this.#hold(this.#decoder.decode())
    return this.#text() === '' ? [] : this.#endLine()
  }

  /** Returns the state of a progress bar, if it has changed and the next one is due. */
  progress(nowMs: number): string[] {
    const bar = this.#bar
    if (bar === undefined || nowMs < (bar.dueMs ?? nowMs)) return []
    const text = this.#text()
    if (text === (bar.shown ?? '')) return []
    const { msMin, msMax, shareOfAge } = statePause
    bar.sinceMs ??= nowMs
    bar.dueMs = nowMs + Math.min(msMax, Math.max(msMin, (nowMs - bar.sinceMs) * shareOfAge))
    bar.shown = text
    return [text]
  }

  #hold(piece: string): void {
    const kept = piece.slice(0, heldCharactersMax - this.#held.length)
    this.#held += kept
    this.#cutCharacters += piece.length - kept.length
  }

  #endLine(): string[] {
    const text = this.#takeText()
    const isShown = text === this.#bar?.shown
    this.#bar = undefined
    return isShown ? [] : [text]
  }

  #takeText(): string {
    const text = this.#text()
    this.#held = ''
    this.#cutCharacters = 0
    return text
  }

  #text(): string {
    if (this.#bar !== undefined && withoutSequences(this.#held).trim() === '') return this.#bar.drawn
    if (this.#cutCharacters === 0) return this.#held
    const plain = redacted(withoutSequences(this.#held))
    const kept = plain.slice(0, lineCharactersMax - marginCharacters).toWellFormed()
    return `${kept}… [${plain.length - kept.length + this.#cutCharacters} more characters]`
  }
}
