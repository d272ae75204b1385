/**
 * Describes the function that a new run will call, together with the options of the start. The client of a work or of
 * an imported module builds this description, and passes it to the code that stores the run.
 */
import type { KnownSchema } from '../../base/accepted-values.ts'
import type { Signal } from '../../base/signal.ts'
import type { Defaults } from './run-defaults.ts'

/** Any function. */
export type Callable = (...args: never[]) => unknown

/** The items of a bulk call, such as `startMany` or `map`. */
export type Items<Item> = Iterable<Item> | AsyncIterable<Item>

export interface RemoteTarget {
  readonly url: string
  readonly functionName: string
  /** The options that the caller gave to `import` and `with`. A start also reads its `StartOptions` from them. */
  readonly options: TargetOptions
  /** Set for a function of a work that is defined here. */
  readonly defaults?: Defaults | undefined
  readonly middleware?: { carry?(): unknown } | undefined
  /** The schema of the list of arguments, if the function is `checked`. */
  readonly schema?: KnownSchema | undefined
}

interface TargetOptions {
  readonly signal?: Signal
  readonly timeoutMs?: number
  /** A direct call of a module's function takes these two options, and a start refuses them. */
  readonly on?: string
  onProgress?(this: void, progress: unknown): void
}
