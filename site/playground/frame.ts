/** Makes a frame look like a part of the page around it. */
import { steadyPointer } from './steady-pointer.ts'
import { warnOfUnsavedWork } from './tab-memory.ts'

/** Returns the element to fill. The frame takes its height. */
export function frameRoot(): HTMLElement {
  const root = document.body.appendChild(document.createElement(frameElement === null ? 'main' : 'div'))
  new ResizeObserver(() => {
    ;(frameElement as HTMLElement | null)?.style.setProperty('height', `${root.offsetHeight}px`)
  }).observe(root)
  steadyPointer(root)
  if (frameElement === null) warnOfUnsavedWork(window)
  else followTheme(parent.document.documentElement)
  return root
}

/** The console's styles follow the system's theme, but the site has a switch for it. */
function followTheme(site: HTMLElement): void {
  const darkRules = [...(document.styleSheets[0]?.cssRules ?? [])]
    .filter((rule) => rule instanceof CSSMediaRule)
    .filter(({ media }) => media.mediaText.includes('dark'))
  const follow = (): void => {
    const isDark = site.classList.contains('dark')
    document.documentElement.style.colorScheme = isDark ? 'dark' : 'light'
    for (const { media } of darkRules) media.mediaText = isDark ? 'all' : 'not all'
  }
  new MutationObserver(follow).observe(site, { attributeFilter: ['class'] })
  follow()
}
