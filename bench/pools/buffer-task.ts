/** A task that does no work, so that only passing its large argument is measured. */
export function lengthOf(buffer: ArrayBuffer | SharedArrayBuffer): number {
  return buffer.byteLength
}
