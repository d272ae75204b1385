/** Ties a resource, such as a scratch folder or a port, to the life of a child process. */
import type { ChildProcess, ProcessEvents } from '../../../platform/processes.ts'

/** Calls `free` if the start fails, or else just before the child's exit is reported. */
export async function startOwning(
  free: () => void,
  events: ProcessEvents,
  start: (events: ProcessEvents) => Promise<ChildProcess>,
): Promise<ChildProcess> {
  try {
    return await start({
      onOutput: (stream, chunk) => events.onOutput(stream, chunk),
      onInputDrain: () => events.onInputDrain(),
      ...(events.onFault !== undefined && { onFault: events.onFault }),
      onExit(status, failure) {
        free()
        events.onExit(status, failure)
      },
    })
  } catch (error) {
    free()
    throw error
  }
}
