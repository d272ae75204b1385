/** The words for runs that await each other, in `status`, `cardumen waits` and the console. */
import { lastArgument } from '../base/shell-words.ts'
import type { RunCycle } from '../work/runs/read/inspect.ts'

export interface RunWait {
  readonly run: string
  /** Completes "waits for". */
  readonly waitsFor: string
}

export function waitsIn(cycle: RunCycle): RunWait[] {
  return cycle.map((run, at) => ({ run, waitsFor: `the run ${JSON.stringify(cycle[(at + 1) % cycle.length])}` }))
}

export function runWaitText({ run, waitsFor }: RunWait): string {
  return `the run ${JSON.stringify(run)} waits for ${waitsFor}`
}

/** The call that awaits the cancelled run then throws, which ends the other waits in turn. */
export function commandToBreak([first = '']: RunCycle): string {
  return `cardumen work runs --cancel ${lastArgument(first)}`
}
