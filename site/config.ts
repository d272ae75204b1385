/** How VitePress builds the pages that build.ts has prepared. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { MarkdownRenderer, UserConfig } from 'vitepress'
import { anchorOf, plainText } from './markdown.ts'
import { linkOf, type Menus, menusOf } from './menus.ts'
import { readNavigation } from './navigation.ts'
import { playgroundFrame } from './playground-frame.ts'
import { languageOf, words as themeWords } from './theme/words.ts'

/** About so many characters of a table fit across a phone. */
const phoneCharacters = 34

export function config(): UserConfig<Menus> {
  return {
    title: 'Cardumen',
    lang: 'en',
    description: themeWords.en.description,
    srcDir: 'build/pages',
    cacheDir: 'build/cache',
    // Otherwise each page would repeat the navigation and the list of all pages in a script.
    metaChunk: true,
    // A page would also load each page that it links to.
    router: { prefetchLinks: false },
    // dead-links.ts checks the result, anchors included.
    ignoreDeadLinks: true,
    scrollOffset: 80,
    transformHead: ({ siteData }) => [['link', { rel: 'icon', href: `${siteData.base}logo.svg` }]],
    markdown: {
      theme: { light: 'github-light-high-contrast', dark: 'github-dark-high-contrast' },
      anchor: { slugify: anchorOf },
      headers: { level: [2, 3] },
      attrs: { disable: true },
      config: adaptMarkdown,
    },
    // The benchmarks and the command line are long pages.
    vite: { build: { chunkSizeWarningLimit: 4_096 } },
    transformPageData: ({ relativePath: route }, { siteConfig }) => {
      const translation = translationsOf(route).find((other) => existsSync(join(siteConfig.srcDir, other)))
      return {
        description: themeWords[languageOf(route)].description,
        link: linkOf(route),
        ...(translation !== undefined && { translation: linkOf(translation) }),
      }
    },
    transformHtml: (html, _, { page }) => html.replace('<html lang="en"', `<html lang="${languageOf(page)}"`),
    themeConfig: menusOf(readNavigation()),
  }
}

/** The routes that the page can have in the other language. */
function translationsOf(route: string): readonly string[] {
  if (languageOf(route) === 'es') return [route.replace('README.es', 'index.es').replace('.es.md', '.md')]
  return [route, route.replace(/index\.md$/, 'README.md')].map((each) => each.replace(/\.md$/, '.es.md'))
}

/** What the rules of Markdown share while they render one page. */
interface PageFacts {
  readonly relativePath: string
  playgrounds?: number
}

function adaptMarkdown(markdown: MarkdownRenderer): void {
  const { rules } = markdown.renderer
  const { escapeHtml } = markdown.utils
  rules.table_open = (tokens, at) =>
    `<table tabindex="0"${labelCells(tokens.slice(at)) > phoneCharacters ? ' class="wide"' : ''}>\n`
  markdown.core.ruler.push('permalinks', ({ tokens, env }) => {
    const { permalink } = themeWords[languageOf((env as Partial<PageFacts>).relativePath ?? '')]
    for (const { children, content } of tokens)
      children
        ?.find((child) => child.attrGet('class') === 'header-anchor')
        ?.attrSet('aria-label', `${permalink} ${plainText(content)}`)
  })
  // Vue would evaluate double braces.
  rules.code_inline = (tokens, at) => `<code v-pre>${escapeHtml(tokens[at]?.content ?? '')}</code>`
  // The words after a block's language are for the tests. A file name among them is shown above the block.
  const renderBlock = rules.fence
  rules.fence = (tokens, at, options, page: PageFacts, renderer) => {
    const token = tokens[at]
    if (token === undefined || renderBlock === undefined) return ''
    const [language = '', ...words] = token.info.split(' ')
    const file = words.find((word) => /^[\w./-]*(?:\.\w+|Dockerfile)$/.test(word))
    token.info = language
    const { copy, copied } = themeWords[languageOf(page.relativePath)]
    const block = renderBlock(tokens, at, options, page, renderer).replace(
      /<button title="[^"]*"/,
      `<button aria-label="${copy}" data-done="${copied}"`,
    )
    if (words.includes('signature')) return `<div class="signature">${block}</div>`
    if (words.includes('playground')) {
      page.playgrounds = (page.playgrounds ?? 0) + 1
      return block + playgroundFrame(token.content, page.relativePath, page.playgrounds)
    }
    return file === undefined ? block : `<div class="file-name">${escapeHtml(file)}</div>${block}`
  }
}

/** Gives each cell of the first table the name of its column, for phones. Returns the table's width in characters. */
function labelCells(tokens: ReturnType<MarkdownRenderer['parse']>): number {
  const labels: string[] = []
  const widths: number[] = []
  let column = 0
  for (const [at, token] of tokens.entries()) {
    if (token.type === 'table_close') break
    if (token.type === 'tr_open') column = 0
    if (token.type !== 'th_open' && token.type !== 'td_open') continue
    const text = plainText(tokens[at + 1]?.content ?? '')
    const label = (labels[column] ??= text)
    if (label !== '') token.attrSet('data-label', label)
    widths[column] = Math.max(widths[column] ?? 0, text.length + 1)
    column++
  }
  return widths.reduce((a, b) => a + b, 0)
}
