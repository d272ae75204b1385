/** What the compiler refuses of a remote module; `tsc -b` runs this file. */
import type { RemoteModule, RemoteFunction, RemoteProgram, System } from '../../cardumen.ts'

export async function jobs(system: System): Promise<void> {
  const remote = system.import<typeof import('../fixtures/typed-jobs.ts')>('file:///typed-jobs.ts')
  const sum: number = await remote.add(1, 2)
  const later: string = await remote.addLater('a')
  const all: number[] = await remote.double.map([1, 2], { concurrency: 2, ordered: false })
  for await (const each of remote.double.map(new Set([1]))) each.toFixed()
  const idempotent: number = await remote.add.with({ timeoutMs: 5, idempotent: true }).with({ on: 'a' })(1, 2)
  const scaled: number[] = await remote.scale.map([1, 2])
  void [sum, later, all, idempotent, scaled]

  // @ts-expect-error an argument of another type
  await remote.add('1', 2)
  // @ts-expect-error an argument is missing
  await remote.add(1)
  // @ts-expect-error a result of another type
  const text: string = await remote.add(1, 2)
  // @ts-expect-error a remote function gives a promise, whatever the function gives
  const now: number = remote.add(1, 2)
  // @ts-expect-error a result of another type than what the promise holds
  const awaited: number = await remote.addLater('a')
  // @ts-expect-error a function that is not there
  await remote.subtract(1, 2)
  // @ts-expect-error an export that is not a function
  void remote.limit
  // @ts-expect-error a remote module is not a promise, even of a module that exports a `then`
  void remote.then
  // @ts-expect-error items of another type
  await remote.double.map(['1'])
  // @ts-expect-error one item where many are due
  await remote.double.map(1)
  // @ts-expect-error a function that requires two arguments has no items to be called with
  void remote.add.map([1, 2])
  // @ts-expect-error nor has it under other options
  void remote.add.with({ on: 'a' }).map([1, 2])
  // @ts-expect-error results of another type
  const texts: string[] = await remote.double.map([1])
  // @ts-expect-error an option that there is not
  await remote.double.map([1], { parallel: 2 })
  // @ts-expect-error an argument of another type under other options
  await remote.add.with({ on: 'a' })('1', 2)
  // @ts-expect-error a result of another type under other options
  const other: string = await remote.add.with({ on: 'a' })(1, 2)
  // @ts-expect-error an option of another type
  remote.add.with({ timeoutMs: 'long' })
  // @ts-expect-error the name of a function that is idempotent is not an option of one call
  remote.add.with({ idempotent: ['add'] })
  void [text, now, awaited, texts, other]
}

export async function durableRuns(system: System): Promise<number> {
  type Module = typeof import('../fixtures/typed-jobs.ts') & { count(): AsyncGenerator<number> }
  const remote = system.import<Module>('file:///typed-jobs.ts')
  const run = await remote.add.with({ timeoutMs: 5 }).with({ key: 'sum' }).start(1, 2)
  // @ts-expect-error an argument of another type
  await remote.add.start('1', 2)
  // @ts-expect-error a result of another type
  const text: string = await run.result()
  // @ts-expect-error a generator cannot be a durable run
  void [text, remote.count.start]
  return await run.result()
}

export function importInGenericCode<Module>(system: System): RemoteModule<Module> {
  return system.import('file:///typed-jobs.ts')
}

export async function callInGenericCode<Result>(system: System): Promise<Result[]> {
  const { work } = system.import<{ work(this: void, item: number): Result }>('file:///typed-jobs.ts')
  return [await work(1), await work.with({ on: 'a' })(1), ...(await work.map([2]))]
}

export function inferredFromUse(system: System): RemoteModule<{ work(item: number): string }> {
  return system.import('file:///typed-jobs.ts')
}

export function inferredFromImport(system: System): PromiseLike<number[]>[] {
  const remote = system.import<{ work(this: void, item: number): number }>('file:///typed-jobs.ts')
  return [genericCalls(remote), mapOfGenericItems(remote.work, [1])]
}

export async function genericCalls<Result>(remote: RemoteModule<{ work(item: number): Result }>): Promise<Result[]> {
  return [await remote.work(1), ...(await remote.work.map([2]))]
}

export function mapInGenericCode<Job extends (item: number) => string>(
  job: RemoteFunction<Job>,
  items: Parameters<Job>[0][],
): PromiseLike<Awaited<ReturnType<Job>>[]> {
  return job.map(items)
}

export function mapOfGenericItems<Item, Result>(
  job: RemoteFunction<(item: Item) => Result>,
  items: Item[],
): PromiseLike<Result[]> {
  return job.map(items)
}

export async function exitOf(program: RemoteProgram): RemoteProgram['exit'] {
  return (await program.info()).exit ?? program.exit
}
