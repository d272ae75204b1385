/** `cardumen wait` and `cardumen retry`: the end of a detached program or sweep, and the repetition of what has failed. */
import process from 'node:process'
import { CardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { anyOutage } from '../../base/temporary-errors.ts'
import { type Status, supervisorName } from '../../compute/detached/interface.ts'
import type { Detached } from '../../compute/detached/inspect.ts'
import { settlesWithin, sleep } from '../../kernel/sleep.ts'
import { lastArgument } from '../../os/command-word.ts'
import type { System } from '../../system/system.ts'
import { amountMax, megabytes } from '../shell/amounts.ts'
import { argument, defineCommand, option, timeOption, wholeNumber } from '../shell/command.ts'
import { exitCode } from '../shell/exit-code.ts'
import { joinExisting } from '../shell/joined.ts'
import { note, print } from '../shell/terminal.ts'
import { namedProgram, stateText } from './detached.ts'
import { failuresOption, retriesMax } from './attached-sweep.ts'

const progressMs = 2_000

export const waitCommand = defineCommand({
  name: 'wait',
  summary: 'wait for detached programs, and give their exit code',
  description:
    'Waits until programs or sweeps of "exec --detach" have ended, and shows their progress on a terminal.\nCtrl-C ends only the wait.',
  inputs: [argument('<programs...>', 'the names of detached programs, sweeps or items')],
  examples: [
    ['cardumen wait render && ./publish', 'continue if it succeeds'],
    ['cardumen wait frames/7', 'one item of the sweep "frames"'],
  ],
  exitCodes:
    'that of the first program that has failed; for a sweep, that of the failed item with the lowest number. 124 at the time limit, and 143 after "cardumen kill".',
  async run(options, names: readonly string[]) {
    await using system = await joinExisting(options)
    for (const name of names) await namedProgram(system, name, 'read')
    let firstFailure = 0
    for (const name of names) {
      const code = await waitFor(system, name)
      firstFailure ||= code
    }
    return firstFailure
  },
})

export const retryCommand = defineCommand({
  name: 'retry',
  summary: 'repeat what has failed of a detached program or sweep',
  description:
    'Submits a detached program that has failed or was killed again, with the same name and options, except for the limits that you give.\nOf a sweep, it runs only the items that have not succeeded. Their logs begin again.\nIt runs its script as that is now. It keeps its variables for seven days. Later, it gets those of this shell.',
  inputs: [
    argument('<program>', 'the name of a detached program or sweep'),
    option('--wait', 'then do as "cardumen wait"'),
    option('--memory <size>', 'a new limit of memory, such as 4G', megabytes),
    timeOption('--timeout <time>', 'a new limit of time'),
    option('--cores <n>', 'a new number of cores to wait for', wholeNumber(1, amountMax)),
    option('--retries <n>', 'a new number of retries', wholeNumber(0, retriesMax)),
    failuresOption,
  ],
  examples: [
    ['cardumen retry frames --wait', 'run the failed items, and wait for them'],
    ['cardumen retry frames --memory 4G --timeout 2h', 'give them more memory and time'],
  ],
  async run(options, name: string) {
    const { resubmit } = await import('../../compute/detached/client.ts')
    await using system = await joinExisting(options)
    const before = await namedProgram(system, name, 'change')
    if (!before.hasEnded)
      throw new CardumenError('run-exists', stateText(before), { hint: 'Wait for its end, or kill it first.' })
    if (before.state === 'done') {
      print(`${stateText(before)} There is nothing to repeat.`)
      return exitCode.ok
    }
    const { memory: memoryMegabytesMax, timeout: timeoutMs, cores, retries, maxFailures: failuresMax } = options
    const { scriptSourceOf } = await import('./submitted-script.ts')
    await resubmit(
      system,
      before,
      { memoryMegabytesMax, timeoutMs, cores, retries, failuresMax },
      {
        readScript: scriptSourceOf(system),
        onErased: () => note(`The variables of ${name} are erased, so it gets those of this shell.`),
      },
    )
    if (options.wait) return await waitFor(system, name)
    print(stateText(await namedProgram(system, name, 'read')))
    return exitCode.ok
  },
})

async function waitFor(system: System, name: string): Promise<number> {
  const ended = await untilEnded(system, name)
  print(stateText(ended))
  if (ended.sweep !== undefined && ended.state !== 'done')
    note(
      `To list the items that have not succeeded: cardumen ps ${lastArgument(name)}\nTo repeat them: cardumen retry ${lastArgument(name)}`,
    )
  return ended.exitCode ?? exitCode.failed
}

async function untilEnded(system: System, name: string): Promise<Detached> {
  const { declareWait, findStuckWaits, withStuckReason } = await import('../../compute/node/detached/stuck-waits.ts')
  const { name: key } = await namedProgram(system, name, 'read')
  await using _wait = await declareWait(system, key)
  let result: Promise<unknown> | undefined
  let now: Detached | undefined
  let told: string | undefined
  for (;;) {
    const { clock } = system.internals.member
    // Its error may be that of the wait, so the stored state decides.
    result ??= system.runs
      .get(key)
      .result()
      .catch(() => undefined)
    const mayHaveEnded = await settlesWithin(clock, progressMs, result)
    const look = async (before: Detached | undefined): Promise<Detached> =>
      (before && (await withProgress(system, before))) ?? (await namedProgram(system, name, 'read'))
    now = await look(mayHaveEnded ? undefined : now).catch(recoverWith(undefined, ...anyOutage))
    if (now?.hasEnded) return now
    const shown = now && withStuckReason(now, await findStuckWaits(system).catch(recoverWith([], ...anyOutage)))
    if (shown !== undefined && stateText(shown) !== told) {
      told = stateText(shown)
      if (process.stderr.isTTY || shown.reason !== undefined) note(told)
    }
    if (mayHaveEnded) {
      result = undefined
      await sleep(clock, progressMs, undefined)
    }
  }
}

/** Updates a sweep without reading its run, which has the list of items. Undefined if the run must be read. */
async function withProgress(system: System, before: Detached): Promise<Detached | undefined> {
  const { reportedProgressOf } = await import('../../work/runs/read/inspect.ts')
  const { member } = system.internals
  const expectedState = member.servers(supervisorName).length > 0 ? 'running' : 'waiting'
  if (before.sweep === undefined || before.state !== expectedState) return undefined
  const { sweepPauseOf } = await import('../../compute/detached/inspect.ts')
  if (before.state === 'running' && before.reason !== (await sweepPauseOf(system, before.program))) return undefined
  const status = (await reportedProgressOf(member.engine, before.name)) as Status | undefined
  return status?.state === 'running' ? { ...before, items: status.items, failingHosts: status.failingHosts } : undefined
}
