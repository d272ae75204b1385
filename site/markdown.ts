/** Reads the structure of a page with patterns, for the search and the API reference, which need no rendered site. */

export interface Passage {
  readonly heading: string
  readonly anchor: string
  /** The Markdown up to the next heading. */
  readonly text: string
}

export const codeBlocks = /^ *(`{3,})(.*)\n([^]*?)^ *\1$/gm

/** The anchor that GitHub gives a heading, so that the same links work in the repository. */
export function anchorOf(title: string): string {
  return title
    .toLowerCase()
    .replace(/[^\p{L}\p{N} _-]/gu, '')
    .replaceAll(' ', '-')
}

/** Returns a function to call with each heading of a page in turn. It numbers repeated anchors. */
export function pageAnchors(): (heading: string) => string {
  const counts = new Map<string, number>()
  return (heading) => {
    const anchor = anchorOf(heading)
    const count = counts.get(anchor) ?? 0
    counts.set(anchor, count + 1)
    return count === 0 ? anchor : `${anchor}-${count}`
  }
}

/** Divides a page at its headings. The first is its title. */
export function passagesOf(page: string): readonly Passage[] {
  const headings = [...page.replace(codeBlocks, (block) => ' '.repeat(block.length)).matchAll(/^#+ (.+)$/gm)]
  const nextAnchor = pageAnchors()
  return headings.map(({ 0: line, 1: written = '', index }, at) => {
    const heading = plainText(written)
    return { heading, anchor: nextAnchor(heading), text: page.slice(index + line.length, headings[at + 1]?.index) }
  })
}

export function plainText(markdown: string): string {
  return markdown
    .replace(/^ *`{3,}.*$|^\|[-|: ]+$|<!--.*?-->|<\/?(?:details|summary)>|^\||^- /gm, '')
    .replace(/!?\[([^\]]*)\]\([^)]*\)/g, '$1')
    .replace(/[`*]/g, '')
    .replace(/ \|(?=\s)/g, ' ·')
    .replace(/\s+/g, ' ')
    .trim()
}

/** The targets of the links and pictures outside of code. */
export function linksOf(markdown: string): readonly string[] {
  const prose = markdown.replace(codeBlocks, '').replace(/(`+).+?\1/g, '')
  return [...prose.matchAll(/\]\(([^)\s]+)\)/g)].map(([, target = '']) => target)
}

/** The path of a page in a browser, relative to the site's base. */
export function addressOf(route: string): string {
  return route.replace(/(?<=^|\/)index\.md$/, '').replace(/\.md$/, '.html')
}
