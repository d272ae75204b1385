/** The forms in which a caller gives the contents of a file. */

/** A `Blob` or a `File`. */
export interface BlobLike {
  arrayBuffer(): Promise<ArrayBuffer>
  stream(): unknown
}

/** The contents of a file. Text is stored as UTF-8. */
export type FileData = string | Uint8Array | ArrayBuffer | BlobLike | Iterable<Uint8Array> | AsyncIterable<Uint8Array>

export function isBlob(value: unknown): value is BlobLike {
  const blob = value as Partial<BlobLike> | null | undefined
  return typeof blob?.arrayBuffer === 'function' && typeof blob.stream === 'function'
}
