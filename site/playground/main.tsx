/**
 * Starts a playground. Each has a frame of its own in a page of the site, so the console's styles and its choice of a
 * language apply to nothing else.
 */
import { render } from 'preact'
import { givenRun, link, linkedRun, page } from './address.ts'
import { frameRoot } from './frame.ts'
import { type KeptRun, keepRun, keptRun } from './kept-runs.ts'
import type { Run } from './messages.ts'
import { Playground } from './playground.tsx'
import { Session } from './session.ts'

const root = frameRoot()
let session: Session | undefined
let openings = 0

// A link to a run can also be pasted into a page that is already open.
const leaving = new AbortController()
page.addEventListener('hashchange', () => void open(), { signal: leaving.signal })
addEventListener('pagehide', ({ persisted }) => persisted || leaving.abort())
void open()

async function open(): Promise<void> {
  const linked = await linkedRun().catch((error: Error) => error)
  if (linked === undefined && session !== undefined) return
  session?.close()
  const run = linked instanceof Error ? undefined : startOf(linked)
  const waiting = run?.isWaiting === true ? run : undefined
  const opened = new Session(waiting === undefined && run !== undefined ? run : givenRun)
  const key = ++openings
  const show = (): void => render(<Playground key={key} session={opened} linked={waiting} />, root)
  session = opened
  show()
  if (linked instanceof Error) opened.error = linked.message
  else if (waiting === undefined) await opened.change(() => ({}))
  if (session !== opened) return
  // Only what the student does changes the URL, which may hold the run of another playground.
  let shown: Run = opened.run
  if (run !== undefined) keepRun(waiting ?? shown)
  if (run !== undefined && page.location.hash === '') link(waiting ?? shown)
  opened.onChange = () => {
    if (opened.run !== shown) {
      shown = opened.run
      keepRun(shown)
      link(shown)
    }
    show()
  }
  show()
  if (linked !== undefined) frameElement?.scrollIntoView()
}

function startOf(linked: Run | undefined): KeptRun | undefined {
  if (linked === undefined) return keptRun()
  return linked.code === undefined ? linked : { ...linked, isWaiting: true }
}
