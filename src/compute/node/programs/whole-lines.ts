/** Cuts an output at the ends of its lines, so that several can be written to one stream without mixing within a line. */

/** A longer line is passed on in parts, so that an output without line breaks does not fill the memory. */
export const lineBytesMax = 1_048_576
const lineFeed = 10

/** A last line without a line break gets one. */
export async function* wholeLines(output: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
  let held: Uint8Array[] = []
  let heldBytes = 0
  let isInLine = false
  for await (const chunk of output) {
    if (chunk.length === 0) continue
    isInLine = chunk.at(-1) !== lineFeed
    const end = chunk.lastIndexOf(lineFeed) + 1 || (heldBytes + chunk.length > lineBytesMax ? chunk.length : 0)
    if (end > 0) {
      yield Buffer.concat([...held, chunk.subarray(0, end)])
      held = []
      heldBytes = 0
    }
    held.push(chunk.subarray(end))
    heldBytes += chunk.length - end
  }
  if (isInLine) yield Buffer.concat([...held, Uint8Array.of(lineFeed)])
}
