/** `cardumen waits`: what the members wait for, and the deadlocks among those waits. */
import { oneLine } from '../../base/safe-text.ts'
import type { StuckWait } from '../../compute/node/detached/stuck-waits.ts'
import type { BreakOutcome, WaitsReport } from '../../core/members/waits/client.ts'
import { edgeText, isSuspected, type WaitEdge } from '../../core/members/wait-operations.ts'
import { defineCommand, jsonOption, option } from '../shell/command.ts'
import { exitCode } from '../shell/exit-code.ts'
import { joinRunning } from '../shell/joined.ts'
import { awaitedMembers, waitsOfMembers } from '../../admin/member-waits.ts'
import { commandToBreak, runWaitText, waitsIn } from '../../admin/run-deadlocks.ts'
import type { RunDeadlocks } from '../../work/runs/read/inspect.ts'
import { type Column, tableOf } from '../shell/table.ts'
import { note, print, styled } from '../shell/terminal.ts'
import { duration } from '../../admin/units.ts'

type Wait = WaitsReport['waits'][number]

const answerTimeoutMs = 5_000

export const waitsCommand = defineCommand({
  name: 'waits',
  summary: 'show what members wait for, and find or break deadlocks',
  description:
    'Lists the waits for locks, calls and programs on all members, and names the cycles among them that last a second.\nIt also names runs that await each other, and programs that hold a reservation while they wait for one that needs it; "ps" has the other waits of the pool.\nWithout --break, it changes nothing.',
  inputs: [option('--break', 'fail the youngest wait of each cycle, also of a suspected one'), jsonOption],
  examples: [
    ['cardumen waits', 'why does nothing move?'],
    ['cardumen waits --break', 'one wait fails, and the others continue'],
    ['cardumen waits --json', 'for a script'],
  ],
  exitCodes: '0 there is no cycle, or none is left after --break, 1 there is one, 3 nothing is running.',
  async run(options) {
    await using system = await joinRunning(options)
    const report = await waitsOfMembers(system, answerTimeoutMs)
    const { breakCycles } = await import('../../core/members/waits/client.ts')
    const outcomes = options.break ? await breakCycles(system.internals.member, report.cycles, answerTimeoutMs) : []
    const { findStuckWaits, stuckAdvice, stuckText } = await import('../../compute/node/detached/stuck-waits.ts')
    const stuck = await findStuckWaits(system)
    const { findRunDeadlocks } = await import('../../work/runs/read/inspect.ts')
    const ofRuns = await findRunDeadlocks(system.internals.member.engine)
    if (options.json === true) print(JSON.stringify(factsOf(report, outcomes, stuck, ofRuns)))
    else show(report, outcomes, stuck.map(stuckText), ofRuns)
    for (const cycle of ofRuns.cycles)
      note(`${options.break ? '--break cancels no run. ' : ''}To end the deadlock, run: ${commandToBreak(cycle)}`)
    if (ofRuns.isCut) note('A cycle of runs may be missing: too many runs await shared children.')
    if (stuck.length > 0) note(options.break ? `--break ends no program. ${stuckAdvice}` : stuckAdvice)
    // One cycle can hide another.
    const { cycles } = outcomes.length > 0 ? await waitsOfMembers(system, answerTimeoutMs) : report
    if (options.break && cycles.length > 0)
      note('There is still a cycle. Repeat the command, or stop one of its members.')
    return cycles.length + stuck.length + ofRuns.cycles.length > 0 ? exitCode.failed : exitCode.ok
  },
})

const columns: readonly Column<Wait>[] = [
  { title: 'MEMBER', cell: ({ member }) => member },
  { title: 'TASK', cell: ({ task }) => task },
  { title: 'WAITS FOR', cell: ({ waitsFor }) => waitsFor },
  { title: 'AT', cell: (wait) => awaitedMembers(wait).join() || '-' },
  { title: 'TIME', align: 'right', cell: ({ forMs }) => (forMs === undefined ? '-' : duration(forMs)) },
]

function show(
  { waits, cycles, gaps }: WaitsReport,
  outcomes: readonly BreakOutcome[],
  stuckLines: readonly string[],
  ofRuns: RunDeadlocks,
): void {
  if (waits.length > 0) print(`${tableOf(columns, waits)}\n`)
  for (const [index, cycle] of cycles.entries()) {
    print(styled('red', isSuspected(cycle) ? 'Suspected deadlock:' : 'Deadlock:'))
    for (const edge of cycle) print(`  ${edgeText(edge)}`)
    const outcome = outcomes[index]
    if (outcome !== undefined) print(outcomeText(outcome))
  }
  if (cycles.some(isSuspected))
    print('A suspected deadlock is real if the code that holds is also the code that waits.')
  if (stuckLines.length > 0) print(styled('red', 'Suspected deadlock in the processor pool:'))
  for (const line of stuckLines) print(`  ${oneLine(line)}`)
  for (const cycle of ofRuns.cycles) {
    print(styled('red', 'Deadlock:'))
    for (const wait of waitsIn(cycle)) print(`  ${oneLine(runWaitText(wait))}`)
  }
  if (cycles.length + stuckLines.length + ofRuns.cycles.length === 0) print('Found no deadlock.')
  for (const [member, reason] of gaps) note(`A cycle through ${member} may be missing: ${reason}.`)
}

function outcomeText(outcome: BreakOutcome): string {
  switch (outcome.kind) {
    case 'broken':
      return `Broken: the wait of ${outcome.victim.member} for ${outcome.victim.waitsFor} was rejected.`
    case 'ended':
      return 'It has ended meanwhile.'
    case 'failed':
      return `It could not be broken. ${outcome.reason}`
  }
}

function edgeFacts({ member, task, holds, kind, waitsFor }: WaitEdge): object {
  return { member, task, holds, kind, waitsFor }
}

function outcomeFacts(outcome: BreakOutcome | undefined): object | undefined {
  return outcome?.kind === 'broken' ? { kind: outcome.kind, victim: edgeFacts(outcome.victim) } : outcome
}

function factsOf(
  { waits, cycles, gaps }: WaitsReport,
  outcomes: readonly BreakOutcome[],
  stuck: readonly StuckWait[],
  ofRuns: RunDeadlocks,
): object {
  const deadlocks: object[] = cycles.map((cycle, index) => ({
    isSuspected: isSuspected(cycle),
    cycle: cycle.map(edgeFacts),
    outcome: outcomeFacts(outcomes[index]),
  }))
  const inPool = stuck.map(({ holder, ...wait }) => ({ ...wait, task: holder, kind: 'reservation' }))
  if (inPool.length > 0) deadlocks.push({ isSuspected: true, cycle: inPool })
  for (const cycle of ofRuns.cycles)
    deadlocks.push({
      isSuspected: false,
      cycle: waitsIn(cycle).map(({ run, waitsFor }) => ({ task: run, kind: 'run', waitsFor })),
    })
  return {
    waits: waits.map((wait) => ({ ...wait, on: awaitedMembers(wait) })),
    deadlocks,
    gaps: [...gaps].map(([member, reason]) => ({ member, reason })),
  }
}
