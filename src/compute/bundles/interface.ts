/** How rows and calls refer to a module that was packed with its imports. */
import { CardumenError } from '../../base/cardumen-error.ts'
import { checked, objectOf, optional, text, wholeNumber } from '../../kernel/schemas.ts'
import { isDigest } from '../../platform/content-files.ts'
import { contentBytesMax, type ContentReference } from '../../core/contents/interface.ts'

export interface BundleReference extends ContentReference {
  /** The sender's host, the only one where it runs unconfined. Undefined if the system runs on one machine. */
  readonly host?: string | undefined
}

export const bundleReference = objectOf({
  digest: checked('a SHA-256 in hexadecimal', isDigest),
  sizeBytes: wholeNumber(contentBytesMax),
  host: optional(text(4_096)),
})

/** @param obstacle - a sentence. */
export function cannotSend(obstacle: string): CardumenError {
  return new CardumenError('module-differs', `The module cannot be sent: ${obstacle}`, { executed: 'no' })
}
