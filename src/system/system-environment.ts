/** What a `System` gets from the host or the simulator that creates it. */
import type { Signal } from '../base/signal.ts'
import type { ComputeCode, ComputeEnvironment } from '../compute/part.ts'
import type { CoordinationCode } from '../coordination/part.ts'
import type { CapabilitySet } from '../core/naming/environment.ts'
import type { CoreCode, CoreEnvironment } from '../core/part.ts'
import type { FilesCode, FilesEnvironment } from '../files/part.ts'
import type { Member } from '../kernel/member.ts'
import type { Work } from '../work/functions/interface.ts'
import type { WorkCode, WorkEnvironment } from '../work/part.ts'

/** How a system gets its next member when one has lost its lease. */
export interface Rejoining {
  /** The option `rejoin`. Undefined: it joins again unless the program uses `system.ended`. */
  readonly choice: boolean | undefined
  /** Makes one attempt to join the same system under the same name, on an engine of its own. */
  join(signal: Signal): Promise<Member>
  /** Logs the progress of a rejoin: the lost lease, any obstacle, and the success. */
  tell(text: string): void
  /**
   * Called when the last member has ended although the program did not close it.
   * @param isWatched - the program uses `system.ended`, and so chooses its own exit code.
   */
  onLost(text: string, isWatched: boolean): void
}

/** All the code that the parts import at its first use. */
export type PreloadedCode = CoreCode & CoordinationCode & WorkCode & FilesCode & ComputeCode

/** What the member's machine provides in addition to the platform interfaces of the kernel. */
export interface SystemEnvironment extends CoreEnvironment, WorkEnvironment, FilesEnvironment, ComputeEnvironment {
  readonly preloaded?: PreloadedCode
  readonly stateFolder: string
  /** The capabilities that this process was given. Left out: the root directory, with all rights. */
  readonly capabilities?: CapabilitySet | undefined
  /** Resolves to other capabilities, if those depend on what the system has stored. */
  readonly chooseCapabilities?: (member: Member) => Promise<CapabilitySet | undefined>
  /** Set for a daemon and its threads, which take the new root when theirs is revoked. */
  readonly followsRoot?: boolean
  /** Set for a command, which must be able to show and stop members of any release, and for the member of a job's thread. */
  readonly joinsAnyRelease?: boolean
  /** Called when the program has begun to serve a work. */
  readonly onServed?: ((work: Work) => void) | undefined
  /** Left out where the member's creator handles its end: in a command, a job's thread or a simulated supervisor. */
  readonly rejoining?: Rejoining | undefined
}
