/** The Node that this package needs. */
import process from 'node:process'

/** `engines` of package.json repeats it for npm and for the commands of a checkout, and a test compares the two. */
const oldestNode = '26'

export const nodeRange = `>=${oldestNode}`

/** Says what to install, or is undefined if this Node is new enough. */
export function nodeRefusal(version: string = process.versions.node): string | undefined {
  if (numberOf(version) >= numberOf(oldestNode)) return undefined
  return `cardumen needs Node ${oldestNode} or later; this is Node ${version}. Install a newer one from https://nodejs.org.`
}

/**
 * An older SQLite can damage a database when the write-ahead log restarts. Linux distributions build Node with their own
 * SQLite, which may be older than the one that ships with Node.
 */
export function isSqliteSound(version: string): boolean {
  return numberOf(version) >= numberOf('3.51.3')
}

function numberOf(version: string): number {
  const [major = 0, minor = 0, patch = 0] = version.split('.').map((part) => Number.parseInt(part, 10))
  return major * 1e6 + minor * 1e3 + patch
}
