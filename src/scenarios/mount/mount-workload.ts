/** What the scenario `mount` shares with its workloads. Paths begin at the home folder, which both mounts show. */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { messageOf } from '../../base/thrown.ts'
import type { Files } from '../../files/storage/interface.ts'
import { Refusal } from '../../files/mount/client.ts'
import type { Caller } from '../../files/mount/interface.ts'
import type { System } from '../../system/system.ts'
import type { World } from '../../simulator/members/world.ts'
import type { Descriptor, VirtualKernel } from './virtual-kernel.ts'

export const mounts: readonly string[] = ['m2', 'm3']
/** For how long a change may be hidden when the directory gets another server. */
export const takeoverMs = 4_000

/** One run of a program. It ends when its mount is killed. */
export interface Program {
  readonly kernel: VirtualKernel
  readonly caller: Caller
  readonly system: System
  /** Reads the home folder without the mount and its caches. */
  readonly stored: Files
  /** The path of the home folder in this mount. */
  readonly home: string
  /** The file is closed when the program ends. */
  readonly open: (path: string, flags: Descriptor['flags'], mode?: number) => Promise<Descriptor>
  /** Starts a fault within the next commit, in one of so many calls. */
  readonly aimFault: (oneIn?: number) => void
}

export interface Setting {
  readonly world: World
  /** True if earlier versions are collected within seconds. Changes that need them then become conflicts. */
  readonly isHistoryShort: boolean
  /** When the directory was last seen to change its server, or to have none. */
  takeoverAtMs(): number
  run<Result>(mount: string, work: (program: Program) => Promise<Result>): Promise<Result>
  count(what: string): void
}

/** Reads a file, followed by the conflicts that `status` names for it. */
export type TextsOf = (path: string) => Promise<string[]>

export interface Workload {
  /** Runs one round, which stops at its first error. */
  play(mount: string): Promise<void>
  /** Checks what must hold at every moment. */
  observe?(stored: Files): Promise<void>
  /** Checks what must hold once the spools are empty. */
  judge(stored: Files, textsOf: TextsOf): Promise<void>
}

/** Ignores the errors that faults can cause in a mount. */
export function tolerateInMount(error: unknown): void {
  const isLostLock = messageOf(error).startsWith('The locks on ')
  if (!isCardumenError(error) && !(error instanceof Refusal) && !isLostLock) throw error
}

export function expectNone(world: World, claim: string, path: string, complaints: readonly string[]): void {
  world.expect(complaints.length === 0, claim, `${path}: ${complaints.join('; ')}`)
}
