/** What the command line and the console call a release of durable code, and its state. */
import type { VersionInUse } from '../work/runs/read/inspect.ts'

const digestCharactersShown = 8

export function releaseNameOf({ release, version }: VersionInUse): string {
  return release ?? (version.slice(0, digestCharactersShown) || 'unknown')
}

export function releaseStateOf({
  members,
  failing,
  isCurrent,
  hasBundle,
}: VersionInUse): 'current' | 'alive' | 'fails to load' | 'bundle' | 'gone' {
  if (members.length === 0) return hasBundle ? 'bundle' : 'gone'
  return failing.length === members.length ? 'fails to load' : isCurrent ? 'current' : 'alive'
}
