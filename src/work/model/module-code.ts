/**
 * The interfaces through which durable work executes the functions of a module.
 *
 * A program can provide durable functions in two ways. Those of a *work* (`defineWork`) run on the thread that serves
 * them, and need none of this. Those of a *module* (`system.import`) run on a pool of threads. If a run is *pinned* to
 * its version of the module, that code is first packed into an archive, a *bundle*. `src/compute/` implements both the
 * threads and the bundles, and these interfaces spare durable work from importing it.
 */
import type { Signal } from '../../base/signal.ts'
import type { OpenBundle, PinnedArchive } from '../../platform/bundle-files.ts'
import type { Execute } from './journal.ts'

/** The service name of members that offer to run functions and programs. */
export const runName = 'run'

/** The pool of threads on which a member executes the durable runs of modules. */
export interface Threads {
  readonly execute: Execute
  /** Loads the module on one thread, and restarts that thread's idle timer. False if the module fails to load. */
  load(url: string): Promise<boolean>
  /**
   * Threads for the team's own code in a bundle, with the rights of this member. They end when they are not used.
   * @throws what `open` throws; CardumenError `try-again` while too many other bundles have jobs.
   */
  ofBundle(version: string, digest: string, open: () => Promise<OpenBundle | undefined>): Promise<BundleThreads>
  /** The option `acceptCode` of the `offerRun` that has created these threads. */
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
