/** The standard input of a detached program, which its submitter has stored as a file without a path. */
import type { Capability } from '../../../kernel/capabilities/capability.ts'
import { pieceBytesMax } from '../../../files/storage/interface.ts'
import { isOutage } from '../../../files/mount/client.ts'
import type { System } from '../../../system/system.ts'
import { retryCall } from '../../../core/store/retry.ts'

/** During an outage the program waits, as for an empty pipe. */
export async function* storedInput(system: System, file: Capability): AsyncGenerator<Uint8Array> {
  const { member } = system.internals
  const asker = { clock: member.clock, hasLeft: () => member.isClosing || member.endError !== undefined }
  for (let offset = 0; ; offset += pieceBytesMax) {
    const read = (): Promise<Uint8Array> => system.files.read(file, { offset, sizeBytes: pieceBytesMax })
    const piece = await retryCall(asker, { mayRunTwice: true, isWorthAnother: isOutage }, read)
    yield piece
    if (piece.length < pieceBytesMax) return
  }
}
