/**
 * The Node that this package asks for, and the older ones on which programs of earlier releases must still start.
 *
 * Only Node's own SQLite needs a recent one. Before 24.15 and 25.9, Node stores an empty value as NULL, and its
 * SQLite can damage a database when the write-ahead log restarts (fixed in SQLite 3.51.3). `cardumen/threads` runs on
 * any Node 24, and all else also on 22.18. Node 23 ended without some of what 22.18 has.
 */
import process from 'node:process'

const oldestMinors: Readonly<Record<number, number>> = { 24: 15, 25: 9 }
const majorMin = 24

export const nodeNeeded = 'Node 26 or later'
/** The same, as npm writes it. */
export const nodeRange = '>=26'

export function canRunMembers(version: string): boolean {
  const [major = 0, minor = 0] = version.split('.').map(Number)
  return major >= majorMin || (major === 22 && minor >= 18)
}

export function canStoreInSqlite(version: string): boolean {
  const [major = 0, minor = 0] = version.split('.').map(Number)
  return major >= majorMin && minor >= (oldestMinors[major] ?? 0)
}

/** Linux distributions build Node with their own SQLite, which may be older than the one that ships with Node. */
export function isSqliteSound(version: string): boolean {
  const [major = 0, minor = 0, patch = 0] = version.split('.').map(Number)
  return major * 1e6 + minor * 1e3 + patch >= 3_051_003
}

export function canRunThreads(version: string): boolean {
  return Number.parseInt(version, 10) >= majorMin
}

/** The error message shown on an unsupported Node. */
export function nodeRefused(): string {
  return `cardumen needs ${nodeNeeded}; this is Node ${process.versions.node}. Install a newer one from https://nodejs.org.`
}
