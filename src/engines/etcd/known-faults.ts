/** Faults of etcd itself that Cardumen cannot work around, by version. */

/** The first patch release of each line that has the fix. */
const fixedIn: Readonly<Record<string, number>> = { '3.4': 31, '3.5': 13 }

/**
 * Whether a leader that was stopped for longer than a lease may, when it continues, revoke leases that its successor has
 * renewed meanwhile: https://github.com/etcd-io/etcd/issues/15247.
 */
export function revokesLiveLeases(version: string): boolean {
  const [, line = '', patch] = /(\d+\.\d+)\.(\d+)/.exec(version) ?? []
  return Number(patch) < (fixedIn[line] ?? 0)
}
