/** Derives one program's text from another's. */
import { assert } from '../../base/assert.ts'

/** A passage and its replacement. In the passage, `…` stands for the shortest text that fits. */
export type Edit = readonly [passage: string, replacement: string]

/** Replaces the first occurrence of each passage in turn. */
export function edited(original: string, edits: readonly Edit[]): string {
  return edits.reduce((text, [passage, replacement]) => {
    const pattern = new RegExp(
      passage
        .split('…')
        .map((part) => RegExp.escape(part))
        .join('[^]*?'),
    )
    assert(pattern.test(text), `the text has no passage "${passage}"`)
    return text.replace(pattern, () => replacement)
  }, original)
}
