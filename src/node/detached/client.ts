/** Starts, lists and controls detached programs. A change is stored first, so the wait for it may be interrupted. */
import { randomUUID } from 'node:crypto'
import { basename } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { CardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { inUseMark } from '../../kernel/ports/server-rows.ts'
import { detachedFeature } from '../../platform/processes.ts'
import { workModuleOf } from '../../platform/work-targets.ts'
import type { ExecOptions } from '../../services/compute/client.ts'
import type { RunDescription } from '../../services/durable/types.ts'
import type { System } from '../../services/system.ts'
import { until } from '../daemons/until.ts'
import { type Command, type Program, type Status, supervisorName, workName } from './interface.ts'
import { chooseDaemon, programs } from './work.ts'
import { encode } from '../../base/codec/codec.ts'

const pollMs = 100
/** How long to wait for daemons to load their supervisors at the first use. Earlier releases have none. */
const supervisorsMsMax = 10_000
/** The program is read back with `describe`, which leaves out an input of over 64 KiB. */
const programBytesMax = 60_000

export interface Detached extends Omit<Status, 'state'> {
  readonly name: string
  readonly state: Status['state'] | RunDescription['state']
  readonly hasEnded: boolean
  readonly startedMs: number
  readonly program: Program
}

interface DetachOptions extends ExecOptions {
  readonly name: string | undefined
  readonly stopTimeoutMs: number
}

/** Resolves to the program's name when its run is stored. @throws CardumenError `run-exists`, and those of `exec`. */
export async function detach(system: System, file: string, given: DetachOptions): Promise<string> {
  const { name, stopTimeoutMs, on, timeoutMs, ...options } = given
  const executables = await system.internals.executables()
  const program = {
    ...(await executables.portable(file, { ...options, capabilities: system.environment })),
    stopTimeoutMs,
  }
  if (encode(program).length > programBytesMax)
    throw new CardumenError('too-large', `The arguments and variables are over ${programBytesMax} bytes.`, {
      hint: 'Put them into a file of its folder.',
    })
  await awaitSupervisors(system)
  await chooseDaemon(system, program, { on })
  const key = name ?? `${basename(file).replace(/^\W+|[^\w.-]/g, '') || 'program'}-${randomUUID().slice(0, 8)}`
  const other = await describe(system, key)
  if (other !== undefined && other.module !== workModuleOf(workName)) throw nameInUse(key)
  const run = await system
    .open(programs)
    // The death of the run's owner is never the program's fault.
    .exec.with({
      key,
      replace: 'ended',
      onConflict: 'use-existing',
      tags: [workName],
      deadlineMs: timeoutMs,
      crashes: Infinity,
    })
    .start(program, { kind: 'run', on, commands: [] })
  if (!run.isNew) throw nameInUse(key)
  return run.key
}

export async function listDetached(system: System, withEnded: boolean): Promise<Detached[]> {
  const found: Detached[] = []
  for await (const { key, endedAtMs } of system.runs.list({ tag: workName })) {
    const detached = withEnded || endedAtMs === undefined ? await findDetached(system, key) : undefined
    if (detached !== undefined) found.push(detached)
  }
  return found
}

export async function findDetached(system: System, name: string): Promise<Detached | undefined> {
  const run = await describe(system, name)
  if (run?.module !== workModuleOf(workName)) return undefined
  const [program] = run.input as [Program]
  const facts = { name: run.key, program, startedMs: run.startedAtMs, hasEnded: run.endedAtMs !== undefined }
  const status = (run.progress as Status | undefined) ?? { state: 'starting', commands: [] }
  const { commands } = status
  if (facts.hasEnded) return { ...facts, commands, state: run.state, reason: run.failure ?? '' }
  if (run.problem === undefined || status.state === 'frozen') return { ...facts, ...status }
  return { ...facts, commands, state: 'waiting', reason: run.problem }
}

/**
 * Sends a command, and resolves when the program has followed it or has ended. If no host suits the command, this
 * throws and leaves the program alone.
 */
export async function control(system: System, detached: Detached, wanted: Omit<Command, 'id'>): Promise<Detached> {
  await awaitSupervisors(system)
  if (wanted.kind === 'run') await chooseDaemon(system, detached.program, wanted)
  const id = randomUUID()
  await system.runs.get(detached.name).send('command', { ...wanted, id })
  return await untilDetached(system, detached.name, (now) => now.commands.includes(id) && now.state !== 'starting')
}

/** Polls until `isReached` holds or the program has ended. */
export async function untilDetached(
  system: System,
  name: string,
  isReached: (now: Detached) => boolean,
): Promise<Detached> {
  for (;;) {
    const now = await findDetached(system, name)
    if (now === undefined) throw new CardumenError('run-unknown', `The run of "${name}" was removed.`)
    if (now.hasEnded || isReached(now)) return now
    checkHasDaemons(system)
    await delay(pollMs)
  }
}

async function awaitSupervisors(system: System): Promise<void> {
  const { member } = system.internals
  checkHasDaemons(system)
  const areReady = (): boolean => member.servers(supervisorName).length >= daemonCountOf(system)
  if (areReady()) return
  await member.engine.transact({ then: [inUseMark(detachedFeature)] })
  await until(areReady, supervisorsMsMax)
}

function checkHasDaemons(system: System): void {
  if (daemonCountOf(system) > 0) return
  throw new CardumenError('system-absent', 'A detached program needs a daemon, and none is running.', {
    hint: 'Start some with "cardumen up".',
  })
}

function daemonCountOf(system: System): number {
  return system.members().filter(({ tags }) => tags['daemon'] === 1).length
}

async function describe(system: System, key: string): Promise<RunDescription | undefined> {
  return await system.runs.get(key).describe({ stepsLimit: 0 }).catch(recoverWith(undefined, 'run-unknown'))
}

function nameInUse(name: string): CardumenError {
  return new CardumenError('run-exists', `Another program or run has the name "${name}".`, {
    hint: 'Choose another name. "cardumen ps" lists the programs.',
  })
}
