/** What a change of an object and a publish cost in a step, beside the same calls from the main program. */
import { join } from 'node:path'
import { aboveFloor } from '../harness/figure.ts'
import { Remote } from '../harness/remote.ts'
import { interleave, pick } from '../harness/rounds.ts'
import type { Context, Row, SuiteResult } from '../harness/suite.ts'
import type { StepSystemMethods } from './step-system-process.ts'

type Name = keyof StepSystemMethods

const NAMES: readonly Name[] = ['calls', 'calls in a step', 'run and calls', 'run with calls']
const PLACES = { 'by name': true, 'on a job thread': false }

export async function measureStepSystem({ effort, progress, diskFolder }: Context): Promise<SuiteResult> {
  const rows: Row[] = []
  const raw: Record<string, unknown> = {}
  for (const [place, isByName] of Object.entries(PLACES)) {
    const argument = { home: join(diskFolder, `step-system-${rows.length}`), isByName }
    await using member = new Remote<StepSystemMethods>(new URL('./step-system-process.ts', import.meta.url), argument)
    for (const name of NAMES) await member.request(name, effort.warmUpMs)
    const rounds = await interleave(NAMES, effort.rounds, progress, (name) =>
      member.request(name as Name, effort.throughputMs),
    )
    const row = (what: string, ours: Name, floor: Name, name: string): Row =>
      aboveFloor(`${what}, ${place}`, 'ms', pick(rounds, ours, Number), {
        name,
        values: pick(rounds, floor, Number),
        bound: { atMost: 2, goal: 1.5 },
      })
    rows.push(
      row('a change of an object and a publish, within a step', 'calls in a step', 'calls', 'the main program'),
      row('a run whose step makes these calls', 'run with calls', 'run and calls', 'an empty run and the calls'),
    )
    raw[place] = Object.fromEntries(rounds)
  }
  return { rows, skipped: [], raw }
}
