/** Finds the hosts that fail the items of a sweep while other hosts do not, as when one lacks a library. */

/** How the starts of a sweep's items have ended on one host. It is stored with the tally. */
export interface HostRecord {
  readonly host: string
  done: number
  /** The items that have failed there since its last success. */
  failedInRow: number
}

export interface FailingHost {
  readonly host: string
  readonly count: number
}

/** Where an ended item has run. `succeededOn` is unset if it has failed. */
export interface ItemHosts {
  readonly succeededOn?: string | undefined
  readonly failedOn?: readonly string[] | undefined
}

const failuresInRowMin = 3
/** A host that has had a success is more likely to have met several bad items. */
const failuresAfterSuccessMin = 10
/** The list is part of a run's progress, whose size is limited. */
const namedHostsMax = 8

export function countHosts(records: HostRecord[], { succeededOn, failedOn = [] }: ItemHosts): void {
  // An item that fails wherever it runs says nothing about a host.
  if (succeededOn === undefined && failedOn.length > 1) return
  for (const host of failedOn) recordOf(records, host).failedInRow++
  if (succeededOn === undefined) return
  const record = recordOf(records, succeededOn)
  record.done++
  record.failedInRow = 0
}

export function failingHostsOf(records: readonly HostRecord[]): FailingHost[] {
  if (!records.some(({ done, failedInRow }) => done > 0 && failedInRow < failuresInRowMin)) return []
  return records
    .filter(({ done, failedInRow }) => failedInRow >= (done === 0 ? failuresInRowMin : failuresAfterSuccessMin))
    .slice(0, namedHostsMax)
    .map(({ host, failedInRow }) => ({ host, count: failedInRow }))
}

function recordOf(records: HostRecord[], host: string): HostRecord {
  const known = records.find((record) => record.host === host)
  if (known !== undefined) return known
  const record = { host, done: 0, failedInRow: 0 }
  records.push(record)
  return record
}
