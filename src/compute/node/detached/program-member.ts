/**
 * The second member of a daemon, under which its detached programs run in a system of several machines.
 *
 * Others take over a daemon's runs, locks and directories ten seconds after they have last heard of it. A computation of
 * several days must not start again for so short a cut. So its process, its mount and its output belong to a member with a
 * long lease, which holds nothing that others wait for. It has the tag `supervisorTag`, like those mounts, and a program
 * starts elsewhere only when all members with its daemon's tag are gone.
 *
 *     daemon            10 s      places programs, and passes the polls of their runs on
 *     this member       330 s     runs them, and is polled directly once its daemon has lost its lease
 */
import { setTimeout as delay } from 'node:timers/promises'
import { reportAs } from '../../../base/background-errors.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { anyOutage } from '../../../base/temporary-errors.ts'
import { programLeaseTtlMs, supervisorCommand, supervisorTag } from '../../../platform/processes.ts'
import type { System } from '../../../system/system.ts'
import { hostSetting } from '../../../core/node/local/host-settings.ts'
import { endDeadSupervisors, reportDeathLater } from './dead-supervisors.ts'

type RunServer = Awaited<ReturnType<System['offerRun']>>

/** What a daemon gives for it. */
export interface DaemonParts {
  readonly offer: RunServer
  /** Joins the daemon's system as the command of this name. */
  readonly join: (command: string, options: { tags: Record<string, string>; leaseTtlMs: number }) => Promise<System>
}

/** A host that has chosen a lease of at most this length wants its programs to move quickly. */
const quickLeaseTtlMs = 10_000
/** It stays this long after its last report, which may be asked for again, and for the next program. */
const idleMs = 60_000

/** Those of this process. One whose daemon has lost its lease stays until its programs have ended. */
const current = new Map<System, RunServer>()
/** The daemon's latest offer, which lists the programs of all of them. */
let offered: RunServer | undefined

export interface MemberUse {
  readonly system: System
  /** Call this when the program has ended. @param reported - resolves when its run has the outcome. */
  release(reported: Promise<void>): Promise<void>
}

interface Joined {
  readonly system: Promise<System | undefined>
  userCount: number
  idleTimer?: NodeJS.Timeout
}

/** One for each life of a daemon. It joins for the first program, and leaves when it has none. */
export class ProgramMember {
  readonly #daemon: System
  readonly #joinAs: DaemonParts['join']
  #joined: Joined | undefined

  /** Undefined on one machine, where no cut can happen, and if the host's own lease decides. */
  static async of(daemon: System, { offer, join }: DaemonParts): Promise<ProgramMember | undefined> {
    const { member } = daemon.internals
    const isChosen = hostSetting(daemon.stateFolder, 'lease') !== undefined
    if (member.engine.isRemote !== true) return undefined
    if (isChosen && (member.leaseTtlMs <= quickLeaseTtlMs || member.leaseTtlMs >= programLeaseTtlMs)) return undefined
    offered = offer
    for (const server of current.values()) offer.listWithOwn(server)
    // Its time to close is up.
    void member.ended.then((how) => (how === 'left' ? closeAll(0) : undefined))
    const programMember = new ProgramMember(daemon, join)
    await programMember.#endDead()
    return programMember
  }

  private constructor(daemon: System, join: DaemonParts['join']) {
    this.#daemon = daemon
    this.#joinAs = join
  }

  /**
   * Resolves to undefined if it cannot join, so that the daemon runs the program itself.
   * @param prepare - called once for each member that joins.
   */
  async use(prepare: (system: System) => Promise<void>): Promise<MemberUse | undefined> {
    const joined = (this.#joined ??= { system: this.#join(prepare), userCount: 0 })
    const forget = (): void => {
      if (this.#joined === joined) this.#joined = undefined
    }
    joined.userCount += 1
    clearTimeout(joined.idleTimer)
    const system = await joined.system
    if (system === undefined || system.internals.member.isClosing || system.internals.member.endError !== undefined) {
      forget()
      return undefined
    }
    const leave = (): void => {
      forget()
      void system.close()
    }
    const release = async (reported: Promise<void>): Promise<void> => {
      // The program may have ended because its mount has died.
      await this.#endDead()
      await Promise.race([reported, delay(programLeaseTtlMs, undefined, { ref: false })])
      joined.userCount -= 1
      if (joined.userCount === 0) joined.idleTimer = setTimeout(leave, idleMs).unref()
    }
    return { system, release }
  }

  /** A daemon that leaves takes the programs of its earlier lives along. One that has lost its lease leaves all alone. */
  async closeWithDaemon(): Promise<void> {
    if (this.#daemon.internals.member.endError === undefined) await closeAll(Infinity)
  }

  async #join(prepare: (system: System) => Promise<void>): Promise<System | undefined> {
    const { member } = this.#daemon.internals
    // It comes first, since the process may die at any moment after the join.
    const cancelReport = reportDeathLater(this.#daemon)
    let system: System | undefined
    try {
      const joined = await this.#joinAs(supervisorCommand, {
        tags: { [supervisorTag]: member.address },
        leaseTtlMs: programLeaseTtlMs,
      })
      system = joined
      const server = await joined.internals.compute.ownRun.get()
      await prepare(joined)
      // Otherwise a run may have taken its attempt for lost already.
      if (member.isClosing || !joined.members().some(({ address }) => address === member.address))
        throw new CardumenError('lease-lost', `${member.id} has left.`)
      current.set(joined, server)
      offered?.listWithOwn(server)
      void joined.ended.then(() => {
        current.delete(joined)
        cancelReport()
      })
      return joined
    } catch (error) {
      if (!member.isClosing) reportAs(member, 'join the member for its detached programs', anyOutage)(error)
      await system?.close()
      cancelReport()
      return undefined
    }
  }

  async #endDead(): Promise<void> {
    const { member } = this.#daemon.internals
    const [system = this.#daemon] = member.endError === undefined ? [] : current.keys()
    await endDeadSupervisors(system, member.id).catch(reportAs(member, 'end the lease of a dead supervisor', anyOutage))
  }
}

async function closeAll(timeoutMs: number): Promise<void> {
  await Promise.all(Array.from(current.keys(), (system) => system.close({ timeoutMs })))
}
