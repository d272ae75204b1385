/** `cardumen logs`: what a run, a kept service, or all kept services have printed. */
import { usageError } from '../../admin/errors.ts'
import { checkedPath, isPath, lastName } from '../../admin/path-text.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { quoted } from '../../base/excerpt.ts'
import { oneLine } from '../../base/safe-text.ts'
import { lastArgument, shellWord } from '../../os/command-word.ts'
import type { System } from '../../system/system.ts'
import { printServiceLog, printServiceLogs, serviceLogInputs } from '../compute/print-service-log.ts'
import { ownProgram } from '../compute/detached.ts'
import { argument, defineCommand, option, wholeNumber } from '../shell/command.ts'
import { joinExisting } from '../shell/joined.ts'
import { note } from '../shell/terminal.ts'
import { printLog } from './print-run-output.ts'

const linesOfEachService = 20
const failedRunsNamedMax = 3

export const logsCommand = defineCommand({
  name: 'logs',
  summary: 'print what a run or a kept service has printed',
  description: `Prints the log of a durable run, a queued job or a kept service, from any host.\nWithout an argument: the last ${linesOfEachService} lines of every kept service, and the commands for runs that have failed.\nFor a detached program, --raw gives its whole output, byte for byte.\n--follow ends when the run has ended, or the service was removed.`,
  inputs: [
    argument('[run|service]', 'the key of a run, or the path of a service'),
    ...serviceLogInputs,
    option('--step <name>', 'only the lines of this step of a run').conflicts('copy'),
    option('--rank <n>', 'with --raw: only this rank of a gang', wholeNumber(0, 1e6)),
    option('--start <n>', 'with --raw: only this one of the starts that have printed, from 1', wholeNumber(1, 1e6)),
    option('--json', 'print JSON, one line per line'),
  ],
  examples: [
    ['cardumen logs /services/web --follow --tail 50', 'all copies of a service, as they print'],
    ['cardumen logs order-42 --step charge', 'what one step has printed'],
    ['cardumen logs --since 10m', 'all services'],
  ],
  exitCodes: '0 done, 1 there is no such run or service, 2 wrong usage, 3 there is no system.',
  async run(options, name: string | undefined) {
    if (name === undefined && (options.step ?? options.copy) !== undefined)
      throw usageError('--step needs the key of a run, and --copy the path of a service.')
    await using system = await joinExisting(options)
    const { services, runs } = system
    const paths = (await services.list()).map(({ path }) => path).toSorted()
    if (name === undefined) {
      const tail = options.tail ?? (options.since === undefined ? linesOfEachService : Infinity)
      if (options.json !== true) await noteFailedRuns(system)
      if (paths.length > 0) return await printServiceLogs(services, paths, { ...options, tail })
      return note('There are no kept services. For a run, give its key: "cardumen work runs" lists them.')
    }
    // The key of a run may look like a path too.
    if (isPath(name) && paths.includes(checkedPath(name))) {
      if (options.step !== undefined) throw usageError(oneLine(`--step needs a run, but ${name} is a service.`))
      return await printServiceLog(services, checkedPath(name), options)
    }
    try {
      const run = runs.get((await ownProgram(system, name, 'read'))?.name ?? name)
      const { printKeptOutput } = await import('../compute/print-kept-output.ts')
      if (options.copy === undefined && (await printKeptOutput(system, run.key, options))) return
      if (options.copy === undefined) return await printLog(system, run, options)
      await run.describe({ stepsLimit: 1 })
      throw usageError(oneLine(`--copy needs a service, but ${name} is a run.`))
    } catch (error) {
      throw isCardumenError(error, 'run-unknown') ? unknown(name, paths) : error
    }
  },
})

async function noteFailedRuns(system: System): Promise<void> {
  const { nameOfRun } = await import('../../admin/problems/program-problems.ts')
  let count = 0
  for await (const { key } of system.runs.list({ state: 'failed' })) {
    if (++count > failedRunsNamedMax) return note('More runs have failed: cardumen work runs --state failed')
    note(oneLine(`A run has failed: cardumen logs ${lastArgument(await nameOfRun(system, key))}`))
  }
}

function unknown(name: string, paths: readonly string[]): CardumenError {
  const meant = paths.find((path) => lastName(path) === lastName(name))
  const hint =
    meant === undefined
      ? '"cardumen service ls" lists the services, and "cardumen work runs" the runs that are kept.'
      : `For the service with this name: cardumen logs ${shellWord(meant)}`
  const code = isPath(name) ? 'name-unknown' : 'run-unknown'
  return new CardumenError(code, `There is no run or kept service ${quoted(name)}.`, { hint })
}
