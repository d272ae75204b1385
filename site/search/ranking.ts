/**
 * Ranks the pages for a query, in the browser and in the tests.
 *
 * The score is BM25F of the whole page plus that of its best passage, times the weight of its kind. A page gains if one
 * name in it, such as a heading, has all words of the query: words that are apart may be about two things.
 *
 * Each field is kept as a string of terms: the manual is small enough to scan, and so a phrase or a prefix needs no index
 * of its own.
 */
import { synonyms } from './synonyms.ts'
import { termsOf } from './terms.ts'

export interface SearchDocument {
  readonly address: string
  /** Its line in the index of the manual, and the name of its file. */
  readonly about: string
  readonly weight: number
  readonly passages: readonly {
    readonly heading: string
    readonly anchor: string
    /** What the links to it say. */
    readonly aliases: readonly string[]
    /** What it defines: the first cells of its tables, and its bold words. */
    readonly terms: readonly string[]
    /** The options whose defaults it gives, each with the word "default". */
    readonly defaults: readonly string[]
    readonly text: string
    readonly code: string
  }[]
}

export interface Hit {
  readonly address: string
  readonly title: string
  /** Empty for the top of a page. */
  readonly heading: string
  readonly excerpt: readonly { readonly text: string; readonly isMatch: boolean }[]
}

/** One way in which a page can have a part of the query. */
interface Form {
  readonly needle: string
  readonly weight: number
}

const hitsMax = 12
const termsMax = 12
const excerptWords = 28
const typical = { pageLength: 4_000, passageLength: 600 }
const weights = {
  title: 14,
  about: 6,
  heading: 4,
  alias: 2,
  term: 2,
  code: 0.4,
  synonym: 0.85,
  phrase: 0.35,
  otherLanguage: 0.7,
  wholeName: 0.6,
  wholeHeading: 1.4,
  identifier: 8,
}
const translations = Object.entries(synonyms).flatMap(([ours, others]) =>
  others.split(', ').map((other) => ({ terms: termsOf(other), needle: fieldOf(ours) })),
)

export function createSearch(
  documents: readonly SearchDocument[],
): (query: string, language: string) => readonly Hit[] {
  const pages = documents.map((document) => {
    const passages = document.passages.map((source) => ({
      source,
      name: source.heading.toLowerCase(),
      heading: fieldOf(source.heading),
      aliases: source.aliases.map(fieldOf).join(''),
      terms: source.terms.map(fieldOf).join(''),
      names: [
        source.heading,
        `${document.passages[0]?.heading} ${source.heading}`,
        ...source.aliases,
        ...source.defaults,
      ].map(fieldOf),
      text: fieldOf(source.text),
      code: fieldOf(source.code),
    }))
    const length = sum(passages.map(({ text }) => text.length))
    return { document, passages, length, title: passages[0]?.heading ?? '', about: fieldOf(document.about) }
  })
  const everything = pages
    .flatMap(({ about, passages }) => [about, ...passages.map(({ heading, text, code }) => heading + text + code)])
    .join('')
  const vocabulary = new Set(everything.split(' '))
  // A name from code is also found in lower case.
  const identifiers = documents.flatMap(({ passages }) =>
    passages.flatMap(({ heading, terms }) => [heading, ...terms].join(' ').match(/\w+[A-Z][a-z]\w*/g) ?? []),
  )
  const spellings = new Map(identifiers.map((each) => [each.toLowerCase(), each]))

  /** The score of each page for a form, and that of each of its passages. */
  const scoresOf = ({ needle, weight }: Form) =>
    pages.map(({ title, about, passages, length }) => {
      const count = (field: string): number => countOf(needle, field)
      // A title that says little else is the better match.
      const share = (field: string): number =>
        field.includes(needle) ? 0.25 + (1.5 * needle.length) / field.length : 0
      const top = weights.title * share(title) + weights.about * count(about)
      const counts = passages.map(({ heading, aliases, terms, text, code }) => ({
        names:
          weights.heading * share(heading) +
          weights.alias * Math.sqrt(count(aliases)) +
          weights.term * Math.min(1, count(terms)),
        body: count(text) + weights.code * count(code),
        norm: 0.6 + (0.4 * text.length) / typical.passageLength,
      }))
      const whole = sum(counts.map(({ names, body }) => names + body)) / (0.65 + (0.35 * length) / typical.pageLength)
      return {
        page: weight * saturated(top + whole, 7),
        passages: counts.map(
          ({ names, body, norm }, at) => weight * saturated(top / (at === 0 ? 1 : 4) + names + body / norm, 4),
        ),
      }
    })

  return (typed, language) => {
    const query = typed
      .trim()
      .replace(/\w+/g, (word) => (vocabulary.has(fieldOf(word).trim()) ? word : (spellings.get(word) ?? word)))
    const { words, pairs } = partsOf(query, vocabulary)
    const parts = [...words, ...pairs]
    const scored = parts.map((forms) => {
      const scores = forms.map(scoresOf)
      const found = pages.filter((_, at) => scores.some((each) => (each[at]?.page ?? 0) > 0)).length
      return { scores, rarity: found === 0 ? 0 : Math.log(2 + pages.length / (found + 15)) }
    })
    const name = query.toLowerCase().replace(/\(\)$/, '')
    const isIdentifier = /^\S*[a-z](?:[A-Z]|[.-]\w)\S*$/.test(query)
    const ranked = pages
      .map(({ document, passages, about }, at) => {
        const total = (read: (score: { page: number; passages: number[] } | undefined) => number | undefined): number =>
          sum(scored.map(({ scores, rarity }) => rarity * Math.max(...scores.map((each) => read(each[at]) ?? 0))))
        // A heading that is the whole query, in any order, is the answer to a name from code, and a good sign otherwise.
        const gains = passages.map(({ heading, names }, index) => {
          const fit = Math.max(...(index === 0 ? [about, ...names] : names).map((field) => fitOf(words, field)))
          const gain = (1 + weights.wholeName * fit) * (fitOf(words, heading) === 1 ? weights.wholeHeading : 1)
          // A short heading must not lift the API reference or an exercise above the guides.
          return 1 + (gain - 1) * Math.min(1, document.weight) ** 3
        })
        const each = passages.map(
          (passage, index) =>
            total((score) => score?.passages[index]) *
            (passage.name === name && isIdentifier ? weights.identifier : (gains[index] ?? 1)),
        )
        const best = Math.max(0, ...each)
        const isOwnLanguage = document.address.includes('.es.') === (language === 'es')
        const score =
          (total((found) => found?.page) * Math.max(1, ...gains) + best) *
          document.weight *
          (isOwnLanguage ? 1 : weights.otherLanguage)
        return { document, passage: passages[each.indexOf(best)]?.source, score }
      })
      .filter(({ score }) => score > 0)
      .toSorted((a, b) => b.score - a.score)
    const needles = parts.flat().map(({ needle }) => needle)
    return ranked.slice(0, hitsMax).map(({ document, passage }) => {
      const { anchor = '', heading = '', text = '', code = '' } = passage ?? {}
      return {
        address: anchor === '' ? document.address : `${document.address}#${anchor}`,
        title: document.passages[0]?.heading ?? '',
        heading: anchor === '' ? '' : heading,
        excerpt: excerptOf(`${text} ${code}`, needles),
      }
    })
  }
}

/** The parts of a query are its terms and their adjacent pairs. A page scores with the best form of each. */
function partsOf(
  query: string,
  vocabulary: ReadonlySet<string>,
): Record<'words' | 'pairs', readonly (readonly Form[])[]> {
  const terms = termsOf(query).slice(0, termsMax)
  const formsOf = (start: number, end: number): Form[] => {
    const own = terms.slice(start, end)
    const translated = translations.filter((other) =>
      terms.some(
        (_, at) =>
          at <= start &&
          at + other.terms.length >= end &&
          other.terms.every((term, offset) => terms[at + offset] === term),
      ),
    )
    return [
      { needle: ` ${own.join(' ')} `, weight: 1 },
      ...translated.map(({ needle }) => ({ needle, weight: weights.synonym })),
    ]
  }
  const words = terms.map((term, at) => {
    const forms = formsOf(at, at + 1)
    const isKnown = vocabulary.has(term) || forms.length > 1
    // "backup" and "back up" are one word.
    for (let cut = 2; cut <= term.length - 2; cut++) {
      const halves = termsOf(`${term.slice(0, cut)} ${term.slice(cut)}`)
      if (halves.length === 2 && halves.every((half) => vocabulary.has(half)))
        forms.push({ needle: ` ${halves.join(' ')} `, weight: weights.synonym })
    }
    for (const joined of [`${terms[at - 1]}${term}`, `${term}${terms[at + 1]}`])
      if (vocabulary.has(joined)) forms.push({ needle: ` ${joined} `, weight: 1 })
    // The reader may still be typing the last word.
    if (at === terms.length - 1) forms.push({ needle: ` ${term}`, weight: isKnown ? 0.2 : 0.9 })
    if (!isKnown && term.length > 3)
      for (const other of vocabulary) if (isNear(term, other)) forms.push({ needle: ` ${other} `, weight: 0.6 })
    return forms
  })
  const pairs = terms.slice(1).map((_, at) => {
    const combined = formsOf(at, at + 1).flatMap((a) =>
      formsOf(at + 1, at + 2).map((b) => ({ needle: a.needle + b.needle.slice(1), weight: a.weight * b.weight })),
    )
    // "node version" also finds "versions of Node".
    const reversed = { needle: ` ${terms[at + 1]} ${terms[at]} `, weight: weights.synonym }
    return [...combined, reversed, ...formsOf(at, at + 2).slice(1)].map(({ needle, weight }) => ({
      needle,
      weight: weight * weights.phrase,
    }))
  })
  return { words, pairs }
}

/** From 0, if the name lacks one of several words, to 1, if it has them side by side and nothing else. */
function fitOf(words: readonly (readonly Form[])[], name: string): number {
  if (words.length < 2) return 0
  let [start, end, weight] = [name.length, 0, 1]
  for (const forms of words) {
    const form = forms.find(({ needle }) => name.includes(needle))
    if (form === undefined) return 0
    const at = name.indexOf(form.needle)
    start = Math.min(start, at)
    end = Math.max(end, at + form.needle.length)
    weight *= form.weight
  }
  const lengthOf = (field: string): number => field.trim().split(' ').length
  const span = lengthOf(name.slice(start, end))
  return weight * Math.min(1, words.length / span) ** 2 * (span / lengthOf(name)) ** 0.25
}

/** The term has one typing error, or an ending that is not complete yet. */
function isNear(term: string, known: string): boolean {
  let at = 0
  while (at < term.length && term[at] === known[at]) at++
  const [a, b] = [term.slice(at), known.slice(at)]
  if (b === '' && at > 4 && a.length < 5) return true
  return a.slice(1) === b.slice(1) || a.slice(1) === b || a === b.slice(1) || a === `${b[1]}${b[0]}${b.slice(2)}`
}

function excerptOf(text: string, needles: readonly string[]): Hit['excerpt'] {
  const words = text.split(' ').map((word) => {
    const field = fieldOf(word)
    return { text: `${word} `, isMatch: needles.some((needle) => field.includes(needle)) }
  })
  const first = words.findIndex(({ isMatch }) => isMatch)
  const start = first < excerptWords / 2 ? 0 : first - 5
  const gap = (isCut: boolean): Hit['excerpt'] => (isCut ? [{ text: '… ', isMatch: false }] : [])
  return [...gap(start > 0), ...words.slice(start, start + excerptWords), ...gap(words.length > start + excerptWords)]
}

function fieldOf(text: string): string {
  return ` ${termsOf(text).join(' ')} `
}

function countOf(needle: string, field: string): number {
  let count = 0
  for (let at = field.indexOf(needle); at !== -1; at = field.indexOf(needle, at + 1)) count++
  return count
}

/** Grows from 0 towards 1, and is 0.5 at `half`. */
function saturated(count: number, half: number): number {
  return count / (count + half)
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((a, b) => a + b, 0)
}
