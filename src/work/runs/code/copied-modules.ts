/**
 * Refuses to start a durable run of a module that a bundler has copied as a static asset. Bundlers do that when they
 * see `new URL('./flow.ts', import.meta.url)`.
 *
 * Such a copy lacks the files that it imports. It also gets another name with each edit, so no worker would find the
 * code for the runs of the previous build. The check looks only for the names that bundlers give to assets, since a
 * file that was compiled under its own name is fine.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'

const assetNames = [
  /** Next.js, with Turbopack or webpack. */
  /\/(?:\.next[^/]*\/(?:dev\/)?server\/assets|_next\/static\/media)\/[^/]+\.[\w~.-]{8,}\.[cm]?[jt]sx?(?:\?|$)/,
  /** The default of webpack. */
  /\/[0-9a-f]{20}\.[cm]?[jt]sx?(?:\?|$)/,
]

/** @throws CardumenError `module-failed`. */
export function refuseCopiedModule(url: string): void {
  if (!assetNames.some((name) => name.test(url))) return
  throw new CardumenError(
    'module-failed',
    `A bundler has copied the module to ${url}, without its imports and under a name that changes with each edit, so it cannot have durable runs.`,
    {
      hint: 'In a bundled application, use functions by name: defineWork, system.serve and system.open (docs/guides/durable/frameworks.md).',
    },
  )
}
