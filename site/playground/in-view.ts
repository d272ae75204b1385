/** Does what `position: sticky` would, which has no effect in a frame that is as high as its contents. */
import type { RefObject } from 'preact'
import { useLayoutEffect, useRef } from 'preact/hooks'
import { page } from './address.ts'

const marginPx = 4

/** While `isOn`, the element stays on the screen as long as its frame is. */
export function useInView<Shown extends HTMLElement>(isOn: boolean): RefObject<Shown | null> {
  const ref = useRef<Shown>(null)
  useLayoutEffect(() => {
    const element = ref.current
    if (!isOn || element === null) return undefined
    const place = (): void => {
      element.style.translate = ''
      const frameTop = frameElement?.getBoundingClientRect().top ?? 0
      const header = page.document.querySelector('header')?.getBoundingClientRect().bottom ?? 0
      const { top, bottom } = element.getBoundingClientRect()
      const whole = document.body.getBoundingClientRect()
      const down = Math.min(header + marginPx - frameTop - top, whole.bottom - bottom)
      const up = Math.max(page.innerHeight - marginPx - frameTop - bottom, whole.top - top)
      const shift = down > 0 ? down : Math.min(0, up)
      element.style.translate = `0 ${shift}px`
      element.toggleAttribute('data-floating', shift !== 0)
    }
    const ending = new AbortController()
    const sizes = new ResizeObserver(place)
    for (const each of [element, document.body]) sizes.observe(each)
    for (const event of ['scroll', 'resize']) page.addEventListener(event, place, { signal: ending.signal })
    addEventListener('pagehide', ({ persisted }) => persisted || ending.abort(), { signal: ending.signal })
    place()
    return () => {
      ending.abort()
      sizes.disconnect()
      element.style.translate = ''
      element.removeAttribute('data-floating')
    }
  }, [isOn])
  return ref
}
