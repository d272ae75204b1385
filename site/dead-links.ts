/** Checks the links of the finished site, so that those of the navigation, the search and the Markdown copies count too. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { sourceFiles } from '../scripts/source-files.ts'
import { linksOf } from './markdown.ts'
import type { SearchDocument } from './search/ranking.ts'

/** Returns each link to a file or an anchor that does not exist, after the page that has it. */
export function deadLinks(folder: string, base: string, searched: readonly SearchDocument[]): readonly string[] {
  const pages = sourceFiles(folder, ['.'], ['.html'])
  const anchors = new Map(pages.map(({ path, text }) => [path, new Set(valuesOf(text, 'id'))]))
  const origin = 'http://site.invalid'
  const isDead = (link: string, from: string): boolean => {
    const url = new URL(link, origin + base + from)
    if (url.origin !== origin) return false
    if (!url.pathname.startsWith(base)) return true
    const target = decodeURIComponent(url.pathname.replace(/\/$/, '/index.html').slice(base.length))
    if (!anchors.has(target) && !existsSync(join(folder, target))) return true
    // A Markdown copy has the headings of its page.
    const ids = anchors.get(target.replace(/\.md$/, '.html'))
    return ids !== undefined && url.hash !== '' && !ids.has(decodeURIComponent(url.hash.slice(1)))
  }
  return [
    ...pages.map(({ path, text }) => ({
      path,
      links: [...valuesOf(text, 'href', 'a'), ...valuesOf(text, 'src', '(?:img|iframe)')],
    })),
    ...sourceFiles(folder, ['.'], ['.md', '.txt']).map(({ path, text }) => ({ path, links: linksOf(text) })),
    {
      path: 'search.json',
      links: searched.flatMap(({ address, passages }) => passages.map(({ anchor }) => `${address}#${anchor}`)),
    },
  ].flatMap(({ path, links }) =>
    [...new Set(links)].filter((link) => isDead(link, path)).map((link) => `${path}: ${link}`),
  )
}

function valuesOf(html: string, attribute: string, tag = '\\w+'): readonly string[] {
  const pattern = new RegExp(`<${tag}(?: [^<>]*?)? ${attribute}="([^"]*)"`, 'g')
  return [...html.matchAll(pattern)].map(([, value = '']) => value)
}
