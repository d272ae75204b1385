/**
 * Has the oldest worker report undos that became owed in another's commit: that of a thin client, which has no hooks and
 * calls no worker, or that of a child. The notice is part of that commit, and stays until a worker is alive.
 */
import { reportAs } from '../../../base/background-errors.ts'
import { coalesced } from '../../../base/coalesced.ts'
import type { Signal } from '../../../base/signal.ts'
import { attempt } from '../../../base/thrown.ts'
import { asRead, entriesOf } from '../../../kernel/engine-rows.ts'
import { watchFromNow } from '../../../kernel/follow-prefix.ts'
import type { Participant } from '../../../core/store/participant.ts'
import { retryInBackground } from '../../../core/store/retry.ts'
import { decodeRow, encodeRow } from '../../../core/store/row-formats.ts'
import { noChange, type RunChange } from '../state/run-transactions.ts'
import type { RunRow, StoredRun } from '../state/rows.ts'
import { newlyOwed } from './owed-undos.ts'

export const noticePrefix = 'durable/owed/'

/** It has a copy of the row, since the run may be replaced before the report. The copy lists only the new undos. */
type Notice = Pick<StoredRun, 'key' | 'row'>

/** The change to commit with `row`, which replaces that of `run`. */
export function noticeOfOwed(run: StoredRun, row: RunRow): RunChange {
  const owedUndos = newlyOwed(row, run.row)
  if (owedUndos.length === 0) return noChange
  const notice: Notice = { key: run.key, row: { ...row, owedUndos, tail: [] } }
  const key = `${noticePrefix}${run.version}/${run.key}`
  return { conditions: [], then: [{ kind: 'put', key, value: encodeRow(notice) }] }
}

/**
 * Runs until the signal aborts. If two members do this at once, only one of them gets each notice.
 * @param onPass - called when the notices that were there at the start are taken.
 */
export function takeOwedNotices(
  { engine, clock }: Participant,
  signal: Signal,
  onNotice: (notice: Notice) => void,
  onPass: () => void,
): void {
  const takeAll = async (): Promise<void> => {
    for await (const entry of entriesOf(engine, noticePrefix)) {
      if (signal.aborted) return
      const { key } = entry
      const notice = attempt(() => decodeRow(entry) as Notice)
      const { succeeded } = await engine.transact({ conditions: [asRead(key, entry)], then: [{ kind: 'delete', key }] })
      if (succeeded && notice !== undefined) onNotice(notice)
    }
  }
  const onError = reportAs(engine, 'report owed undos')
  const look = coalesced(() => retryInBackground(clock, signal, takeAll), onError)
  retryInBackground(clock, signal, () =>
    watchFromNow(engine, noticePrefix, signal, {
      onListing: (entries) => {
        if (entries.length > 0) void look().then(onPass)
        else onPass()
      },
      onChange: ({ kind }) => {
        if (kind === 'put') void look()
      },
    }),
  )
    .catch(onError)
    .finally(onPass)
}
