/**
 * A *wake hash* is a hash of something that a process may wait for. A recorded commit has its wake hashes, and a collision only
 * wakes a process early. Wake hashes are stored, so they must not change. Their columns are named `mark` and `marks`.
 */

/** A process is notified of wake hashes on the channel with this prefix and its writer's id. */
export const channelPrefix = 'cardumen_'

/** These offsets are added to the wake hash of a run, which itself says that the run has a new version. */
export const endOffset = 1
export const removalOffset = 2
/** Some queue has recorded an ending. */
export const endingHash = 7

const firstHash = 0x81_1c_9d_c5 | 0

/** The upper 30 bits of FNV-1a over the UTF-16 units. */
export function wakeHashOf(text: string): number {
  return hashed(firstHash, text) & ~3
}

export function partHashOf(key: string, name: string): number {
  return hashed(hashed(hashed(firstHash, key), '\0'), name) & ~3
}

/** A worker of the module may get a run. */
export function workHashOf(module: string): number {
  return hashed(hashed(firstHash, '\0'), module) & ~3
}

function hashed(before: number, text: string): number {
  let hash = before
  for (let index = 0; index < text.length; index++) hash = Math.imul(hash ^ text.charCodeAt(index), 0x01_00_01_93)
  return hash
}
