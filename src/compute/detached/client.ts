/** Submits and controls detached programs and sweeps. A change is stored first, so the wait for it may be interrupted. */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { encode } from '../../base/codec/codec.ts'
import { checkCount } from '../../base/option-checks.ts'
import { isDaemon } from '../../kernel/member-role.ts'
import { inUseMark } from '../../kernel/ports/server-rows.ts'
import { sleep } from '../../kernel/sleep.ts'
import { detachedFeature } from '../../platform/processes.ts'
import { workModuleOf } from '../../platform/work-modules.ts'
import type { ExecOptions } from '../client.ts'
import { checkVariables, executableMsMax } from '../interface.ts'
import type { StartOptions } from '../../work/run-types.ts'
import type { WorkFunction } from '../../work/functions/interface.ts'
import { checkPlaceable } from '../pool/client.ts'
import type { System } from '../../system/system.ts'
import { areMet, pin, pinAgain, type WantedDependency } from './after.ts'
import {
  type Command,
  drawId,
  type GangRequest,
  personOf,
  type Plan,
  type Program,
  type Sweep,
  supervisorName,
  sweepRetentionMs,
  workName,
} from './interface.ts'
import { countOf, itemName, type Items } from './items.ts'
import { executableObstacle } from './later-executable.ts'
import { describe, type Detached, findDetached, inputOf, latestInputOf, nameInUse } from './inspect.ts'
import { keyForName } from './program-names.ts'
import {
  erase,
  eraseUnneeded,
  isPastKeeping,
  storeSubmitted,
  type Submitted,
  submittedOf,
  type Variables,
} from './submission-rows.ts'
import { type ScriptSource, withScripts } from './scripts.ts'
import { newTally, type Tally, tallyForRetry } from './tally.ts'
import { programs } from './detached-run.ts'

export { keyForName, nameFor, type NameUse, programNamed } from './program-names.ts'
export { ErasedVariablesError, withSubmitted } from './submission-rows.ts'
export type { ScriptSource } from './scripts.ts'
export { programOfRank } from './ranks.ts'
export { currentCapabilities, reissuedOf, ReplacedRootError } from './reissued.ts'
export { definePrograms, programs } from './detached-run.ts'

const pollMs = 100
const supervisorsPollMs = 15
/** How long to wait for daemons to load their supervisors at the first use. */
const supervisorsMsMax = 10_000
/** The program is sent with every poll of its supervisor. */
const programBytesMax = 60_000
const variablesBytesMax = 524_288
/** A tally of so many items is still small enough for `describe`. */
const itemsMax = 100_000
const atOnceDefault = 1_000
/** The name of an item must be short enough to be its run's key. */
const sweepNameCharactersMax = 200

export interface DetachOptions extends ExecOptions {
  /** `USER@HOST`. */
  readonly submitter: string
  readonly name: string | undefined
  readonly stopTimeoutMs: number
  readonly retries?: number | undefined
  /** Makes it a sweep, whose `timeoutMs` applies to each item. */
  readonly items?: Items | undefined
  readonly hasLineParts?: boolean | undefined
  readonly atOnce?: number | undefined
  readonly failuresMax?: number | undefined
  readonly output?: Program['output']
  readonly input?: Program['input']
  readonly needs?: Program['needs']
  readonly gang?: GangRequest | undefined
  readonly after?: readonly WantedDependency[]
}

interface DetachHooks {
  /** Left out: its script is read when it starts. */
  readonly readScript?: ScriptSource | undefined
  /** The program has passed all checks. This is awaited before its run is stored. */
  readonly prepare?: (program: Program) => Promise<void>
}

interface Submission extends Submitted {
  readonly key: string
  readonly program: Program
  /** The program that has the key now. */
  readonly replaced: Program | undefined
}

/** What `resubmit` can change. A limit that is left out stays as it was. */
interface Limits extends Pick<DetachOptions, 'timeoutMs' | 'memoryMegabytesMax' | 'retries' | 'failuresMax'> {
  readonly cores?: number | undefined
}

/**
 * Resolves to the program's name when its run is stored.
 * @throws CardumenError `run-exists`, and those of `exec`.
 */
export async function detach(
  system: System,
  file: string,
  given: DetachOptions,
  { prepare, readScript }: DetachHooks = {},
): Promise<string> {
  const { items, hasLineParts, atOnce, failuresMax, after: wanted = [], ...single } = given
  const { name, stopTimeoutMs, on, timeoutMs, retries, needs, gang, input, output, submitter, ...rest } = single
  const { member } = system.internals
  if (items !== undefined) checkSweep(items, name)
  const after = await pin(system, wanted)
  // The time of a wait does not count for the limit.
  const deadlineMs = (items ?? needs ?? after) === undefined ? timeoutMs : undefined
  const executables = await system.internals.compute.executables()
  const { open: env, secret } = divided(executables.variablesWith(rest.env, rest.slurm))
  const options = { ...rest, env, ...(deadlineMs === undefined && { timeoutMs }), capabilities: system.environment }
  const parts = (gang?.parts ?? []).map(async (part) => {
    const { origin } = await executables.portable(part.file, options)
    return { ...part, origin }
  })
  const unpinned: Program = {
    ...(gang && { gang: { ...gang, parts: await Promise.all(parts) } }),
    ...(await executables.portable(file, options)),
    needs,
    stopTimeoutMs,
    retries,
    input,
    ...(output !== '/dev/null' && { output, keepsOutput: true }),
    submitter,
  }
  const { program, scripts } = await withScripts(unpinned, readScript)
  if (encode(program).length > programBytesMax)
    throw new CardumenError('too-large', `The arguments are over ${programBytesMax} bytes.`, {
      hint: 'Put them into a file of its folder.',
    })
  await awaitSupervisors(system)
  const checked = await checkSubmission(system, program, { on, after })
  await prepare?.(program)
  const key = name === undefined ? drawName(system, file) : await keyForName(system, name, personOf(program))
  const other = await describe(system, key)
  if (other !== undefined && other.module !== workModuleOf(workName)) throw nameInUse(key)
  if (other?.functionName === 'sweep' && other.endedAtMs !== undefined) {
    // Its items would pass for those of the name's next owner.
    const [, earlier] = await inputOf(system, other)
    await system.runs.delete({ tag: (earlier as Sweep).id })
  }
  const replaced = other && (await inputOf(system, other))[0]
  return await submitStored(system, { key, program, variables: secret, scripts, replaced }, async (stored) => {
    if (items === undefined)
      return await submit(system, 'exec', [stored, { kind: 'run', on, commands: [], after, ...checked }], {
        key,
        deadlineMs,
      })
    const id = `sweep-${drawId(member)}`
    const sweep: Sweep = {
      id,
      round: id,
      items,
      hasLineParts,
      on,
      atOnce: atOnce ?? atOnceDefault,
      failuresMax,
      after,
      ...checked,
    }
    return await submit(system, 'sweep', [stored, sweep, newTally(countOf(items))], { key })
  })
}

/** Only the variables that choose the host and the mode of the output stay in the run. */
function divided(variables: Variables): { readonly open: Variables; readonly secret: Variables } {
  checkVariables(variables)
  if (encode(variables).length > variablesBytesMax)
    throw new CardumenError('too-large', `The variables are over ${variablesBytesMax} bytes.`, {
      hint: 'Unset the largest, or put them into a file of its folder.',
    })
  const { open = [], secret = [] } = Object.groupBy(Object.entries(variables), ([name]) =>
    ['PATH', 'CARDUMEN_UMASK'].includes(name) ? 'open' : 'secret',
  )
  return { open: Object.fromEntries(open), secret: Object.fromEntries(secret) }
}

/** Stores the rows of a program, has `start` store its run, and erases the rows of the program that loses the key. */
async function submitStored(
  system: System,
  { key, program, replaced, ...submitted }: Submission,
  start: (stored: Program) => Promise<string>,
): Promise<string> {
  const { engine } = system.internals.member
  const stored = await storeSubmitted(system, key, program, submitted)
  try {
    await start(stored)
  } catch (error) {
    // After any other error, the run may exist.
    if (isCardumenError(error, 'run-exists')) await erase(engine, stored)
    throw error
  }
  // An item shares the rows of its sweep.
  if (replaced !== undefined && replaced.round === undefined) await erase(engine, replaced)
  return key
}

/** Refuses a program that no host could run, unless a dependency may still build its executable. */
async function checkSubmission(
  system: System,
  program: Program,
  { on, after = [] }: Pick<Plan, 'on' | 'after'>,
): Promise<Pick<Plan, 'lacksExecutable'>> {
  if (!areMet(after)) return { lacksExecutable: (await executableObstacle(system, program, on)) !== undefined }
  await checkPlaceable(system, program, { on })
  return {}
}

/** Asks for a reservation that lasts at most as long as this member. Resolves to the name of its run. */
export async function submitHold(
  system: System,
  file: string,
  options: ExecOptions,
  { needs, submitter }: Pick<Program, 'needs' | 'submitter'>,
): Promise<string> {
  const { member } = system.internals
  const { on, env, stdin: _stdin, ...rest } = options
  // Only the search for the executable needs a variable, so no other is stored.
  const stored = {
    ...rest,
    env: env?.['PATH'] === undefined ? {} : { PATH: env['PATH'] },
    capabilities: system.environment,
  }
  const portable = await (await system.internals.compute.executables()).portable(file, stored)
  const program: Program = {
    ...portable,
    needs,
    stopTimeoutMs: 0,
    submitter,
    heldFor: member.address,
  }
  await awaitSupervisors(system)
  await checkPlaceable(system, program, { on })
  return await submit(system, 'hold', [program, { kind: 'run', on, commands: [] }], { key: drawName(system, file) })
}

function drawName(system: System, file: string): string {
  const base = file.replace(/^.*[/\\]/s, '').replace(/^\W+|[^\w.-]/g, '')
  return `${base || 'program'}-${drawId(system.internals.member).slice(0, 8)}`
}

/**
 * Submits an ended program again, or those items of an ended sweep that have not succeeded. It takes its script
 * again. If its variables are erased, it gets those of this process, and `onErased` is called first.
 */
export async function resubmit(
  system: System,
  ended: Detached,
  limits: Limits,
  { readScript, onErased }: Pick<DetachHooks, 'readScript'> & { readonly onErased?: () => void } = {},
): Promise<void> {
  const { name: key, sweep } = ended
  if (ended.program.round !== undefined)
    throw new CardumenError('option-invalid', `${key} is an item of a sweep.`, { hint: "Give the sweep's name." })
  if (ended.program.heldFor !== undefined)
    throw new CardumenError('option-invalid', `${key} was attached to a command.`, { hint: 'Repeat that command.' })
  const { failuresMax = sweep?.failuresMax } = limits
  if (failuresMax !== undefined && sweep === undefined)
    throw new CardumenError('option-invalid', `--max-failures needs a sweep, and ${key} is a single program.`)
  for (const name of ['timeoutMs', 'memoryMegabytesMax'] as const)
    if (limits[name] !== undefined) checkCount(name, limits[name], 1, executableMsMax)
  await awaitSupervisors(system)
  const run = await system.runs.get(key).describe()
  const input = await inputOf(system, run)
  const after = await pinAgain(system, run)
  const timeoutMs = limits.timeoutMs ?? (run.deadlineAtMs && Math.round(run.deadlineAtMs - run.startedAtMs))
  const deadlineMs = (sweep ?? ended.program.needs ?? limits.cores ?? after) === undefined ? timeoutMs : undefined
  const limited = withLimits(ended.program, { ...limits, timeoutMs: deadlineMs === undefined ? timeoutMs : undefined })
  const { member } = system.internals
  const kept = await submittedOf(member.engine, limited)
  // From another host, a local script cannot be read. The program then runs the file that its own host has.
  const { host, folder } = limited.origin
  const isReachable = folder !== undefined || host === (await system.internals.compute.executables()).ownHost
  const { program, scripts } = await withScripts(limited, readScript, isReachable ? kept?.scripts : {})
  if ((limits.cores ?? limits.memoryMegabytesMax) !== undefined)
    await checkSubmission(system, program, { on: (input[1] as Pick<Sweep, 'on'>).on, after })
  const isErased =
    program.variables !== undefined && (kept === undefined || isPastKeeping(run.endedAtMs, member.clock.wallMs()))
  if (isErased) onErased?.()
  const variables = isErased
    ? divided((await system.internals.compute.executables()).variablesWith({}, ended.program.options.slurm)).secret
    : (kept?.variables ?? {})
  await submitStored(system, { key, program, variables, scripts, replaced: ended.program }, async (stored) => {
    if (sweep === undefined) {
      const plan: Plan = { ...(input[1] as Plan), after, used: ended.used }
      return await submit(system, 'exec', [stored, plan], { key, deadlineMs })
    }
    const recorded = run.steps.findLast(
      ({ state, result }) => state === 'done' && 'succeeded' in Object(result),
    )?.result
    const tally = (recorded ?? (await latestInputOf(system, run))[2]) as Tally
    const next = { ...sweep, failuresMax, after, round: drawId(member) }
    return await submit(system, 'sweep', [stored, next, tallyForRetry(tally)], { key })
  })
}

/** Erases the variables of programs that have ended long ago, or whose runs are gone. */
export async function eraseOldSubmissions(system: System, nowMs: number = system.clock.wallMs()): Promise<void> {
  await eraseUnneeded(system.internals.member.engine, nowMs, async (key) => {
    const run = await describe(system, key)
    if (run?.module !== workModuleOf(workName)) return undefined
    const [program] = await inputOf(system, run)
    return { program, isDone: run.state === 'done', endedAtMs: run.endedAtMs }
  })
}

/** A program that reserves cores also reserves its limit of memory. */
function withLimits(program: Program, limits: Limits): Program {
  const { options, needs } = program
  const { timeoutMs = options.timeoutMs, memoryMegabytesMax: memory = options.memoryMegabytesMax } = limits
  const { retries = program.retries, cores = needs?.['cores'] } = limits
  return {
    ...program,
    retries,
    options: { ...options, timeoutMs, memoryMegabytesMax: memory },
    needs: cores === undefined ? needs : { ...needs, cores, ...(memory !== undefined && { memory }) },
  }
}

/**
 * Items wait for a host that can run them. But if all hosts refuse the first one, the command has a mistake, such as a
 * missing folder, so this cancels the sweep. @throws CardumenError `executable-unavailable`.
 */
export async function checkFirstItem(system: System, name: string): Promise<void> {
  const key = itemName(name, 1)
  for (;;) {
    const [whole, item] = await Promise.all([findDetached(system, name), findDetached(system, key)])
    if (whole?.hasEnded !== false || whole.after !== undefined || (whole.items?.failed ?? 0) > 0) return
    if (item !== undefined && item.program.round === whole.sweep?.round && item.state !== 'starting') {
      if (item.isRefused !== true) return
      await system.runs.get(name).cancel()
      await untilDetached(system, name, ({ hasEnded }) => hasEnded)
      throw new CardumenError('executable-unavailable', item.reason ?? `No host can run ${key}.`)
    }
    checkHasDaemons(system)
    await sleep(system.internals.member.clock, pollMs, undefined)
  }
}

async function submit(
  system: System,
  functionName: keyof typeof programs & string,
  input: readonly unknown[],
  options: StartOptions,
): Promise<string> {
  const target = system.open(programs)[functionName] as unknown as WorkFunction<(...args: unknown[]) => void>
  const retention = functionName === 'sweep' && { retentionMs: sweepRetentionMs }
  const run = await target
    // The death of the run's owner is never the program's fault.
    .with({
      ...options,
      ...retention,
      replace: 'ended',
      onConflict: 'use-existing',
      tags: [workName],
      crashes: Infinity,
    })
    .start(...input)
  if (!run.isNew) throw nameInUse(run.key)
  return run.key
}

function checkSweep(items: Items, name = ''): void {
  if (countOf(items) > itemsMax)
    throw new CardumenError('too-large', `A detached sweep has at most ${itemsMax} items, not ${countOf(items)}.`, {
      hint: 'Give each item more work, or submit several sweeps.',
    })
  if (name.length > sweepNameCharactersMax)
    throw new CardumenError('name-invalid', `The name of a sweep has at most ${sweepNameCharactersMax} characters.`)
}

/**
 * Sends a command, and resolves when the program has followed it or has ended. If no host suits the command, this
 * throws and leaves the program alone.
 */
export async function control(system: System, detached: Detached, wanted: Omit<Command, 'id'>): Promise<Detached> {
  await awaitSupervisors(system)
  if (wanted.kind === 'run') await checkPlaceable(system, detached.program, wanted)
  const id = drawId(system.internals.member)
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
    await sleep(system.internals.member.clock, pollMs, undefined)
  }
}

export async function awaitSupervisors(system: System): Promise<void> {
  const { member } = system.internals
  checkHasDaemons(system)
  const areReady = (): boolean => member.servers(supervisorName).length >= daemonCountOf(system)
  if (areReady()) return
  await member.engine.transact({ then: [inUseMark(detachedFeature)] })
  const untilMs = member.clock.now() + supervisorsMsMax
  while (!areReady() && member.clock.now() < untilMs) await sleep(member.clock, supervisorsPollMs, undefined)
}

function checkHasDaemons(system: System): void {
  if (daemonCountOf(system) > 0) return
  throw new CardumenError('system-absent', 'A detached or reserved program needs a daemon, and none is running.', {
    hint: 'Start some with "cardumen up".',
  })
}

function daemonCountOf(system: System): number {
  return system.members().filter(isDaemon).length
}
