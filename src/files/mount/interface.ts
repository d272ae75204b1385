/** What the rules of a mount need of their host: its kernel, its processes and a local disk. Node and the simulator provide them. */
import type { Clock } from '../../platform/clock.ts'

/** The type bits of a mode. They are the same on every Linux. */
export const fileTypes = {
  pipe: 0o010000,
  folder: 0o040000,
  file: 0o100000,
  symbolicLink: 0o120000,
  socket: 0o140000,
} as const

/** The session of a process, followed by the other sessions of its ancestors. */
export type Sessions = readonly [own: number, ...above: number[]]

/** The process behind a request. One mount serves many programs, and its rules hold for each of them. */
export interface Caller {
  readonly pid: number
  readonly name: string
  readonly group: number
  /** Its own id, and those of its ancestors. */
  readonly ancestry: readonly number[]
  readonly sessions: Sessions
  /** Set for a request of a detached program. */
  readonly waiter?: Waiter | undefined
}

/** A request that waits for the end of an outage; see `outlast-outages.ts`. */
export interface Waiter {
  readonly clock: Clock
  /** False once the member has ended. The program then starts again from what was stored. */
  isMember(): boolean
  /** False once the process was killed. */
  isWaiting(): boolean
  onDelay(reason: string): void
}

/** Two processes count as one program if they share a session, or the session of one has started the other. */
export function isSameProgram(one: Sessions, other: Sessions): boolean {
  return one.includes(other[0]) || other.includes(one[0])
}

/** The operating system, which caches names, attributes and pages. */
export interface Kernel {
  /** False if the kernel does not have the inode yet. */
  dropAttributes(id: number): boolean
  dropPages(id: number): Promise<unknown>
  /** Makes the kernel look up a path of the mount. It then knows a moved folder by that path. */
  lookUp?(path: string): Promise<unknown>
  /** Whether the file with this inode number is the standard output or error of a process. */
  isOutputOf(pid: number, number: number): Promise<boolean>
}

/** A local file. What it is given outlasts a kill, and after `sync` a power cut. On a full disk, errors have the code ENOSPC. */
export interface Journal {
  sizeBytes(): number
  /** Returns the number of bytes, which is short only at the end of the file. */
  read(position: number, target: Uint8Array): number
  write(position: number, bytes: Uint8Array): void
  truncate(sizeBytes: number): void
  sync(): void
  /** Removes its name. It stays usable until it is closed. */
  unlink(): void
  close(): Promise<void>
}

/** The local folder with the journals of one mount. It outlives the mount. */
export interface SpoolFolder {
  /** For messages. */
  readonly path: string
  create(writer: string, number: number): Journal
  /** Runs a small write, and frees reserved room for it if the disk is full. */
  withReserve(write: () => void): void
  /** Records for `status` why a writer's journals are not stored. Undefined withdraws that. */
  explain(writer: string, why: string | undefined): void
  /** Adopts the journals of the ended mounts that had the same root. */
  takeOver(): Journal[]
  close(): void
}

/** The folders of /system. `read` resolves to undefined if there is no such file. */
export type StatusFolders = Readonly<
  Record<string, { list(): Promise<string[]>; read(name: string): Promise<string | undefined> }>
>

export interface UnstoredDetails {
  /** The path under which the changes were stored instead. */
  readonly conflict?: string | undefined
  /** For each process that wrote the changes, its session and those of its ancestors. */
  readonly authors?: readonly (readonly number[])[] | undefined
  /** True if the changes only added to a file that was removed. A local disk would lose them too. */
  readonly isRemovedLog?: boolean | undefined
  /** True for a conflict that does not fail its program. */
  readonly isTolerated?: boolean | undefined
}

/** What a mount reports besides its answers. */
export interface MountEvents {
  /** Whether a conflict on this file is only reported. Its program then gets no error, and is not held back. */
  readonly toleratesConflict?: (path: string) => boolean
  /** Called before the program gets the error, which most programs ignore. */
  readonly onUnstored: (path: string, why: string, details: UnstoredDetails) => void
  /** Called when changes that had failed are stored, or their file is removed. */
  readonly onSettled: (path: string) => void
  /** Called every few seconds while the start or the end of the mount waits for a transfer. */
  readonly onWaiting: () => void
  /** Called while an outage delays a supervised program. */
  readonly onDelay: (sessions: Sessions, reason: string) => void
}
