/** The cursor of a search is `TIME/KEY` of the last run that it has passed. */
import { invalidOption } from '../../../base/cardumen-error.ts'
import type { RunEntry, RunPage } from '../../../platform/run-store.ts'

const cursorPattern = /^(\d{1,16}(?:\.\d+)?)\/(.*)$/s

/** @throws CardumenError `option-invalid`. */
export function positionOf(cursor = ''): RunPage['after'] {
  if (cursor === '') return undefined
  const [, time, key] = cursorPattern.exec(cursor) ?? []
  if (key === undefined || !cursor.isWellFormed())
    throw invalidOption('cursor', cursor, 'the cursor of a page, or left out to start the search again')
  return { key, ms: Number(time) }
}

export function cursorAfter({ key, facts }: RunEntry): string {
  return `${facts.atMs}/${key}`
}
