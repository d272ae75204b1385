/**
 * Applies a detached program's change of a name once, even if its answer is lost.
 *
 * The name itself cannot tell: another host may have made the same change, or undone it. But the directory commits a record
 * of the audit with each change, and the kernel lets a mount enter or remove only one name of a folder at a time.
 */
import type { CardumenError } from '../../base/cardumen-error.ts'
import { type Stat, rowNameOf } from '../storage/interface.ts'
import { objectIn } from '../../core/naming/file-objects.ts'
import type { System } from '../../system/system.ts'
import type { Caller, Sessions, Waiter } from './interface.ts'
import { Refusal } from './errno.ts'
import type { FolderInode } from './inodes.ts'
import { applyOnce, outlast } from './outlast-outages.ts'

/** How a change shows in the audit. */
export interface Effect {
  readonly what: 'entered' | 'removed'
  readonly folder: FolderInode
  readonly name: string
}

export class NameChanges {
  readonly #system: System
  readonly #running = new Map<Promise<unknown>, Sessions>()
  /** Each folder's last change by this mount, in case the connection to the directory has missed its answer. */
  readonly #versions = new WeakMap<FolderInode, number>()

  constructor(system: System) {
    this.#system = system
  }

  /** Resolves to undefined if the answer was lost. @param effect - left out if the change is safe to repeat. */
  async apply<Result extends Stat | void>(
    { waiter, sessions }: Caller,
    change: () => Promise<Result>,
    effect?: Effect,
  ): Promise<Result | undefined> {
    if (waiter?.isWaiting() === false) throw new Refusal('EINTR')
    const applying = effect === undefined ? outlast(waiter, change) : this.#applyOnce(waiter, change, effect)
    this.#running.set(applying, sessions)
    return await applying.finally(() => this.#running.delete(applying))
  }

  /** Waits for the changes that the killed processes of a program had begun. */
  async finish(session: number): Promise<void> {
    const own = [...this.#running].filter(([, sessions]) => sessions.includes(session))
    await Promise.allSettled(own.map(([applying]) => applying))
  }

  async #applyOnce<Result extends Stat | void>(
    waiter: Waiter | undefined,
    change: () => Promise<Result>,
    effect: Effect,
  ): Promise<Result | undefined> {
    const { connection } = this.#system.internals.directories
    const before = Math.max(
      this.#versions.get(effect.folder) ?? 0,
      connection.latestVersionAt(effect.folder.stored.capability),
    )
    const result = await applyOnce(waiter, change, (failure) => this.#isApplied(effect, before, failure))
    if (result !== undefined) this.#versions.set(effect.folder, result.version)
    return result
  }

  async #isApplied({ what, folder, name }: Effect, before: number, failure: CardumenError): Promise<boolean> {
    const { internals } = this.#system
    if (!(await (await internals.files.store()).isOwnFolder(folder.stored.capability))) {
      if (failure.executed === 'no') return false
      throw new Error(`The server of its folder may or may not have changed ${name}. ${failure.message}`)
    }
    const note = { what, object: objectIn(folder.stored.capability), name: rowNameOf(name) }
    const version = await internals.member.audit.revisionOfOwn(note)
    if (version > before) this.#versions.set(folder, version)
    return version > before
  }
}
