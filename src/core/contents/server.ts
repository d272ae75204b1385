/** Gives members of other hosts access to this host's contents. Callers never choose a file's name. */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Handlers } from '../../kernel/service.ts'
import type { Condition } from '../../platform/engine.ts'
import type { contentOperations } from '../members/content-operations.ts'
import type { Contents } from './client.ts'
import { blockCountOf, contentBytesMax } from './interface.ts'

const digestBytes = 32
const nothing = new Uint8Array(0)

export function contentHandlers(contents: Contents): Handlers<typeof contentOperations> {
  const { files, local } = contents
  return {
    async putContent(bytes) {
      await contents.write(await files.digestOf(bytes), bytes)
      return nothing
    },
    async getContent(asked) {
      if (asked.length !== digestBytes)
        throw new CardumenError('input-refused', `A digest has ${digestBytes} bytes, not ${asked.length}.`)
      const digest = asked.toHex()
      const { sizeBytes } = (await files.stat(digest)) ?? {}
      if (sizeBytes !== undefined && sizeBytes > contentBytesMax) return nothing
      const bytes = await local.readWhole(digest, sizeBytes)
      return bytes instanceof Uint8Array ? bytes : nothing
    },
    missingContents: (digests) => local.missing(digests),
    async getContentBlock({ index, ...reference }) {
      if (index >= blockCountOf(reference.sizeBytes))
        throw new CardumenError('input-refused', `A content of ${reference.sizeBytes} bytes has no block ${index}.`)
      await using copy = await local.open(reference)
      return (await copy?.block(index)) ?? nothing
    },
    contentSpace: () => files.freeBytes(),
    checkContent: (digest, { signal }) => local.check(digest, signal),
    fetchContent: ({ digest, sizeBytes, ...options }, { signal }) =>
      contents.pull({ digest, sizeBytes }, { ...options, signal }),
    collectContents: (requestId) => contents.collectFor(requestId),
    dropContent: ({ digest, fence }) => contents.drop(digest, fence as readonly Condition[]),
  }
}
