/**
 * What durable work needs from compute in order to execute the functions of an imported module.
 *
 * A function of a work runs on the thread that serves it, and needs none of this. A module runs on job threads, and a pinned
 * module is packed into a bundle first. Compute implements both, so durable work does not have to import it.
 */
import type { Signal } from '../../base/signal.ts'
import type { OpenBundle, PinnedArchive } from '../../platform/bundle-files.ts'
import type { Execute } from './journal.ts'

/** The service name of members that offer to run functions and programs. */
export const runName = 'run'

/** The threads of a run server, for the durable runs of its member. */
export interface Threads {
  readonly execute: Execute
  /** Loads the module on one thread, whose idle time begins again. False if the module fails to load. */
  load(url: string): Promise<boolean>
  /**
   * Threads for the team's own code in a bundle, with the rights of this member. They end when they are not used.
   * @throws what `open` throws; CardumenError `try-again` while too many other bundles have jobs.
   */
  ofBundle(version: string, digest: string, open: () => Promise<OpenBundle | undefined>): Promise<BundleThreads>
  /** The option `acceptCode` of their offer. */
  readonly acceptsCode: boolean | undefined
  readonly closed: Signal
}

export interface BundleThreads {
  readonly execute: Execute
  /** @throws CardumenError `module-failed`, `worker-exited`, `try-again`. */
  load(module: string): Promise<unknown>
}

/** Packs and unpacks the bundles of pinned modules. */
export interface BundlePacker {
  packPinned(url: string): Promise<PinnedArchive>
  /** Makes a bundle ready to run on this host. `fetch` is only called if the host does not have it yet. */
  openPinned(digest: string, fetch: () => Promise<Uint8Array>): Promise<OpenBundle | undefined>
  /** Whether this member runs code that was stored on that host. */
  accepts(host: string | undefined, acceptsCode?: boolean): boolean
}
