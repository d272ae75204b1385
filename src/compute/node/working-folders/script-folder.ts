/** Gives a program with a stored script the folder for its copy (`src/compute/node/programs/pinned-script.ts`). */
import type { Processes } from '../../../platform/processes.ts'
import { startOwning } from '../programs/start-owning.ts'
import { scratchFolder } from './scratch-folder.ts'

export function withScriptFolder(start: Processes['start']): Processes['start'] {
  return async (spec, events) => {
    if (spec.executable?.script === undefined) return await start(spec, events)
    const scratch = scratchFolder()
    return await startOwning(
      () => scratch.remove(),
      events,
      (ownEvents) => start({ ...spec, scriptFolder: scratch.path }, ownEvents),
    )
  }
}
