/** The problem of detached programs that cannot continue: no host can run them, or they wait for each other. */
import { findStuckWaits, stuckAdvice, stuckText } from '../../compute/node/detached/stuck-waits.ts'
import { lendingRows } from '../../core/node/hosts/host-rows.ts'
import { lastArgument } from '../../os/command-word.ts'
import { personName } from '../../os/user-name.ts'
import type { Engine } from '../../platform/engine.ts'
import { workModuleOf } from '../../platform/work-modules.ts'
import { findDetached } from '../../compute/detached/inspect.ts'
import { personOf, type Status, workName } from '../../compute/detached/interface.ts'
import { reportedProgressOf } from '../../work/runs/read/inspect.ts'
import { readDrainedHosts } from '../../core/members/drained-hosts.ts'
import type { System } from '../../system/system.ts'
import { type Problem, problem } from './system-problem.ts'

const runsMax = 32
/** A daemon that restarts is back within this time. */
const graceMs = 10_000

export async function stuckProgramProblems(system: System, nowMs: number): Promise<Problem[]> {
  return (await Promise.all([hostlessProblems(system, nowMs), deadlockProblems(system)])).flat()
}

/** Such a program looks for a host every few seconds, so its run is among those that have changed last. */
async function hostlessProblems(system: System, nowMs: number): Promise<Problem[]> {
  const { engine } = system.internals.member
  const pages = (['waiting', 'running'] as const).map((state) =>
    engine.runs.find({ module: workModuleOf(workName), states: [state] }, { by: 'atMs', isReversed: true, runsMax }),
  )
  const keys = new Set((await Promise.all(pages)).flat().map(({ key }) => key))
  const mayHostReturn = keys.size > 0 && (await isHostAwayOnPurpose(engine))
  const looks = [...keys].map(async (key) => {
    const status = ((await reportedProgressOf(engine, key)) ?? {}) as Partial<Status>
    const { hostlessSinceMs: sinceMs, reason: why = '', isRefused = false } = status
    if (sinceMs === undefined || nowMs - sinceMs < graceMs || (mayHostReturn && !isRefused)) return []
    return { example: key, sinceMs, why }
  })
  const found = (await Promise.all(looks)).flat().toSorted((left, right) => left.sinceMs - right.sinceMs)
  const [oldest] = found
  if (oldest === undefined) return []
  const facts = { ...oldest, subject: 'programs', count: found.length, isCut: keys.size >= runsMax }
  return [await aboutProgram(system, problem('programs-stuck', facts), commandsFor)]
}

/** A drained host, or a workstation whose owner is back. What it offers is unknown meanwhile, so any program may be waiting for it. */
async function isHostAwayOnPurpose(engine: Engine): Promise<boolean> {
  const [drained, workstations] = await Promise.all([readDrainedHosts(engine), lendingRows.list(engine)])
  return drained.size > 0 || workstations.some(({ value }) => value.state === 'in-use')
}

async function deadlockProblems(system: System): Promise<Problem[]> {
  const stuck = await findStuckWaits(system)
  const [first] = stuck
  if (first === undefined) return []
  const holders = await Promise.all(stuck.map(({ holder }) => findDetached(system, holder)))
  // A time limit will end the wait.
  if (holders.some((holder) => holder?.program.options.timeoutMs !== undefined)) return []
  const { holder } = first
  const facts = { subject: holder, example: holder, count: stuck.length, why: stuckText(first), next: stuckAdvice }
  return [await aboutProgram(system, problem('programs-stuck', facts), commandsFor)]
}

/**
 * If the problem's example is a detached program, gives it commands for that program alone. All people's programs are runs
 * of the same few functions, so a filter by function would reach those of colleagues. A colleague's program is only shown.
 * @param commandsOf - gets the name as a last argument.
 */
export async function aboutProgram(
  system: System,
  found: Problem,
  commandsOf: (name: string) => readonly string[],
): Promise<Problem> {
  const { example = '' } = found
  const [run] = await system.internals.member.engine.runs.read([example])
  if (run?.facts.module !== workModuleOf(workName)) return found
  // The run may be damaged, or just removed.
  const detached = await findDetached(system, example).catch(() => undefined)
  const person = detached === undefined ? '' : personOf(detached.program)
  if (person === '' || person === personName()) return { ...found, commands: commandsOf(lastArgument(example)) }
  const commands = [`cardumen logs ${lastArgument(await nameOfRun(system, example))}`]
  return { ...found, why: `${example} is a program of ${person}. ${found.why}`, commands }
}

/** The name by which this person's commands reach a run: its key, unless it is a colleague's program. */
export async function nameOfRun(system: System, key: string): Promise<string> {
  const { nameFor } = await import('../../compute/detached/client.ts')
  const detached = await findDetached(system, key).catch(() => undefined)
  return detached === undefined ? key : nameFor(detached, personName())
}

function commandsFor(name: string): string[] {
  return [`cardumen ps ${name}`, `cardumen kill ${name}`]
}
