/**
 * The work of `cardumen drain`, and of `host serve` when it stops: marks a host as drained or removes that mark, and
 * reports the work that is still there. The keeper and the host's daemons act on the mark by themselves
 * (`src/system/node/daemons/draining.ts`).
 */
import { setTimeout as delay } from 'node:timers/promises'
import { daemonsOn, refusalOfDrain, servicesOn } from '../../admin/host-drain.ts'
import { membersOf } from '../../admin/shown-members.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { visible } from '../../base/safe-text.ts'
import type { MemberEntry } from '../../kernel/membership.ts'
import { agentName, runningDaemons } from '../../core/node/local/daemon-records.ts'
import { log } from '../../system/node/daemons/daemon-log.ts'
import { until } from '../../core/node/local/until.ts'
import { type LocalHost, localHostOf } from '../../system/node/daemons/local-host.ts'
import { supervisorAt } from '../../compute/detached/interface.ts'
import { hostReports, unknownHost } from '../../core/node/hosts/host-rows.ts'
import { stateFolderOf } from '../../core/node/local/state-folder.ts'
import { drainedKeyOf, keepsPrograms, markDrained } from '../../core/members/drained-hosts.ts'
import { evacuate, onlyCopiesOn, type Stranded } from '../../files/storage/client.ts'
import { MemberService, memberServiceName } from '../../core/members/status/interface.ts'
import type { System } from '../../system/system.ts'
import type { StandardOptions } from '../shell/command.ts'
import { joinAs } from '../shell/joined.ts'
import { note, print } from '../shell/terminal.ts'
import { counted, duration, size } from '../../admin/units.ts'

export interface DrainOptions extends StandardOptions {
  readonly undo?: boolean
  readonly untilRestart?: boolean
  readonly waitForPrograms?: boolean
  readonly timeout: number
}

const pollMs = 200
const answerTimeoutMs = 1_000
export const reportTimeoutMs = 3_000
const pathsLoggedMax = 20
const programsNamedMax = 5

export async function changeDrain(options: DrainOptions, given: string | undefined): Promise<void> {
  const own = (await localHostOf(stateFolderOf(options))).name
  const host = given ?? own
  await using system = await joinAs(options)
  const { engine } = system.internals.member
  if (!(await hostReports(engine)).some(({ name }) => name === host)) throw unknownHost(host)
  if (options.undo !== true) return await drain(system, host, options)
  const wasDrained = (await engine.delete(drainedKeyOf(host))) !== undefined
  if (host === own) await untilBack(system.stateFolder, options.timeout)
  print(`The host "${host}" ${wasDrained ? 'may take work again' : 'was not drained'}.`)
}

/**
 * Moves what it can off a host that is about to stop, and logs what stays behind. Unlike `drain`, it waits for nothing
 * that no other host could take. The caller removes the mark.
 * @param deadlineMs - on the clock of `performance.now()`.
 * @throws CardumenError what the engine throws.
 */
export async function drainBeforeStop(
  system: System,
  { name: host, hasAgent }: LocalHost,
  deadlineMs: number,
): Promise<void> {
  const { engine, ownership } = system.internals.member
  let isTrying = membersOf(system).some((entry) => entry.host !== host)
  // A host that is not enrolled may never return under its name, so its mark must not outlast it.
  if (isTrying) await markDrained(engine, host, { untilRestart: true, lease: hasAgent ? undefined : ownership.leaseId })
  let before = 0
  // A finishing job may write a file, and the host with the other copy may begin to stop; both need another round.
  for (;;) {
    isTrying &&= await untilEmpty(system, host, deadlineMs)
    if (!system.internals.contents.files.isUsed()) return
    const sizes = await onlyCopiesOn(system.internals, host)
    if (sizes.size === 0) return
    if (!isTrying || sizes.size === before) return await logOnlyCopies(system, sizes)
    before = sizes.size
  }
}

/** Returns false at the deadline. */
async function untilEmpty(system: System, host: string, deadlineMs: number): Promise<boolean> {
  await using files = new Evacuation(system, host)
  let told = ''
  for (;;) {
    const work = (await refusalOfDrain(system, host)) === undefined ? await leftOn(system, host) : []
    const left = [...(await files.left()), ...work].join(', ')
    if (left === '') return true
    if (performance.now() >= deadlineMs) {
      log(agentName, `the drain has reached its time limit; this host still has ${left}`, { level: 'warn' })
      return false
    }
    if (left !== told) log(agentName, `waiting for ${left}`)
    told = left
    await delay(pollMs)
  }
}

/** @param sizes - the sizes of the contents that only this host has, by digest. */
async function logOnlyCopies(system: System, sizes: ReadonlyMap<string, number>): Promise<void> {
  const signal = AbortSignal.timeout(reportTimeoutMs)
  const paths: string[] = []
  try {
    const store = await system.internals.files.store()
    for await (const stat of system.files.withoutHashing().walk('/', { signal })) {
      const contents = stat.kind === 'file' ? await store.contentsOf(stat) : []
      if (contents.some(({ digest }) => sizes.has(digest))) paths.push(`/${stat.path}`)
      if (paths.length === pathsLoggedMax) break
    }
  } catch (error) {
    // The count matters more than the names.
    if (!isCardumenError(error)) throw error
  }
  const total = size(sizes.values().reduce((sum, each) => sum + each))
  const named = paths.length === 0 ? '' : `${paths.length < sizes.size ? ', among them' : ':'} ${paths.join(', ')}`
  const text = `no other host that is up has a copy of ${counted(sizes.size, 'file')} (${total})${named}`
  log(agentName, `${text}. Keep the state folder, and start this host again to read them.`, {
    level: 'warn',
    files: sizes.size,
  })
}

async function drain(
  system: System,
  host: string,
  { untilRestart, waitForPrograms = false, timeout }: DrainOptions,
): Promise<void> {
  const { engine } = system.internals.member
  const refusal = await refusalOfDrain(system, host)
  if (refusal !== undefined) throw refusal
  await markDrained(engine, host, { untilRestart, awaitsPrograms: waitForPrograms })
  // A mark until the restart leaves an earlier one as it is.
  const awaitsPrograms = await keepsPrograms(engine, host)
  const deadlineMs = performance.now() + timeout
  let told: string | undefined
  await using files = new Evacuation(system, host)
  for (;;) {
    const programs = awaitsPrograms ? await programsOn(system, host) : undefined
    const left = programs ?? [...(await files.left()), ...(await leftOn(system, host))].join(', ')
    if (left === '') break
    if ((await engine.get(drainedKeyOf(host))) === undefined)
      throw new CardumenError('cancelled', `The drain of "${host}" was undone before the host was empty.`)
    const shortcut =
      programs === undefined
        ? 'interrupt the work with "cardumen down" on that host'
        : `move the programs with "cardumen drain ${host}"`
    if (performance.now() >= deadlineMs)
      throw new CardumenError('timed-out', `After ${duration(timeout)}, the host "${host}" still has ${left}.`, {
        hint: `The drain continues. Repeat this command to wait longer, ${shortcut}, or run "cardumen drain ${host} --undo".`,
      })
    if (left !== told) note(`Waiting for ${left}.`)
    told = left
    await delay(pollMs)
  }
  print(`The host "${host}" is drained.`)
  const others = membersOf(system).filter((entry) => entry.host === host)
  if (others.length > 0)
    note(`These joined on their own, and still run there: ${others.map(({ id }) => id).join(', ')}.`)
}

/** Describes the detached programs that still run on the host. A daemon that does not answer is left to `leftOn`. */
async function programsOn(system: System, host: string): Promise<string | undefined> {
  const answers = daemonsOn(system, host).map(async ({ address }) => {
    const supervisor = supervisorAt(system.internals.member, address)
    return (await supervisor?.running({}, { timeoutMs: reportTimeoutMs }).catch(() => undefined)) ?? []
  })
  const names = [...new Set((await Promise.all(answers)).flat())].toSorted()
  if (names.length === 0) return undefined
  const more = names.length > programsNamedMax ? ', …' : ''
  return `${counted(names.length, 'detached program')} (${visible(names.slice(0, programsNamedMax).join(', '))}${more})`
}

/** Copies the host's files as its daemons do, since it may have only members that joined on their own. */
class Evacuation implements AsyncDisposable {
  readonly #stop = new AbortController()
  readonly #ended: Promise<void>
  #stranded: Stranded | 'unknown' | 'none' = 'unknown'

  constructor(system: System, host: string) {
    const onStranded = (stranded: Stranded): void => {
      this.#stranded = stranded
    }
    this.#ended = evacuate(system.internals, host, { onStranded, signal: this.#stop.signal }).then(() => {
      this.#stranded = 'none'
    })
    this.#ended.catch(() => undefined) // `left` throws it.
  }

  async left(): Promise<string[]> {
    await Promise.race([
      this.#ended,
      delay(this.#stranded === 'unknown' ? answerTimeoutMs : 0, undefined, { ref: false }),
    ])
    if (this.#stranded === 'none') return []
    if (this.#stranded === 'unknown') return ['files that are being counted']
    const { count, sizeBytes, reason } = this.#stranded
    return [
      `${counted(count, 'file')} with too few copies elsewhere (${size(sizeBytes)}${reason === undefined ? '' : `; ${reason}`})`,
    ]
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort()
    await this.#ended.catch(() => undefined)
  }
}

/** Describes what is still on the host. */
async function leftOn(system: System, host: string): Promise<string[]> {
  const services = (await servicesOn(system, host)).map(
    ({ path, reason }) => `the service ${path}${reason === undefined ? '' : ` (${reason})`}`,
  )
  const daemons = await Promise.all(daemonsOn(system, host).map((entry) => describe(system, entry)))
  return [...services, ...daemons]
}

async function describe(system: System, { id }: MemberEntry): Promise<string> {
  const operations = await system
    .open(MemberService, memberServiceName(id))
    .status(undefined, { timeoutMs: answerTimeoutMs })
    .then(
      ({ operationsRunning }) => [...new Set(operationsRunning)].filter((name) => !name.startsWith('member.')),
      () => [], // It is about to leave, or its lease is about to end.
    )
  return operations.length === 0
    ? `the member ${id}`
    : `the member ${id} (running ${operations.toSorted((left, right) => left.localeCompare(right)).join(', ')})`
}

/** Waits until this host's daemons serve again. Only the host's own records tell which daemons it has. */
async function untilBack(folder: string, timeoutMs: number): Promise<void> {
  const away = (): string[] => runningDaemons(folder).flatMap(({ name, state }) => (state === 'serving' ? [] : [name]))
  if (await until(() => away().length === 0, timeoutMs)) return
  throw new CardumenError('timed-out', `Not back after ${duration(timeoutMs)}: ${away().join(', ')}.`, {
    hint: 'A member that had begun to leave first finishes its work; "cardumen status" shows it.',
  })
}
