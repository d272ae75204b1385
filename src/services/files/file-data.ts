/** The forms in which a caller gives the contents of a file. */

/** A `Blob` or a `File`. */
interface BlobLike {
  readonly size: number
  stream(): unknown
}

export type FileData = string | Uint8Array | ArrayBuffer | BlobLike | Iterable<Uint8Array> | AsyncIterable<Uint8Array>

export function isBlob(value: unknown): value is BlobLike {
  const blob = value as Partial<BlobLike> | null | undefined
  return typeof blob?.size === 'number' && typeof blob.stream === 'function'
}
