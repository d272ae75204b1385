/**
 * Hashes database keys and their prefixes. A process can *watch* a prefix to be told of changes below it. By comparing
 * these short hashes, it finds out cheaply that a commit concerns none of its watches.
 *
 * A key is a path, whose *segments* are separated by slashes. Its *topic* is its first two segments.
 */

/** The length of the first `count` segments with their slashes; 0 if the key has fewer slashes. */
export function segmentsLength(key: string, count: number): number {
  let length = key.indexOf('/') + 1
  for (let left = count - 1; left > 0 && length > 0; left--) length = key.indexOf('/', length) + 1
  return length
}

/** The first two segments of a key, or as many as it has, with their slashes. */
export function topicOf(key: string): string {
  return key.slice(0, segmentsLength(key, 2) || segmentsLength(key, 1))
}

/** 16 bits of FNV-1a over the first UTF-16 units. Processes of different releases compare it, so it must not change. */
export function hashOf(key: string, length: number = key.length): number {
  let hash = 0x81_1c_9d_c5
  for (let index = 0; index < length; index++) hash = Math.imul(hash ^ key.charCodeAt(index), 0x01_00_01_93)
  return (hash ^ (hash >>> 16)) & 0xff_ff
}
