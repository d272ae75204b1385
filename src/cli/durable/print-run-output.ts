/** Prints the events of a run, and its log. */
import { hiddenFields } from '../../admin/hiding.ts'
import { hiddenInLogOf, programOfRun } from '../../admin/program-variables.ts'
import { oneLine, safeLine } from '../../base/safe-text.ts'
import { plain } from '../../core/node/local/plain-value.ts'
import { isOfStep } from '../../platform/run-output.ts'
import type { LogLine, RunHandle } from '../../work/run-types.ts'
import type { System } from '../../system/system.ts'
import { type Log, type LogOptions, printLogs } from '../shell/log-printer.ts'
import { note, outputDrained, print } from '../shell/terminal.ts'

interface Options extends LogOptions {
  readonly after?: string
  readonly step?: string
}

const stepsNamedMax = 10

export async function printEvents(run: RunHandle, { after, follow, json }: Options): Promise<void> {
  let isEmpty = true
  for await (const event of run.events({ after, follow: follow ?? false })) {
    const { offset, step, kind, missed } = event
    if (missed !== undefined && json !== true) note(`The ${missed} oldest events are no longer kept.`)
    const value = hiddenFields().inValue(event.value)
    const what = kind === 'drop' ? 'begins again: its earlier events are dropped' : JSON.stringify(plain(value, false))
    isEmpty = false
    print(safeLine(json === true ? JSON.stringify(plain(event, false)) : `${offset}  ${step || '-'}  ${what}`))
    await outputDrained()
  }
  if (isEmpty && json !== true) note('There are no such events.')
}

export async function printLog(system: System, run: RunHandle, options: Options): Promise<void> {
  const program = await programOfRun(system, run.key)
  const hidden = hiddenFields().isFor(program?.submitter) ? undefined : await hiddenInLogOf(system, program)
  const { after, step: wanted } = options
  const otherSteps = new Set<string>()
  const { instance: base = 0 } = await run.describe({ stepsLimit: 0 })
  const log: Log<LogLine> = {
    // A colleague's variables are hidden here, since JSON is printed as it is read.
    async *read(range) {
      for await (const line of run.logs({ after, ...range }))
        yield { ...line, text: hidden?.inText(line.text) ?? line.text }
    },
    start: Number(after ?? 0) || base,
    base,
    isWanted({ step }) {
      if (wanted === undefined || isOfStep(step, wanted)) return true
      if (step !== undefined && otherSteps.size < stepsNamedMax) otherSteps.add(step)
      return false
    },
    sourceOf: ({ level, step = '-', attempt = 1 }) =>
      `${level.padEnd(5)}  ${step}${attempt > 1 ? ` (attempt ${attempt})` : ''}`,
  }
  await printLogs([log], options, () => {
    const others = otherSteps.size > 0 ? ` Other steps have some: ${[...otherSteps].join(', ')}.` : ''
    note(oneLine(`There are no such lines${options.follow ? ' so far' : ''}.${others}`))
  })
}
