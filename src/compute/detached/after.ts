/**
 * Lets a program or sweep wait for others. A dependency is pinned to the run that has its name at the submission. That
 * run is older than its dependent, so there are no cycles.
 *
 * The run waits in `execAfter` or `sweepAfter`. Stored runs have these names.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { lastArgument } from '../../base/shell-words.ts'
import { signalSource } from '../../base/signal.ts'
import { abridged } from '../../base/text.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import { workModuleOf } from '../../platform/work-modules.ts'
import type { RunDescription } from '../../work/run-types.ts'
import type { System } from '../../system/system.ts'
import type { ProgramContext, ProgramRun } from './program-run.ts'
import { type Dependency, type Plan, type Status, workName } from './interface.ts'
import { describe, exitCodeOf, inputOf, latestInputOf, unknownProgram } from './inspect.ts'

const dependenciesMax = 100
const namesCharactersMax = 200
const closingCheckMs = 250
/** A waiting run gives up its worker's slot this often, so that dependents cannot crowd out what they wait for. */
const watchMs = 60_000
const yieldMs = 100

export type WantedDependency = Pick<Dependency, 'name' | 'acceptsFailure'>

/** Undefined for an empty list. @throws CardumenError `process-unknown`, `release-mismatch`, `too-large`. */
export async function pin(system: System, wanted: readonly WantedDependency[]): Promise<Dependency[] | undefined> {
  if (wanted.length === 0) return undefined
  if (wanted.length > dependenciesMax)
    throw new CardumenError(
      'too-large',
      `A program waits for at most ${dependenciesMax} others, not ${wanted.length}.`,
      {
        hint: 'Submit them as a sweep, and wait for that.',
      },
    )
  const pinned = wanted.map(async ({ name, acceptsFailure }) => {
    const run = await describe(system, name)
    if (run?.module !== workModuleOf(workName))
      throw unknownProgram(`No detached program is named "${name}", so nothing can start after it.`)
    return updated({ name, acceptsFailure, startedAtMs: run.startedAtMs, state: 'pending' }, run)
  })
  return await Promise.all(pinned)
}

/** Pins the dependencies of an ended run for its retry. @throws CardumenError `process-failed`, and like `pin`. */
export async function pinAgain(system: System, ended: RunDescription): Promise<Dependency[] | undefined> {
  const { after: given } = (await inputOf(system, ended))[1] as Pick<Plan, 'after'>
  if (given === undefined) return undefined
  const { after: latest = [] } = (await latestInputOf(system, ended))[1] as Pick<Plan, 'after'>
  const wanted: Dependency[] = []
  for (const each of given.filter(({ name }) => name !== ended.key)) {
    const isNeeded = !each.acceptsFailure && latest.some(({ name, state }) => name === each.name && state !== 'met')
    // A dependency that was met may have expired since.
    if (isNeeded || (await describe(system, each.name)) !== undefined) wanted.push(each)
  }
  const after = (await pin(system, wanted)) ?? []
  const failed = after.find(hasFailed)
  if (failed === undefined) return after
  throw new CardumenError('process-failed', `${ended.key} cannot start, because ${failureText(failed)}.`, {
    hint: `Repeat that first: cardumen retry ${lastArgument(failed.name)}`,
  })
}

export function areMet(after: readonly Dependency[]): boolean {
  return after.every(({ state }) => state === 'met')
}

/**
 * Waits for a while, and returns the dependencies with which the run must continue. Each end is recorded at once, since
 * its name may be reused while the others still run.
 * @param shown - what the run's progress has besides the wait.
 * @throws CardumenError `process-failed` if one can no longer be met.
 */
export async function awaitDependencies(
  run: ProgramRun,
  before: readonly Dependency[],
  shown: Pick<Status, 'items' | 'used'> = {},
): Promise<readonly Dependency[]> {
  const after = before.some(hasFailed)
    ? before
    : await run.builtInStep('after', (context) => watch(context, before, shown))
  const failed = after.find(hasFailed)
  if (failed !== undefined) {
    const message = `It did not start, because ${failureText(failed)}.`
    run.log.remark('error', message)
    throw new CardumenError('process-failed', message, { executed: 'no' })
  }
  if (pendingOf(after).length === pendingOf(before).length) await run.step.sleep('yield', yieldMs)
  return after
}

async function watch(
  { system, signal, log }: ProgramContext,
  before: readonly Dependency[],
  shown: Partial<Status>,
): Promise<readonly Dependency[]> {
  const { member } = system.internals
  const names = pendingOf(before)
  let after = await readAgain(system, before)
  if (pendingOf(after).length === names.length) {
    const reason = `It starts after ${abridged(names.join(', '), namesCharactersMax)}.`
    log.report({ ...shown, state: 'waiting', commands: [], after: names, reason })
    const waits = names.map((name) => ({ name, leaving: signalSource() }))
    // An error may be that of the wait, so the stored state decides.
    const ends = waits.map(({ name, leaving }) => system.runs.get(name).result({ signal: leaving.signal }))
    const firstEnd = Promise.race(ends).catch(() => undefined)
    const untilMs = member.clock.now() + watchMs
    try {
      let hasEnded = false
      while (!hasEnded && !signal.aborted && !member.isClosing && member.clock.now() < untilMs)
        hasEnded = await settlesWithin(member.clock, closingCheckMs, firstEnd, signal)
    } finally {
      for (const { leaving } of waits) leaving.abort()
    }
    if (signal.aborted) throw signal.reason
    after = await readAgain(system, before)
  }
  if (areMet(after)) log.report({ ...shown, state: 'starting', commands: [] })
  return after
}

function readAgain(system: System, after: readonly Dependency[]): Promise<Dependency[]> {
  return Promise.all(
    after.map(async (each) => (each.state === 'pending' ? updated(each, await describe(system, each.name)) : each)),
  )
}

function updated(dependency: Dependency, run: RunDescription | undefined): Dependency {
  const { startedAtMs, acceptsFailure } = dependency
  if (run?.startedAtMs !== startedAtMs) return { ...dependency, state: acceptsFailure ? 'met' : 'replaced' }
  if (run.endedAtMs === undefined) return dependency
  if (acceptsFailure || exitCodeOf(run) === 0) return { ...dependency, state: 'met' }
  return { ...dependency, state: run.state === 'cancelled' ? 'cancelled' : 'failed' }
}

function pendingOf(after: readonly Dependency[]): string[] {
  return [...new Set(after.filter(({ state }) => state === 'pending').map(({ name }) => name))]
}

function hasFailed({ state }: Dependency): boolean {
  return state !== 'pending' && state !== 'met'
}

function failureText({ name, state }: Dependency): string {
  if (state === 'replaced') return `${name} was replaced or removed before its outcome was read`
  return `${name} ${state === 'cancelled' ? 'was cancelled' : 'has failed'}`
}
