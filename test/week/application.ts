/** The work of the week: the generated workflows, some ordinary functions, and two bad neighbours. */
import { defineWork, step, type System } from '../../src/cardumen.ts'
import { sleep } from '../../src/kernel/sleep.ts'
import type { Planned } from '../../src/work/schedules/interface.ts'
import { Ledger } from '../workflows/ledger.ts'
import { compile, type Outside } from '../workflows/source.ts'
import type { Trial } from '../workflows/trials.ts'
import { hourMs, minuteMs } from './calendar.ts'

export const workName = 'shop'
export const retentionMs = 6 * hourMs
export const orderSleepMs = 90 * minuteMs
export const editsQueue = '/queues/edits'

export const mainOf = (trial: number): string => `main-of-${trial}`

/** What the functions have done to the world outside of the system. */
export class Effects {
  /** One for each run of a generated workflow, which gets its index as its argument. */
  readonly ledgers: Ledger[] = []
  /** The effects of the other functions, with repetitions. */
  readonly lines: string[] = []
  /** The versions of each article, in the order in which they were indexed. */
  readonly indexed = new Map<string, number[]>()
  readonly begun = { endless: 0, diverging: 0 }
  /** Orders whose second step fails. */
  readonly broken = new Set<string>()
  /** Counts the worker's processes. A body may be repeated only in another one. */
  life = 1
}

function ordinaryFunctionsOf(effects: Effects) {
  const note = (what: string): void => void effects.lines.push(`${step.run.key} ${what}`)
  let versionOfCode = 'first'
  return {
    mail: (_text: string): void => note('sent'),
    index(article: string, version: number, isFlaky: boolean, _text: string): void {
      if (isFlaky && step.run.attempt === 1) throw new Error('The index is busy.')
      effects.indexed.getOrInsert(article, []).push(version)
    },
    async order(_text: string): Promise<string> {
      await step('charge', () => note('charged'), { undo: () => note('refunded') })
      await step.sleep('pack', orderSleepMs)
      return 'packed'
    },
    async fragileOrder(_text: string): Promise<string> {
      await step('charge', () => note('charged'))
      await step('ship', () => {
        if (effects.broken.has(step.run.key)) throw new Error('The carrier is down.')
        note('shipped')
      })
      return 'shipped'
    },
    report: ({ plannedAtMs }: Planned): void => void effects.lines.push(`report of hour ${plannedAtMs / hourMs}`),
    /** Its step is longer than any call. */
    async endless(): Promise<void> {
      await step('export', ({ system, signal }) => {
        effects.begun.endless++
        return system.sleep(10 * minuteMs, { signal })
      })
    },
    /** Its replay takes another step than its first execution, so its run waits for other code. */
    async diverging(): Promise<void> {
      effects.begun.diverging++
      await step(versionOfCode, () => void (versionOfCode = 'second'))
      await step.sleep('rest', 20 * minuteMs)
    },
    neighbour: (): void => undefined,
  }
}

export type Shop = ReturnType<typeof ordinaryFunctionsOf>

/** The functions of each trial get names of their own. */
function generatedFunctionsOf(trials: readonly Trial[], effects: Effects): Record<string, unknown> {
  const outside: Outside = {
    act(context, run, label, act) {
      const ledger = (effects.ledgers[run] ??= new Ledger())
      ledger.life = effects.life
      return ledger.act((durationMs, signal) => sleep(context.system.clock, durationMs, signal), context, 1, label, act)
    },
    launch: ({ system, key }) => system.open(defineWork<Shop>(workName)).neighbour.with({ key })(),
    random: () => 0,
    read: () => undefined,
  }
  return Object.fromEntries(
    trials.flatMap(({ program }, trial) =>
      Object.entries(compile(program, 1, outside)).map(([name, code]) => [`${name}-of-${trial}`, code]),
    ),
  )
}

/** Returns what each process of a worker does after it has joined. */
export function workerProgramOf(trials: readonly Trial[], effects: Effects): (system: System) => Promise<void> {
  const functions = { ...generatedFunctionsOf(trials, effects), ...ordinaryFunctionsOf(effects) }
  const work = defineWork(workName, functions, { defaults: { retentionMs } })
  return async (system) => {
    system.queue(editsQueue, { perGroup: 1 })
    await system.serve(work, { concurrency: 20 })
    await system.schedule('/schedules/report', '0 * * * *', system.open(work).report)
  }
}
