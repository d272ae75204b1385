/** Starts the frame of the exercise that its query names. The statement is in the page around it. */
import { render } from 'preact'
import { language } from '../../src/console/page/page-language.ts'
import { ExercisePanel } from './exercise-panel.tsx'
import { frameRoot } from './frame.ts'
import type { Sheet } from './grader-messages.ts'
import { fetchText } from './runner.ts'

const root = frameRoot()
open().catch(({ message }: Error) => render(<p class="notice bad">{message}</p>, root))

async function open(): Promise<void> {
  const name = new URLSearchParams(location.search).get('exercise') ?? ''
  const sheet = JSON.parse(await fetchText(`${language}/exercise/${encodeURIComponent(name)}.json`)) as Sheet
  render(<ExercisePanel sheet={sheet} />, root)
}
