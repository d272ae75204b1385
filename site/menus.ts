/** The links of the top bar and the sidebar in each language, from the index of the manual. */
import { readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { root } from '../scripts/tools.ts'
import { apiIndex, tasks } from './api-tasks.ts'
import { addressOf, passagesOf } from './markdown.ts'
import { entriesOf, type Section } from './navigation.ts'
import { routeOf } from './pages.ts'
import { languageOf } from './theme/words.ts'

type Item = { readonly text: string } & ({ readonly link: string } | { readonly items: readonly Item[] })

interface Menu {
  readonly home: string
  /** The last link whose folder has the current page is marked. */
  readonly top: readonly (Item & { readonly folder?: string })[]
  readonly sidebar: readonly Item[]
}

export interface Menus {
  readonly en: Menu
  readonly es: Menu
  /** The sidebar of the API reference. */
  readonly api: readonly Item[]
}

/** The links of the English top bar, by their folders in docs/. Each leads to the first page that the index has there. */
const englishTopSections = {
  tutorials: 'Tutorials',
  recipes: 'Recipes',
  guides: 'Guides',
  reference: 'Reference',
  course: 'Course',
}
/** By their folders in docs/. */
const spanishSections = {
  explanation: 'Mapa de los textos',
  course: 'Curso',
  lab: 'Laboratorio',
  tutorials: 'Tutoriales',
  guides: 'Guías',
}
const spanishTopSections = ['Curso', 'Laboratorio', 'Guías']
/** The index cannot list pages that only the site has. */
const generatedBefore: Readonly<Record<string, readonly Item[]>> = {
  'docs/course/grading.md': [{ text: 'All exercises', link: '/course/exercises/all.html' }],
  'docs/course/grading.es.md': [{ text: 'Todos los ejercicios', link: '/course/exercises/all.es.html' }],
}

/** @throws Error if a Spanish page belongs to no section. */
export function menusOf(navigation: readonly Section[]): Menus {
  const english = navigation.map((section) => ({ ...section, groups: section.groups.filter(hasEnglishPage) }))
  const englishTop = Object.entries(englishTopSections).map(
    ([folder, title]): Section => ({
      title,
      groups: [],
      entries: english.flatMap(entriesOf).filter(({ path }) => path.startsWith(`docs/${folder}/`)),
    }),
  )
  const translated = navigation
    .flatMap(entriesOf)
    .flatMap(({ path, related }) => [path, ...related])
    .filter((path) => languageOf(path) === 'es')
  const unlisted = translated.find((path) => !Object.hasOwn(spanishSections, path.split('/')[1] ?? ''))
  if (unlisted !== undefined) throw new Error(`${unlisted} is in no Spanish menu. Add its folder in site/menus.ts.`)
  const spanish = Object.entries(spanishSections).map(
    ([folder, title]): Section => ({
      title,
      groups: [],
      entries: translated
        .filter((path) => path.startsWith(`docs/${folder}/`))
        .map((path) => ({ path, title: titleOf(path), about: '', related: [] })),
    }),
  )
  const api = { text: 'API reference', link: linkOf(apiIndex) }
  const manual = { text: 'Manual (en inglés)', link: '/contents.html' }
  return {
    en: {
      home: '/',
      top: [...englishTop.map(topLinkOf), { ...api, text: 'API', folder: api.link }],
      sidebar: [
        { text: 'Overview', link: '/overview.html' },
        { ...manual, text: 'All pages' },
        ...english.map(itemOf),
        api,
      ],
    },
    es: {
      home: '/index.es.html',
      top: [...spanish.filter(({ title }) => spanishTopSections.includes(title)).map(topLinkOf), manual],
      sidebar: [...spanish.map(itemOf), manual],
    },
    api: [
      { ...manual, text: 'The manual' },
      api,
      ...[...Map.groupBy(tasks, ({ group }) => group)].map(([text, list]) => ({
        text,
        items: list.map(({ title, route }) => ({ text: title, link: linkOf(route) })),
      })),
    ],
  }
}

export function linkOf(route: string): string {
  return `/${addressOf(route)}`
}

function hasEnglishPage(section: Section): boolean {
  return entriesOf(section).some(({ path }) => languageOf(path) === 'en')
}

function topLinkOf(section: Section): Menu['top'][number] {
  const route = routeOf(entriesOf(section)[0]?.path ?? 'README.md')
  return { text: section.title, link: linkOf(route), folder: `/${route.split('/')[0]}/` }
}

function itemOf({ title, entries, groups }: Section): Item {
  const pages = entries.flatMap(({ title: text, path }) => [
    ...(generatedBefore[path] ?? []),
    { text, link: linkOf(routeOf(path)) },
  ])
  return { text: title, items: [...pages, ...groups.map(itemOf)] }
}

function titleOf(path: string): string {
  return passagesOf(readFileSync(join(root, path), 'utf8'))[0]?.heading ?? posix.basename(path)
}
