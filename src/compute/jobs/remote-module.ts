/**
 * A module as a remote object: each exported function becomes one that runs on the member that suits best.
 *
 * The types follow those of the module, which is not loaded here. Every property of the object is a function, since
 * only the member that loads the module knows what it exports. The exception is `then`, which is undefined, so that the
 * object can be returned from an async function.
 */
import { type GeneratorCall, type IfGenerator, type ItemOf, iterable } from '../../base/generator-call.ts'
import { functionsByName, unlessPrinted } from '../../base/logged.ts'
import type { Signal } from '../../base/signal.ts'
import { startMany } from '../../work/model/start-many.ts'
import { targetKey } from '../../work/model/work-targets.ts'
import type { Callable, Items, RemoteTarget } from '../../work/model/start-target.ts'
import type { Allocation } from './allocator.ts'
import type { MapOptions, RemoteMap } from './remote-map.ts'

/** The functions of a module, as jobs. */
export type RemoteModule<Module> = {
  readonly [Name in keyof Module as Module[Name] extends Callable
    ? Name extends 'then'
      ? never
      : Name
    : never]: Module[Name] extends Callable
    ? IfGenerator<ReturnType<Module[Name]>, RemoteGenerator<Module[Name]>> & RemoteFunction<Module[Name]>
    : never
}

/** A function of an imported module. A call runs it as a job on some member. */
export interface RemoteFunction<Function extends Callable> {
  (...args: Parameters<Function>): Promise<Awaited<ReturnType<Function>>>
  /**
   * Calls the function once for each item, with many calls at a time. Starts when the result is awaited or iterated.
   * Functions that require more than one argument cannot be mapped.
   */
  map: MapOf<Function, Awaited<ReturnType<Function>>>
  /** The same function with other options. */
  with(options: RemoteCallOptions): RemoteFunction<Function>
}

/** A generator of an imported module, whose items arrive as it yields them. */
export interface RemoteGenerator<Function extends Callable> {
  /** Runs when a loop asks for the first item, and pauses while the loop is behind. Leaving the loop closes it. */
  (...args: Parameters<Function>): GeneratorCall<ItemOf<ReturnType<Function>>>
  /** Calls the function once for each item. The result of each call is an array of everything that it yielded. */
  map: MapOf<Function, ItemOf<ReturnType<Function>>[]>
  with(options: RemoteCallOptions): RemoteGenerator<Function>
}

/** The condition is around the whole method, so that code in which `Function` is a type parameter can still call it. */
export type MapOf<Function extends Callable, Result> = Function extends (item: never) => unknown
  ? (items: Items<Parameters<Function>[0]>, options?: MapOptions) => RemoteMap<Result>
  : never

/** The options of a job, which `with` sets. */
export interface RemoteCallOptions {
  readonly signal?: Signal
  /**
   * Time from the call to its answer, over all members that it is sent to. Default 300,000; Infinity means no limit.
   */
  readonly timeoutMs?: number
  /** The function may safely run twice, so a call interrupted by a death is sent to another member automatically. */
  readonly idempotent?: boolean
  /** Run only on this member. Default: the member that suits best. */
  readonly on?: string
  /**
   * `central`: the job waits at its caller until a member has a free thread. `bidding`: all members are asked for their
   * load first. By default it leaves at once, which is faster for short jobs.
   */
  readonly allocation?: Allocation
  /** If false, it runs only on hosts that have this version of the module. Default true. */
  readonly sendCode?: boolean
  /** Receives what the function passes to `reportProgress`. If it throws, the call is given up with that error. */
  onProgress?(this: void, progress: unknown): void
}

/** The options of `system.import`, which apply to every call of the module. */
export interface ImportOptions extends Omit<RemoteCallOptions, 'idempotent' | 'signal' | 'onProgress'> {
  /** True for all functions, or the names of those that are idempotent. */
  readonly idempotent?: boolean | readonly string[]
}

/** Calls functions by name, on behalf of a remote module. */
export interface FunctionCaller {
  call(name: string, args: readonly unknown[]): Promise<unknown>
  map(name: string, items: Items<unknown>, options: MapOptions): RemoteMap<unknown>
  targetOf(name: string): RemoteTarget
  start(target: RemoteTarget, args: readonly unknown[]): Promise<{ readonly isNew: boolean }>
  with(options: RemoteCallOptions): FunctionCaller
}

/** @param url - shown when the module is logged. */
export function remoteModule<Module>(caller: FunctionCaller, url: string): RemoteModule<Module> {
  return functionsByName(`remote module ${url}`, (name) => remoteFunction(caller, name)) as RemoteModule<Module>
}

function remoteFunction(caller: FunctionCaller, name: string): RemoteFunction<(...args: unknown[]) => unknown> {
  const call = unlessPrinted(name, (...args: unknown[]) => iterable(caller.call(name, args)))
  const target = caller.targetOf(name)
  return Object.assign(call, {
    [targetKey]: () => target,
    map: (items: Items<unknown>, options: MapOptions = {}) => caller.map(name, items, options),
    start: (...args: unknown[]) => caller.start(target, args),
    startMany: (items: Items<unknown>, optionsOf?: () => object) => startMany(caller, target, items, optionsOf),
    with: (options: RemoteCallOptions) => remoteFunction(caller.with(options), name),
  })
}
