/** Turns the users' pages into what the search loads: their plain text, and what other pages call them. */
import { posix } from 'node:path'
import { addressOf, codeBlocks, passagesOf, plainText } from '../markdown.ts'
import { entriesOf, type Section } from '../navigation.ts'
import { type Page, routeOf } from '../pages.ts'
import { languageOf } from '../theme/words.ts'
import type { SearchDocument } from './ranking.ts'

/** The first match counts. Most readers want to do something, and most of those with durable work. */
const weights: readonly (readonly [RegExp, number])[] = [
  [/^reference\/api\//, 0.45],
  [/^source\/|\/exercises\//, 0.45],
  [/glossary|^overview|coding-assistants|errata|benchmarks|^coming-from/, 0.65],
  [/^guides\/durable\//, 1.15],
  [/^guides\/(?:threads|simulator|compute)\//, 0.85],
  [/^(?:guides|recipes|tutorials)\//, 1],
  [/^course\//, 0.9],
  [/^(?:lab|explanation)\//, 0.75],
  [/^/, 0.88],
]
const termLengthMax = 50

export function searchDocuments(navigation: readonly Section[], pages: readonly Page[]): readonly SearchDocument[] {
  const searched = pages.filter(({ isForUsers }) => isForUsers)
  const entries = new Map(navigation.flatMap(entriesOf).map((entry) => [routeOf(entry.path), entry]))
  const mentions = Map.groupBy(
    searched.filter(({ route }) => !isApi(route)).flatMap(mentionsIn),
    ({ target }) => target,
  )
  const namesOf = (target: string): readonly string[] => mentions.get(target)?.map(({ name }) => name) ?? []
  // Of two pages that match equally, the one that more pages link to is the main one.
  const links = Map.groupBy([...mentions.values()].flat(), ({ target }) => target.split('#')[0])
  const popularityOf = (route: string): number => 1 + 0.05 * Math.log1p(links.get(route)?.length ?? 0)
  return searched.map(({ route, text }) => ({
    address: addressOf(route),
    about: `${plainText(entries.get(route)?.about ?? '')} ${languageOf(route) === 'en' ? posix.basename(route, '.md').replace('index', '') : ''}`,
    weight: (weights.find(([pattern]) => pattern.test(route))?.[1] ?? 1) * popularityOf(route),
    passages: passagesOf(text).map(({ heading, anchor, text: body }, at) => ({
      heading,
      anchor: at === 0 ? '' : anchor,
      aliases: [...new Set(namesOf(at === 0 ? route : `${route}#${anchor}`))],
      terms: (body.match(/(?<=^\| ).*?(?= \|)|\*\*.+?\*\*/gm) ?? [])
        .map(plainText)
        .filter(({ length }) => length <= termLengthMax),
      defaults: defaultsIn(body),
      text: plainText(
        body
          .replace(codeBlocks, '')
          .replace(/^(?:<iframe|Import from|Types:|Example, from|\[(?:En español|In English)\]).*/gm, ''),
      ),
      code: isApi(route) ? '' : plainText(body.match(codeBlocks)?.join('\n') ?? ''),
    })),
  }))
}

/** A row of a table with defaults answers a query for its option's default, although only the head has that word. */
function defaultsIn(markdown: string): readonly string[] {
  return (markdown.match(/^\|.*\| default \|.*(?:\n\|.*)+/gm) ?? [])
    .flatMap((table) => table.split('\n').slice(2))
    .map((row) => `${plainText(row.split('|')[1] ?? '')} default`)
}

function isApi(route: string): boolean {
  return route.startsWith('reference/api/')
}

/** A link names its target by its text. In a table of terms, so does the term of its row, with its translations. */
function mentionsIn({ route, text }: Page): readonly { readonly target: string; readonly name: string }[] {
  const columns = route.startsWith('course/glossary') ? [1, 3] : /^(?:glossary|coming-from)/.test(route) ? [1] : []
  return text
    .replace(codeBlocks, '')
    .split('\n')
    .flatMap((line) => {
      const terms = line.startsWith('|') ? line.split('|').filter((_, at) => columns.includes(at)) : []
      return [...line.matchAll(/\[([^\]]+)\]\((\.[^)]+)\)/g)].flatMap(([, label = '', path = '']) =>
        [label, ...terms].map((name) => ({ target: posix.join(posix.dirname(route), path), name: plainText(name) })),
      )
    })
}
