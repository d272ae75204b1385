/**
 * The priority of a running program and its descendants, as a nice value relative to that of the member.
 *
 * Linux has a nice value for each thread. It may also schedule whole sessions ("autogroups"), and then the value of a
 * thread only counts within its own session. So both are set.
 */
import { readdirSync, writeFileSync } from 'node:fs'
import { getPriority, setPriority } from 'node:os'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { attempt } from '../../../base/thrown.ts'
import type { ProcessTree } from '../../../os/process-tree.ts'
import type { ExecutablePriority } from '../../../platform/processes.ts'

export const niceness = { normal: 0, low: 10, lowest: 19 } as const
/** Each round finds the threads that were started during the one before. */
const roundsMax = 4
/** Without a privilege, Linux accepts one change of a session in this time, on the whole machine. */
const sessionRetryMs = 100
const sessionTriesMax = 100

export class TreePriority {
  readonly #pid: number
  readonly #tree: ProcessTree
  #retry: NodeJS.Timeout | undefined
  #isClosed = false

  /** @param pid - the root of the tree. */
  constructor(pid: number, tree: ProcessTree) {
    this.#pid = pid
    this.#tree = tree
  }

  /** @throws CardumenError `process-failed` if the host refuses it; nothing has changed then. */
  set(priority: ExecutablePriority): void {
    if (this.#isClosed) return
    const nice = Math.min(niceness.lowest, getPriority() + niceness[priority])
    try {
      setPriority(this.#pid, nice)
    } catch (cause) {
      // Node wraps the error of the system call in another error, whose `info` has the code.
      const code = (cause as { info?: { code?: string } }).info?.code
      if (code === 'ESRCH') return
      throw new CardumenError(
        'process-failed',
        `The priority of process ${this.#pid} cannot be set to "${priority}" (${code}).`,
        {
          cause,
          hint: 'Raising a priority needs a privilege: on Linux, give the member CAP_SYS_NICE or LimitNICE=+0.',
        },
      )
    }
    const done = new Set([this.#pid])
    for (let round = 0; round < roundsMax; round++) {
      const threads = this.#tree
        .processIds()
        .flatMap(threadsOf)
        .filter((id) => !done.has(id))
      if (threads.length === 0) break
      for (const id of threads) {
        // It may have ended, or have lowered its own priority further.
        attempt(() => setPriority(id, nice))
        done.add(id)
      }
    }
    this.setSession(priority)
  }

  setSession(priority: ExecutablePriority, tries = 1): void {
    clearTimeout(this.#retry)
    try {
      writeFileSync(`/proc/${this.#pid}/autogroup`, String(niceness[priority]), { flag: 'r+' })
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'EAGAIN' && tries < sessionTriesMax)
        this.#retry = setTimeout(() => this.setSession(priority, tries + 1), sessionRetryMs).unref()
    }
  }

  /** Call this when the root has exited, since its id may then belong to another process. */
  close(): void {
    this.#isClosed = true
    clearTimeout(this.#retry)
  }
}

function threadsOf(pid: number): number[] {
  return (attempt(() => readdirSync(`/proc/${pid}/task`)) ?? []).map(Number)
}
