/** Prints the logs of kept services, for `cardumen logs` and `cardumen service logs`. */
import { oneLine } from '../../base/safe-text.ts'
import type { ServiceLogLine, Services } from '../../compute/keeper/interface.ts'
import { option, type OptionsOf, wholeNumber } from '../shell/command.ts'
import { type Log, logInputs, printLogs } from '../shell/log-printer.ts'
import { note, print, printColoured } from '../shell/terminal.ts'

export const serviceLogInputs = [
  ...logInputs,
  option('--copy <n>', 'only the lines of this copy of a service', wholeNumber(1, 1e9)),
] as const

type Options = OptionsOf<typeof serviceLogInputs>
type Line = ServiceLogLine & { readonly service: string }

export async function printServiceLog(services: Services, path: string, options: Options): Promise<void> {
  await printLogs([logOf(services, path, '', options)], options, async () => {
    if ((options.since ?? options.copy) !== undefined) return note('There are no such lines.')
    // Daemons of a release without logs have only this.
    const outputs = await services.output(path)
    if (outputs.length === 0) note(oneLine(`No copy of ${path} has started yet. "cardumen service ls" says why.`))
    for (const { version, host, failure = 'is running', text } of outputs) {
      print(oneLine(`--- version ${version} on ${host} ${failure}`))
      printColoured('', text.trimEnd())
    }
  })
  if (options.follow) note(oneLine(`${path} was removed.`))
}

export async function printServiceLogs(services: Services, paths: readonly string[], options: Options): Promise<void> {
  const width = Math.max(...paths.map((path) => path.length))
  const logs = paths.map((path) => logOf(services, path, `${path.padEnd(width)}  `, options))
  await printLogs(logs, options, () => note('The services have printed no such lines.'))
}

function logOf(services: Services, service: string, label: string, { tail = Infinity, copy }: Options): Log<Line> {
  // At least one line is read, since following begins after it.
  const readMax = tail < Infinity && copy === undefined ? Math.max(1, tail) : undefined
  return {
    async *read(options) {
      const range = { ...options, tail: options.follow ? undefined : readMax }
      for await (const line of services.logs(service, range)) yield { service, ...line }
    },
    start: readMax === undefined ? 0 : undefined,
    base: 0,
    isWanted: (line) => copy === undefined || line.copy === copy,
    sourceOf: (line) => `${label}${line.host}#${line.copy}  ${line.stream}`,
  }
}
