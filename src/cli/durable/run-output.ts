/** `cardumen work runs KEY --events` and `--logs`: one line for each event, and for each line that a run has printed. */
import { safeLine } from '../../base/safe-text.ts'
import { plain } from '../../node/plain-value.ts'
import type { RunHandle } from '../../services/durable/types.ts'
import { timeText } from '../shell/facts.ts'
import { note, outputDrained, print } from '../shell/terminal.ts'

interface Options {
  readonly after?: string | undefined
  readonly follow?: boolean | undefined
  readonly step?: string | undefined
  readonly json?: boolean | undefined
}

export function printEvents(run: RunHandle, { after, follow = false, json }: Options): Promise<void> {
  return printAll(run.events({ after, follow }), json, 'There are no such events.', ({ offset, step, kind, value }) => [
    `${offset}  ${step || '-'}  ${kind === 'drop' ? 'begins again: its earlier events are dropped' : JSON.stringify(plain(value, false))}`,
  ])
}

export function printLog(run: RunHandle, { after, follow, step, json }: Options): Promise<void> {
  return printAll(run.logs({ after, follow, step }), json, 'There are no such lines.', (line) => {
    const source = (line.step ?? '-') + ((line.attempt ?? 1) > 1 ? ` (attempt ${line.attempt})` : '')
    const head = `${timeText(line.atMs)}  ${line.level.padEnd(5)}  ${source}  `
    return line.text.split('\n').map((text) => head + text.replaceAll('\t', '  '))
  })
}

async function printAll<Item>(
  items: AsyncIterable<Item>,
  json: boolean | undefined,
  ifEmpty: string,
  linesOf: (item: Item) => readonly string[],
): Promise<void> {
  let isEmpty = true
  for await (const item of items) {
    isEmpty = false
    print((json === true ? [JSON.stringify(plain(item, false))] : linesOf(item)).map(safeLine).join('\n'))
    await outputDrained()
  }
  if (isEmpty && json !== true) note(ifEmpty)
}
