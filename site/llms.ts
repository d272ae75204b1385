/** The manual as plain text for language models: llms.txt lists the pages, and llms-full.txt has all of them. */
import { posix } from 'node:path'
import { tasks } from './api-tasks.ts'
import { entriesOf, type Section } from './navigation.ts'
import { type Page, routeOf, withLinks } from './pages.ts'

/** Returns the texts by their paths within the site. Each page is also there as Markdown, beside its HTML. */
export function llmsFiles(
  navigation: readonly Section[],
  pages: readonly Page[],
  base: string,
): ReadonlyMap<string, string> {
  const texts = new Map(pages.map(({ route, text }) => [route, text]))
  const introduction = texts
    .get('overview.md')
    ?.split('\n\n')
    .find((paragraph) => /^[*\w]/.test(paragraph))
  const item = (title: string, route: string, about = ''): string =>
    `- [${title}](${base}${route})${about === '' ? '' : `: ${about}`}`
  const list = [
    '# Cardumen',
    `> ${(introduction ?? '').replaceAll('\n', ' ')}`,
    `Start with the [overview](${base}overview.md). [One file](${base}llms-full.txt) has all English pages but those of the API.`,
    ...navigation.flatMap((section) => [
      `## ${section.title}`,
      entriesOf(section)
        .map(({ title, path, about }) => item(title, routeOf(path), about))
        .join('\n'),
    ]),
    '## API',
    tasks.map(({ title, route }) => item(title, route)).join('\n'),
  ]
  const english = navigation.flatMap(entriesOf).filter(({ path }) => !path.endsWith('.es.md'))
  const routes = ['overview.md', ...english.map(({ path }) => routeOf(path))]
  const whole = routes.map((route) =>
    // In one file, a link within a page needs the page's path too.
    withLinks(texts.get(route) ?? '', (path) => posix.join(base, posix.dirname(route), path)).replaceAll(
      '](#',
      `](${base}${route}#`,
    ),
  )
  return new Map([...texts, ['llms.txt', `${list.join('\n\n')}\n`], ['llms-full.txt', whole.join('\n')]])
}
