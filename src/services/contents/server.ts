/** Gives members of other hosts access to this host's large values. Callers never choose a file's name. */
import { toHex } from '../../base/bytes.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Handlers } from '../../kernel/service.ts'
import { readContent } from '../../platform/content-files.ts'
import type { Contents } from './client.ts'
import type { contentOperations } from './interface.ts'

const digestBytes = 32
const nothing = new Uint8Array(0)

export function contentHandlers(contents: Contents): Handlers<typeof contentOperations> {
  const { files } = contents
  return {
    async putContent(bytes) {
      await contents.write(await files.digestOf(bytes), bytes)
      return nothing
    },
    async getContent(digest) {
      if (digest.length !== digestBytes)
        throw new CardumenError('input-refused', `A digest has ${digestBytes} bytes, not ${digest.length}.`)
      return (await readContent(files, toHex(digest))) ?? nothing
    },
    async missingContents(digests) {
      const found = await Promise.all(digests.map((digest) => files.has(digest)))
      return digests.filter((_, index) => found[index] === false)
    },
  }
}
