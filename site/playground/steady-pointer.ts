/** Keeps a click from reaching another control than the one that the student has aimed at. */
import { page } from './address.ts'

export function steadyPointer(root: HTMLElement): void {
  ignoreSecondClicks()
  holdPressedGroup(root)
}

/** The second click of a double click counts only for a tool that is still the same, such as Undo. */
function ignoreSecondClicks(): void {
  let first: { readonly button: Element | null; readonly text: string | undefined } | undefined
  const onClick = (event: MouseEvent): void => {
    const button = (event.target as Element).closest('button')
    if (event.detail <= 1) first = { button, text: button?.textContent }
    if (event.detail <= 1 || button === null) return
    if (button !== first?.button || button.textContent !== first.text || button.matches('.once, .board *'))
      event.stopPropagation()
  }
  addEventListener('click', onClick, { capture: true })
}

/** When something above the pressed group grows or shrinks, the page scrolls by as much. */
function holdPressedGroup(root: HTMLElement): void {
  let held: { readonly group: Element; top: number } | undefined
  const hold = ({ target }: Event): void => {
    const group = (target as Element).closest('[role=group], .tools')
    held = group === null ? undefined : { group, top: group.getBoundingClientRect().top + scrollY }
  }
  addEventListener('pointerdown', hold)
  addEventListener('keydown', () => (held = undefined))
  new MutationObserver(() => {
    if (held?.group.isConnected !== true) return
    const { top, height } = held.group.getBoundingClientRect()
    const shift = top + scrollY - held.top
    const topInPage = top - shift + (frameElement?.getBoundingClientRect().top ?? 0)
    held.top += shift
    if (shift !== 0 && topInPage + height > 0 && topInPage < page.innerHeight)
      page.scrollBy({ top: shift, behavior: 'instant' })
  }).observe(root, { subtree: true, childList: true, characterData: true })
}
