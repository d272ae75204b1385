/**
 * One member's access to files by capability: it creates them, reads them, and tells them from other objects.
 *
 * The member uses the engine and its host's contents directly, so no server has to run. A capability of another port is
 * a file if its server answers `FileService`.
 */
import { Capability } from '../../kernel/capabilities/capability.ts'
import { headKeyOf } from '../../core/naming/directory/client.ts'
import { BasicFileStore } from './file-store.ts'
import type { BasicFiles, Stat } from './interface.ts'
import { recordKeyOf } from './rows.ts'
import { SeenFiles } from './seen-files.ts'
import { FileTree } from './file-tree.ts'
import type { FileStoreParts } from './uploads.ts'

export { MemoryCache } from './access/caches.ts'
export type { RecordOptions } from './file-store.ts'
export { unionOf } from './layering.ts'
export type { Rechecked, Seen, SeenFile, SeenPage, SeenPutOptions } from './seen-files.ts'
export { Assembly, type Part } from './assembly.ts'

export { readBandwidth, setBandwidth } from './copies/repair.ts'
export { evacuate, lostWithout, onlyCopiesOn, type Stranded, strandedOn } from './copies/evacuation.ts'
export { repair, type RepairOptions } from './copies/repair.ts'
export { allWantedCopies, type WantedCopies } from './copies/repair.ts'
export { collect, type CollectedFile, type Fate } from './upkeep/collection-pass.ts'
export { conflictNameOf, conflictPrefix, recordConflict, remainingConflicts } from './conflicts.ts'
export { readFolderTimes } from './read-folder-times.ts'
export { noteRemoval, pauseMsMin as removalPauseMsMin } from './upkeep/discarded-earlier.ts'
export { flatten } from './upkeep/flatten.ts'
export { splitLinks } from './upkeep/split-links.ts'
export { type FolderSize, type FolderSizes, totalBytesOf } from './upkeep/folder-history.ts'
export { freeSpace, setCapacity, Space, type SpaceFigures } from './upkeep/space.ts'
export { forgetRepair, readShortage, setGraceMs } from './upkeep/rows.ts'
export { type Distribution, usageOf } from './upkeep/file-usage.ts'

export class FileStore extends BasicFileStore {
  readonly #parts: FileStoreParts
  #seen: SeenFiles | undefined

  constructor(parts: FileStoreParts) {
    super(parts)
    this.#parts = parts
  }

  /** Only for the member of a mount. */
  get seen(): SeenFiles {
    return (this.#seen ??= new SeenFiles(this, this.#parts))
  }

  below(root: () => Capability, hashes = true): BasicFiles {
    return new FileTree(this, root, hashes)
  }
}

/** The key of a row that exists as long as the file or folder does. */
export function ownerKeyOf({ kind, capability }: Stat): string {
  const { object } = Capability.partsOf(capability)
  return kind === 'file' ? recordKeyOf(object) : headKeyOf(object)
}
