/** How a call that stores a file takes over its source. */
import { withSource } from '../../base/held-source.ts'

interface NodeStream {
  on(event: 'error', listener: () => void): unknown
  destroy(): unknown
}

/**
 * Owns a Node stream from the moment of the call, as `pipeline` does. A source that is refused at once is left to its
 * other reader.
 * @throws CardumenError `input-refused`.
 */
export function consuming<Source, Result>(source: Source, store: (held: Source) => Promise<Result>): Promise<Result> {
  return withSource(source, { subject: 'The source of a file' }, async (held) => {
    const stream = source as Partial<NodeStream> | undefined
    if (typeof stream?.on !== 'function' || typeof stream.destroy !== 'function') return await store(held)
    // Streams of other libraries are not held, and may fail before they are read.
    stream.on('error', () => {})
    try {
      return await store(held)
    } catch (error) {
      stream.destroy()
      throw error
    }
  })
}
