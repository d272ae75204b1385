/** The operations with which members exchange the bytes of files and large values. `core/contents` carries them out. */
import { bytes, checked, listOf, objectOf, oneOf, optional, text, truth, wholeNumber } from '../../kernel/schemas.ts'
import { isDigest } from '../../platform/content-files.ts'
import { keyBytesMax } from '../../platform/engine.ts'

/** The unit in which larger contents are verified, and sent between hosts. */
export const blockBytes = 1_048_576

export const digestsPerCallMax = 1_000

const anyDigest = checked('a SHA-256 in hexadecimal', isDigest)

export const digests = listOf(anyDigest, digestsPerCallMax)

export const reference = { digest: anyDigest, sizeBytes: wholeNumber() }

const fenceConditionsMax = 16

const condition = objectOf({
  kind: oneOf('absent', 'present', 'revision', 'value'),
  key: text(keyBytesMax),
  equals: optional(checked('a revision or bytes', (value) => typeof value === 'number' || value instanceof Uint8Array)),
})

/** These are part of the `member` service, so that every member offers them without another row in the engine. */
export const contentOperations = {
  /** Writes the bytes to the folder of the member's host. */
  putContent: { right: 'modify', raw: true, idempotent: true },
  /** Takes the 32 bytes of a digest. Answers with no bytes if the host has no intact copy. */
  getContent: { right: 'read', raw: true, idempotent: true },
  /** Answers with the digests for which the host has no file. */
  missingContents: { right: 'read', input: digests, output: digests, idempotent: true },
  // Members of the previous version lack the operations below.
  /** Answers with a verified block, or with no bytes if the host has none. */
  getContentBlock: {
    right: 'read',
    input: objectOf({ ...reference, index: wholeNumber() }),
    output: bytes(blockBytes),
    idempotent: true,
  },
  /** Answers with the free bytes on the host's disk. */
  contentSpace: { right: 'read', output: wholeNumber(), idempotent: true },
  checkContent: { right: 'read', input: anyDigest, output: oneOf('intact', 'damaged', 'missing'), idempotent: true },
  /** `from` is the address of the member to ask first. */
  fetchContent: {
    right: 'modify',
    input: objectOf({ ...reference, bytesPerSecond: optional(wholeNumber()), from: optional(text(512)) }),
    idempotent: true,
  },
  dropContent: {
    right: 'modify',
    input: objectOf({ digest: anyDigest, fence: listOf(condition, fenceConditionsMax) }),
    output: truth(),
  },
  /** Removes the host's files that have no reference. Takes an id, for which each folder is read only once. */
  collectContents: { right: 'modify', input: text(64), idempotent: true },
} as const
