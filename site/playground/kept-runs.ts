/**
 * The runs of this frame, which its tab remembers for both languages. The URL holds only one run, and loses it at the
 * next link.
 */
import { page } from './address.ts'
import type { Run } from './messages.ts'
import { tabMemory } from './tab-memory.ts'

export interface KeptRun extends Run {
  /** Its code comes from a link, and must not run before a click. */
  readonly isWaiting?: boolean
}

const runs = tabMemory<KeptRun>(page, 'run')
const frame = page.location.pathname.replace(/(?:\.e[ns])?(?:\.html)?$/, '') + location.search

/** Returns the frame's last run, or the last one of an algorithm that the student has played. */
export function keptRun(algorithm = ''): KeptRun | undefined {
  return runs.get(`${frame}#${algorithm}`)
}

export function keepRun(run: KeptRun): void {
  runs.set(`${frame}#`, run)
  if (run.isWaiting !== true) runs.set(`${frame}#${algorithmOf(run)}`, run)
}

export function algorithmOf({ variant }: Run): string {
  return variant.split(',')[0] ?? ''
}
