/**
 * Translates the lab's finished sentences, so that machines and claims stay in one language.
 *
 * Each line of a book is `english => spanish`. A `#` stands for one word or number, which is kept. A `*` stands for any
 * text, which is looked up in turn. Both sides have them in the same order. A `~` stands for text that is left out.
 * A text that no line fits stays as it is.
 */

/** Longer lines are data, and would make the patterns slow. */
const lineLengthMax = 600
const wildcards = new Map([
  ['#', '(\\S+)'],
  ['*', '(.+?)'],
  ['~', '.+'],
])

export function phraseBook(lines: string): (text: string) => string {
  const phrases = lines
    .trim()
    .split('\n')
    .map((line) => {
      const [english = '', spanish = ''] = line.split(' => ')
      const source = english.replace(/[#*~]|[^#*~]+/g, (part) => wildcards.get(part) ?? RegExp.escape(part))
      return { pattern: new RegExp(`^${source}$`), spanish, weight: english.replace(/[#*~]/g, '').length }
    })
    // The phrase with the most words of its own fits best.
    .sort((left, right) => right.weight - left.weight)
  const translated = (line: string): string => {
    for (const { pattern, spanish } of line.length > lineLengthMax ? [] : phrases) {
      const parts = pattern.exec(line)?.slice(1)
      if (parts !== undefined)
        return spanish.replace(/[#*]/g, (mark) => (mark === '#' ? String : translated)(parts.shift() ?? ''))
    }
    return line
  }
  return (text) => text.replace(/\S.*/g, translated)
}
