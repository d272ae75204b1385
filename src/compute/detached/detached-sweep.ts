/**
 * The durable run of a detached sweep. It places nothing: each item is a detached program named `SWEEP/NUMBER`, and
 * this run only keeps enough of them submitted, and counts their ends.
 *
 * A step follows many items and records the tally. If it is repeated, it finds the items of its round by their names, so
 * none is submitted twice. Items are not children of the run, since `step.continueAs` would wait for the slowest.
 */
import { CardumenError, isCardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { type Signal, type SignalSource, signalSource } from '../../base/signal.ts'
import { Wakeup } from '../../base/wakeup.ts'
import { settlesWithin, sleep } from '../../kernel/sleep.ts'
import type { RunHandle } from '../../work/run-types.ts'
import { defineWork } from '../../work/functions/interface.ts'
import { checkPlaceable } from '../pool/client.ts'
import type { System } from '../../system/system.ts'
import { areMet, awaitDependencies } from './after.ts'
import { type ProgramContext, ProgramRun, type RunLog, type Served } from './program-run.ts'
import { countHosts, failingHostsOf, type ItemHosts } from './failing-hosts.ts'
import { type Program, type Status, type Sweep, sweepRetentionMs, workName } from './interface.ts'
import { itemName, lineOf, linePlaceholder, withItem } from './items.ts'
import { checkBuilt } from './later-executable.ts'
import { type Detached, findDetached, itemRunsOf, nameInUse } from './inspect.ts'
import { totalTime } from './reserved-time.ts'
import { eraseAtSuccess } from './submission-rows.ts'
import { copyOf, countEnd, isComplete, takeItem, type Tally } from './tally.ts'

/** A step ends after so many items, or after this time if any has ended. */
const itemsPerStep = 256
const stepMs = 60_000
const stepsPerCall = 16
const lookAgainMs = 500
/** A host that joins gets items within this time. */
const measureAgainMs = 5_000
/** The work's definition imports this file. */
const programsByName = defineWork<{ exec(program: Program, plan: object): void }>(workName)

type End = Pick<Detached, 'exitCode' | 'reason' | 'used'> & ItemHosts

export async function sweep(this: Served, program: Program, plan: Sweep, given: Tally): Promise<void> {
  const run = new ProgramRun(this)
  const { step } = run
  let tally = given
  try {
    if (!areMet(plan.after ?? [])) await step.continueAs(sweepAfter, program, plan, tally)
    if (plan.lacksExecutable === true) {
      await checkBuilt(run, program, plan.on)
      await step.continueAs(sweep, program, { ...plan, lacksExecutable: false }, tally)
    }
    for (let steps = 0; steps < stepsPerCall && !isOver(plan, tally); steps++) {
      const before = tally
      tally = await run.builtInStep('items', (context) => advance(context, program, plan, before))
    }
    if (!isOver(plan, tally)) await step.continueAs(sweep, program, plan, tally)
    // A repeated step may stop before it has found all the items that it had submitted, so this needs the cleanup too.
    if (!isComplete(tally))
      throw failureOf(step.run.key, tally, `The sweep has stopped at --max-failures ${plan.failuresMax}. `)
  } catch (error) {
    await run.cleanupStep('stop', (context) => stopItems(context, plan, tally))
    throw error
  }
  if (tally.firstFailure !== undefined) throw failureOf(step.run.key, tally)
  await eraseAtSuccess(run, program)
}

/** Waits for the dependencies. `after.ts` says why this is a function of its own. */
export async function sweepAfter(this: Served, program: Program, plan: Sweep, tally: Tally): Promise<void> {
  const run = new ProgramRun(this)
  const { step } = run
  const { total, done, failed, used } = tally
  try {
    const after = await awaitDependencies(run, plan.after ?? [], { items: { total, done, failed }, used })
    await step.continueAs(areMet(after) ? sweep : sweepAfter, program, { ...plan, after }, tally)
  } catch (error) {
    await run.cleanupStep('stop', (context) => stopItems(context, plan, tally))
    throw error
  }
}

function failureOf(name: string, { firstFailure }: Tally, preface = ''): CardumenError {
  const first = itemName(name, firstFailure?.number ?? 1)
  return new CardumenError('process-failed', `${preface}The first item that failed is ${first}.`, { executed: 'yes' })
}

function maySubmit({ failuresMax = Infinity }: Sweep, { failed }: Tally): boolean {
  return failed < failuresMax
}

function isOver(plan: Sweep, tally: Tally): boolean {
  return isComplete(tally) || (!maySubmit(plan, tally) && tally.active.length === 0)
}

async function advance(context: ProgramContext, program: Program, plan: Sweep, before: Tally): Promise<Tally> {
  const { system, signal, run, log } = context
  const { member } = system.internals
  const tally = copyOf(before)
  const untilMs = member.clock.now() + stepMs
  const wakeup = new Wakeup()
  // Each item has a signal of its own, since Node warns of many listeners on one.
  const waits = new Set<SignalSource>()
  let firstError: unknown
  let ended = 0
  const follow = async (number: number): Promise<void> => {
    const name = itemName(run.key, number)
    const leaving = signalSource()
    waits.add(leaving)
    try {
      const options = withItem(program.options, plan.items, number, plan.hasLineParts)
      const line = plan.hasLineParts && program.output?.match(linePlaceholder) && { line: lineOf(plan.items, number) }
      const end = await runItem(system, name, { ...program, ...line, options, round: plan.round }, plan, leaving.signal)
      logEnd(log, name, end)
      countEnd(tally, number, end.exitCode ?? 1)
      tally.hosts ??= []
      countHosts(tally.hosts, end)
      tally.used = totalTime([tally.used, end.used])
      ended++
      report(log, tally)
    } catch (error) {
      firstError ??= error
    }
    waits.delete(leaving)
    wakeup.wake()
  }
  const isDue = (): boolean => ended >= itemsPerStep || (ended > 0 && member.clock.now() > untilMs)
  const followed = tally.active.map(follow)
  report(log, tally)
  let room = 1
  let measuredMs = -Infinity
  do {
    if (member.clock.now() - measuredMs > measureAgainMs) {
      // If no host suits, one item waits and gives the reason.
      room = await checkPlaceable(system, program, { on: plan.on })
        .catch(() => checkPlaceable(system, program, {}))
        .catch(() => room)
      measuredMs = member.clock.now()
    }
    while (maySubmit(plan, tally) && tally.active.length < Math.min(plan.atOnce, room)) {
      const number = takeItem(tally)
      if (number === undefined) break
      followed.push(follow(number))
    }
    await settlesWithin(member.clock, lookAgainMs, wakeup.next(), signal)
  } while (!(isOver(plan, tally) || isDue() || member.isClosing || signal.aborted || firstError !== undefined))
  const failure = firstError
  for (const leaving of waits) leaving.abort()
  // A start that is under way must be stored before `stopItems` looks for it.
  await Promise.all(followed)
  if (signal.aborted || failure !== undefined) throw failure ?? signal.reason
  return tally
}

function logEnd(log: RunLog, name: string, { exitCode, reason, failedOn = [] }: End): void {
  const where = failedOn.length === 0 ? '' : ` It failed on ${failedOn.join(', ')}.`
  if (exitCode === 0) log.print('info', `${name} is done.${where}`)
  else log.print('error', `${name} has failed. ${reason}${where}`)
}

async function runItem(system: System, name: string, program: Program, plan: Sweep, signal: Signal): Promise<End> {
  let run: RunHandle
  try {
    run = await submitItem(system, name, program, plan)
  } catch (error) {
    if (!isCardumenError(error, 'run-exists')) throw error
    return { exitCode: 1, reason: error.message }
  }
  for (;;) {
    try {
      const { succeededOn, failedOn, used } = (await run.result({ signal })) as End
      return { exitCode: 0, succeededOn, failedOn, used }
    } catch (error) {
      if (signal.aborted) throw error
    }
    // The error may be that of the wait, and not of the item.
    const item = await findDetached(system, name)
    if (item?.hasEnded !== false) return item ?? { exitCode: 1, reason: 'The run of the item was removed.' }
    await sleep(system.internals.member.clock, lookAgainMs, signal)
  }
}

/** Takes the name from an item of another round, but from no other run. @throws CardumenError `run-exists`. */
async function submitItem(system: System, key: string, item: Program, { id, on }: Sweep): Promise<RunHandle> {
  const exec = system
    .open(programsByName)
    .exec.with({ key, tags: [id], crashes: Infinity, retentionMs: sweepRetentionMs })
  // An item waits for a host instead of failing, since the only one that can run it may just have died.
  const first = { kind: 'run', on, commands: [], hasStarted: true }
  const run = await exec.with({ onConflict: 'use-existing' }).start(item, first)
  if (run.isNew) return run
  const other = await findDetached(system, key)
  if (other !== undefined && other.program.round === undefined) throw nameInUse(key)
  return other?.program.round === item.round ? run : await exec.with({ replace: 'any' }).start(item, first)
}

/** Also counts the items that have succeeded since the last record, and the reserved time since then. */
async function stopItems(context: ProgramContext, plan: Sweep, before: Tally): Promise<Tally> {
  const { system, signal, log } = context
  const tally = copyOf(before)
  for (;;) {
    const live: string[] = []
    const runs = await itemRunsOf(system, plan)
    for (const { key, number, state, endedAtMs } of runs) {
      if (state === 'done') countEnd(tally, number, 0)
      else if (endedAtMs === undefined) live.push(key)
    }
    if (live.length === 0) tally.used = await usedInAll(context, plan, before, runs)
    report(log, tally, 'stopping')
    if (live.length === 0) return tally
    await Promise.all(live.map((key) => system.runs.get(key).cancel().catch(recoverWith(false, 'run-unknown'))))
    await sleep(system.internals.member.clock, lookAgainMs, signal)
  }
}

/** Adds the items of this round whose end the tally has not recorded. */
async function usedInAll(
  { system, run }: ProgramContext,
  { round }: Sweep,
  { used, next, active }: Tally,
  runs: Awaited<ReturnType<typeof itemRunsOf>>,
): Promise<Tally['used']> {
  const times = [used]
  for (const { key, number, startedAtMs } of runs) {
    const isUnrecorded = active.includes(number) || (number >= next && startedAtMs >= run.startedAtMs)
    const item = isUnrecorded ? await findDetached(system, key) : undefined
    if (item?.program.round === round) times.push(item.used)
  }
  return totalTime(times)
}

function report(
  log: RunLog,
  { total, done, failed, used, firstFailure, hosts = [] }: Tally,
  state: Status['state'] = 'running',
): void {
  const items = { total, done, failed }
  const failing = failingHostsOf(hosts)
  const failingHosts = failing.length > 0 ? failing : undefined
  log.report({ state, commands: [], items, used, failingHosts, exitCode: firstFailure?.exitCode })
}
