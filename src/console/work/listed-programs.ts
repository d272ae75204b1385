/** What the view Work shows of a run that is a detached program or a sweep. It never includes the variables. */
import { hiddenFields } from '../../admin/hiding.ts'
import { BoundedMap } from '../../base/bounded-map.ts'
import type { HiddenFields } from '../../base/hidden-fields.ts'
import { shellWord } from '../../os/command-word.ts'
import { detachedWork } from '../../platform/processes.ts'
import { workNameOf } from '../../platform/work-modules.ts'
import type { ListedRun } from '../../work/runs/read/inspect.ts'
import type { RunSummary } from '../../work/run-types.ts'
import type { System } from '../../system/system.ts'
import { problemText } from './value-text.ts'

const keptMax = 500

type Facts = Awaited<ReturnType<typeof programFacts>>

/** Pages poll the list. An ended program does not change, and reading a sweep means reading all of its lines. */
export class ListedPrograms {
  readonly #system: System
  readonly #kept = new BoundedMap<string, { version: number; hidden: HiddenFields; facts: Facts }>(keptMax)

  constructor(system: System) {
    this.#system = system
  }

  async factsOf({ summary, version }: ListedRun): Promise<Facts> {
    const hidden = hiddenFields()
    const kept = this.#kept.get(summary.key)
    if (kept?.version === version && kept.hidden === hidden) return kept.facts
    const facts = await programFacts(this.#system, summary)
    const isRunningSweep = facts?.itemsTag !== undefined && facts.state === 'running'
    if (facts !== undefined && (summary.endedAtMs !== undefined || isRunningSweep))
      this.#kept.set(summary.key, { version, hidden, facts })
    return facts
  }
}

function isProgram({ module, functionName }: Pick<RunSummary, 'module' | 'functionName'>): boolean {
  // `admit` is a program's place in the queue.
  return workNameOf(module) === detachedWork && functionName !== 'admit'
}

/** Undefined for any other run. */
export async function programFacts(system: System, run: Pick<RunSummary, 'key' | 'module' | 'functionName'>) {
  if (!isProgram(run)) return undefined
  const { personOf } = await import('../../compute/detached/interface.ts')
  const { findDetached } = await import('../../compute/detached/inspect.ts')
  // A run whose input is damaged or out of reach is still shown, as a plain run.
  const detached = await findDetached(system, run.key).catch(() => undefined)
  if (detached === undefined) return undefined
  const { program, state, items, exitCode, peakMemoryBytes } = detached
  const { args = [], systemFolder, workingFolder } = program.options
  return {
    state,
    items,
    exitCode,
    peakMemoryBytes,
    command: problemText([program.file, ...args].map(shellWord).join(' ')) ?? '',
    person: personOf(program),
    hosts: [...new Set((detached.ranks ?? [detached]).flatMap(({ host }) => host ?? []))],
    needs: program.needs,
    ranks: program.gang?.parts.reduce((sum, { ranks }) => sum + ranks, 0),
    folder: systemFolder ?? workingFolder,
    output: program.output,
    itemsTag: detached.sweep?.id,
    waitReason: state === 'waiting' ? problemText(detached.reason) : undefined,
  }
}
