/** The types of an imported module, whose functions can be called directly or started as durable runs. */
import type { IfGenerator } from '../../base/generator-call.ts'
import type { Foreign } from '../../work/model/foreign-names.ts'
import type { StartedRun, StartMany, StartOptions, WithMisplacedOptions } from '../../work/run-types.ts'
import type { Callable } from '../../work/model/start-target.ts'
import type { RemoteCallOptions, RemoteFunction, RemoteModule } from './remote-module.ts'

/** What `system.import` returns. The functions of the module, other than generators, can also be started as durable runs. */
export type DurableModule<Module> = {
  readonly [Name in keyof Module as Module[Name] extends Callable
    ? Name extends 'then'
      ? never
      : Name
    : never]: Module[Name] extends Callable
    ? unknown extends IfGenerator<ReturnType<Module[Name]>, true>
      ? Startable<Module[Name]>
      : unknown
    : never
} & RemoteModule<Module>

/** A function of an imported module that can be called as a job, or started as a durable run. */
export type DurableFunction<Function extends Callable> = Startable<Function> & RemoteFunction<Function>

/** Starts a function as a durable run. */
export interface Startable<Function extends Callable> {
  /** @deprecated A start takes only the function's arguments. Give its options to `with`. */
  start(...args: WithMisplacedOptions<Parameters<Function>>): Promise<StartedRun<Awaited<ReturnType<Function>>>>
  /**
   * Starts a run that outlives this process and the one that executes it. It is on disk when this resolves. If a run of
   * this function with these arguments has the key already, that run is returned, and `isNew` is false.
   * @throws CardumenError `run-exists` if another run has the key; `name-invalid`, `cannot-travel`, `module-failed`.
   */
  start(...args: Parameters<Function>): Promise<StartedRun<Awaited<ReturnType<Function>>>>
  /** Starts a run for each item, with the item as its argument. It holds about a thousand items at a time, however many there are. */
  startMany: StartMany<Function>
  /** For a start, `signal` and `timeoutMs` only limit the wait until the run is stored. */
  with(options: RemoteCallOptions & StartOptions & Foreign<'startOptions'>): DurableFunction<Function>
}
