/** The member's end of the socket on which a program reports its uncaught errors (`report-faults.ts`). */
import type { Duplex } from 'node:stream'
import { faultCharactersMax, type ProcessEvents, type UncaughtError } from '../../../platform/processes.ts'

export const continueByte = 1
const endByte = 0
/** Three texts, in which JSON may need six characters for one. */
const lineCharactersMax = 20 * faultCharactersMax

/** A program sends its next report only after the answer. Anything else that it writes there is dropped. */
export function answerFaults(socket: Duplex, onFault: NonNullable<ProcessEvents['onFault']>): void {
  let line = ''
  let isAnswering = false
  const answer = async (fault: UncaughtError | undefined): Promise<void> => {
    isAnswering = true
    const verdict = fault && (await onFault(fault))
    isAnswering = false
    if (socket.writable && !socket.writableNeedDrain)
      socket.write(Uint8Array.of(verdict === 'continue' ? continueByte : endByte))
  }
  socket.setEncoding('utf8').on('data', (text: string) => {
    if (isAnswering) return
    line += text
    if (!text.endsWith('\n') && line.length <= lineCharactersMax) return
    void answer(faultIn(line))
    line = ''
  })
}

/** The handler's schema checks the error. */
function faultIn(line: string): UncaughtError | undefined {
  try {
    const { kind, error } = JSON.parse(line) as UncaughtError
    return ['uncaught-exception', 'unhandled-rejection'].includes(kind) ? { kind, error } : undefined
  } catch {
    return undefined
  }
}
