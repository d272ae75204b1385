/** A sweep that is cancelled by force runs no cleanup, and its items are not its children. So each item looks for itself. */
import { recoverWith } from '../../base/cardumen-error.ts'
import { anyOutage } from '../../base/temporary-errors.ts'
import { sleep } from '../../kernel/sleep.ts'
import { reportedProgressOf } from '../../work/runs/read/inspect.ts'
import type { System } from '../../system/system.ts'
import type { Program, Status } from './interface.ts'
import type { ProgramContext } from './program-run.ts'

const lookAgainMs = 10_000

/** Returns a function to call before each poll. If the item's sweep was cancelled by force, that cancels the item, and throws. */
export function watchSweep({ system, signal, run }: ProgramContext, { round }: Program): () => Promise<void> {
  const { clock } = system.internals.member
  let lookedAtMs = -Infinity
  return async () => {
    if (round === undefined || clock.now() - lookedAtMs < lookAgainMs) return
    lookedAtMs = clock.now()
    const name = run.key.slice(0, run.key.lastIndexOf('/'))
    if (!(await isForced(system, name).catch(recoverWith(false, ...anyOutage)))) return
    await system.runs.get(run.key).cancel()
    while (!signal.aborted) await sleep(clock, lookAgainMs, signal)
    throw signal.reason
  }
}

/** After a sweep's cleanup, a live item is one that a person has retried. */
async function isForced(system: System, name: string): Promise<boolean> {
  const { engine } = system.internals.member
  const [sweep] = await engine.runs.read([name])
  if (sweep?.facts.state !== 'cancelled') return false
  return ((await reportedProgressOf(engine, name)) as Status | undefined)?.state !== 'stopping'
}
