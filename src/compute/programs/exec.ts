/**
 * Finds the host for an executable and starts it there, for `system.exec`.
 *
 * Hosts have different files, so all members are asked at each start. Among those that can run the executable the choice
 * follows Amoeba's run server: speed is cores divided by load, and suitability is speed times free memory. If the start
 * fails before anything ran, the next best member is tried.
 */
import { CardumenError, invalidOption, isCardumenError } from '../../base/cardumen-error.ts'
import { checkCount } from '../../base/option-checks.ts'
import type { Address } from '../../base/identifiers.ts'
import type { Member } from '../../kernel/member.ts'
import { productTagsOf } from '../../kernel/member-role.ts'
import { executablePriorities, supervisorTag } from '../../platform/processes.ts'
import type { Project } from '../../platform/project.ts'
import { DrainedHosts, readDrainedHosts } from '../../core/members/drained-hosts.ts'
import { capabilitySet } from '../../core/naming/environment.ts'
import type { RunClient } from '../client.ts'
import {
  argumentCharactersMax,
  argumentsMax,
  checkVariables,
  executableMsMax,
  pathCharactersMax,
} from '../interface.ts'
import type { RunService } from '../jobs/job-channel.ts'
import { locationsOf } from './project-locations.ts'
import { checkedSize, type ExecOptions, type PortableExec, type RemoteProgram } from './remote-program.ts'
import { type Build, folderStartTimeoutMs } from './system-folder.ts'
import { memoryMegabytesUseful, type JobServer } from '../jobs/job-servers.ts'

const answerTimeoutMs = 30_000
/** Once a member can run the executable, the others have this long to answer. */
const laterAnswersMs = 1_000
const nodeArchitectures: Readonly<Record<string, string>> = { x86_64: 'x64', amd64: 'x64', aarch64: 'arm64' }

export interface Candidate {
  readonly site: JobServer
  readonly host: string
  offer?: Awaited<ReturnType<RunService['findExecutable']>> | undefined
  /** Why it cannot run the executable. */
  obstacle?: string | undefined
}

interface AbleMember {
  readonly address: Address
  readonly host: string
}

interface Caller {
  readonly client: RunClient
  readonly member: Member
  readonly project?: Project | undefined
  readonly build?: Build
}

/** Its methods throw CardumenError `executable-unavailable`, `name-unknown`, `option-invalid` and `cancelled`. */
export class Executables {
  readonly #caller: Caller

  constructor(caller: Caller) {
    this.#caller = caller
  }

  /** Undefined in a system of one machine. */
  get ownHost(): string | undefined {
    return this.#caller.project?.host
  }

  async start(file: string, options: PortableExec['options']): Promise<RemoteProgram> {
    // A recipe brings all its variables, and this process has those of an earlier one.
    const env = this.#caller.build === undefined ? this.variablesWith(options.env) : options.env
    return await exec(this.#caller, await this.portable(file, { ...options, ...(env && { env }) }))
  }

  /** The variables of a program that this process submits. */
  variablesWith(given: ExecOptions['env'] = {}, job?: ExecOptions['slurm']): Record<string, string> {
    const all = this.#caller.client.variablesWith(given)
    const names = job?.exportedNames
    if (names === undefined) return all
    return Object.fromEntries(Object.entries(all).filter(([name]) => name in given || names.includes(name)))
  }

  async portable(file: string, options: PortableExec['options']): Promise<PortableExec> {
    check(file, options)
    const { client, project, build } = this.#caller
    const found = await client.folderFor(file.includes('/') ? file : undefined, options)
    const folder = found && { ...found, ...(build && { isRecipe: true }) }
    const workingFolder = folder === undefined ? absoluteIn(project, options.workingFolder) : options.workingFolder
    const places = locationsOf(project, file, folder === undefined ? workingFolder : undefined)
    const isNamed = options.workingFolder !== undefined && options.isFolderImplied !== true && build === undefined
    return {
      file,
      options: { ...options, workingFolder },
      origin: { host: project?.host, folder, places, ...client.submission(isNamed && places?.isHome !== true) },
    }
  }

  /**
   * Finds the members that can run it and for which `obstacleOf` returns undefined, the best first. Starts nothing.
   * @param onUnable - gets the obstacle of each other member. If it is given, slow members are awaited too.
   */
  async ableMembers(
    wanted: PortableExec,
    on: string | undefined,
    obstacleOf: (address: Address, host: string) => string | undefined,
    onUnable?: (host: string, obstacle: string) => void,
  ): Promise<readonly [AbleMember, ...AbleMember[]]> {
    const { client, member } = this.#caller
    const candidates = await candidatesOf(client, member, on)
    for (const each of candidates) each.obstacle ??= obstacleOf(each.site.address, each.host)
    const options = { ...wanted.options, isAttached: true, awaitsAll: onUnable !== undefined }
    await askAll(candidates, (each) => queryOf(client, wanted, each), options, member)
    for (const { host, obstacle } of candidates) if (obstacle !== undefined) onUnable?.(host, obstacle)
    const [best, ...others] = bySuitability(candidates).map(({ site, host }) => ({ address: site.address, host }))
    if (best === undefined) throw unavailable(wanted.file, candidates)
    return [best, ...others]
  }

  /** Starts a detached program on this member. */
  async supervise(
    wanted: PortableExec & { readonly stopTimeoutMs: number },
    stdin: ExecOptions['stdin'] = '',
  ): Promise<RemoteProgram> {
    const { id, address } = this.#caller.member
    const entry = this.#caller.member.members().find((each) => each.address === address)
    // This member may run the programs of a daemon, which is the supervisor that their runs know.
    const supervisor = (productTagsOf(entry ?? {})[supervisorTag] ?? address) as Address
    const stopTimeoutMs = Math.min(Math.ceil(wanted.stopTimeoutMs), executableMsMax)
    const supervision = { supervisor, stopTimeoutMs }
    const own = { ...wanted, options: { ...wanted.options, on: id, stdin } }
    return await exec(this.#caller, own, supervision, await drainedHostsOf(this.#caller.member))
  }
}

/** A host must not complete the path with a folder of its own. */
function absoluteIn(project: Project | undefined, path: string | undefined): string | undefined {
  if (project === undefined || (path !== undefined && /^(?:\/|[a-z]:[\\/])/i.test(path))) return path
  return path === undefined || path === '.' ? project.folder : `${project.folder}/${path}`
}

const followedDrains = new WeakMap<Member, Promise<DrainedHosts>>()

function drainedHostsOf(member: Member): Promise<DrainedHosts> {
  return followedDrains.getOrInsertComputed(member, () =>
    DrainedHosts.follow(member, () => undefined).then((drained) => {
      void member.ended.then(() => drained.close())
      return drained
    }),
  )
}

function queryOf(
  client: RunClient,
  { file, options, origin }: PortableExec,
  { host }: Candidate,
): Parameters<RunService['findExecutable']>[0] {
  return {
    file,
    workingFolder: options.workingFolder,
    ...(origin.folder && { systemFolder: { ...client.stamped(origin.folder), host: origin.host } }),
    searchPath: options.env?.['PATH'],
    isPinned: origin.script?.word === 0,
    submittedPath: origin.submitter?.searchPath,
    places: origin.host === host ? undefined : origin.places,
  }
}

async function exec(
  { client, member, build }: Caller,
  wanted: PortableExec,
  supervision?: { readonly supervisor: Address; readonly stopTimeoutMs: number },
  followed?: DrainedHosts,
): Promise<RemoteProgram> {
  const { file, options, origin, scriptBytes } = wanted
  const { args = [], env = {}, priority = 'normal', timeoutMs, memoryMegabytesMax } = options
  const terminal = options.terminal === undefined ? undefined : checkedSize(options.terminal)
  const isAttached = origin.folder !== undefined || terminal !== undefined
  const queryFor = (candidate: Candidate): ReturnType<typeof queryOf> => queryOf(client, wanted, candidate)
  const rest = { args, env, capabilities: { ...capabilitySet(options.capabilities) }, submitter: origin.submitter }
  const terms = {
    priority,
    timeoutMs,
    memoryMegabytesMax,
    ...(terminal && { terminal }),
    ...(options.slurm && { slurm: options.slurm }),
    ...supervision,
    ...(origin.script &&
      scriptBytes && { script: { word: origin.script.word, argumentCount: args.length, bytes: scriptBytes } }),
  }
  const candidates = await candidatesOf(client, member, options.on, followed)
  for (const each of candidates) each.obstacle ??= build?.obstacleOf(each.site.memberId)
  await askAll(candidates, queryFor, options, member)
  for (;;) {
    if (options.signal?.aborted === true) throw new CardumenError('cancelled', `The start of ${file} was cancelled.`)
    for (const { site, host, offer, obstacle } of candidates)
      if (offer === undefined || obstacle !== undefined) build?.onPassedOver(site.memberId, host, obstacle)
    const best = mostSuitable(candidates)
    if (best === undefined && supervision !== undefined)
      throw new CardumenError('process-failed', candidates[0]?.obstacle ?? 'no answer')
    if (best === undefined) throw unavailable(file, candidates)
    try {
      const request = { ...rest, terms, query: queryFor(best) }
      const start = (callOptions: { timeoutMs: number }) =>
        best.site.run.exec(request, isAttached ? { timeoutMs: folderStartTimeoutMs } : callOptions)
      return await client.startOn(best.site, file, start, { ...options, isExecutable: true })
    } catch (error) {
      const isUnstarted = isCardumenError(error) && (error.executed === 'no' || error.code === 'process-failed')
      if (!isUnstarted || supervision !== undefined || client.closed.aborted || error.code === 'too-large') throw error
      best.obstacle = error.message
    }
  }
}

/** @param followed - saves a read, for a program whose placement has just made it. */
async function candidatesOf(
  client: RunClient,
  member: Member,
  on: string | undefined,
  followed?: DrainedHosts,
): Promise<readonly Candidate[]> {
  const sites = await client.sitesForExecutables(on)
  const all = sites.map((site) => ({ site, host: client.hostOf(site) ?? site.memberId }))
  const wanted = all.filter(({ site, host }) => on === undefined || on === host || on === site.memberId)
  const mayBeDrained = followed === undefined || wanted.some(({ host }) => followed.has(host))
  const drained = mayBeDrained ? await readDrainedHosts(member.engine) : new Set<string>()
  // The members of a drained host soon withdraw their offers, and are then no longer among the sites.
  if (on !== undefined && drained.has(on))
    throw new CardumenError('executable-unavailable', `The host ${on} is drained and takes no new work.`, {
      hint: 'Choose another host, or name none.',
    })
  if (wanted.length === 0)
    throw new CardumenError('name-unknown', `No host or member named "${on}" offers to run programs.`, {
      hint: '"cardumen status" lists the hosts and their members.',
    })
  return wanted.map((each) => ({ ...each, obstacle: drained.has(each.host) ? 'the host is drained' : undefined }))
}

/** Gives each candidate an offer or an obstacle, unless it answers much later than one that can run the executable. */
async function askAll(
  candidates: readonly Candidate[],
  queryFor: (candidate: Candidate) => Parameters<RunService['findExecutable']>[0],
  { arch, signal, awaitsAll = false }: ExecOptions & { readonly awaitsAll?: boolean },
  { clock }: Member,
): Promise<void> {
  const callOptions = { timeoutMs: answerTimeoutMs, ...(signal !== undefined && { signal }) }
  const ask = async (candidate: Candidate): Promise<void> => {
    try {
      const offer = await candidate.site.run.findExecutable(queryFor(candidate), callOptions)
      const isWanted = arch === undefined || offer.arch === (nodeArchitectures[arch] ?? arch)
      candidate.obstacle = isWanted ? offer.obstacle : `its architecture is ${offer.arch}, not ${arch}`
      candidate.offer = offer
    } catch (error) {
      if (!isCardumenError(error)) throw error
      candidate.obstacle = error.message
    }
  }
  let cancel: (() => void) | undefined
  await new Promise<unknown>((resolve, reject) => {
    const answers = candidates
      .filter(({ obstacle }) => obstacle === undefined)
      .map(async (candidate) => {
        await ask(candidate)
        if (candidate.obstacle === undefined && !awaitsAll)
          cancel ??= clock.after(laterAnswersMs, () => resolve(undefined))
      })
    Promise.all(answers).then(resolve, reject)
  }).finally(() => cancel?.())
}

/**
 * The load average lags behind, so the programs that a host runs, and those that this member is starting there, count
 * as well. Within the best host, the member with the fewest programs is chosen.
 */
export function mostSuitable(candidates: readonly Candidate[]): Candidate | undefined {
  return bySuitability(candidates)[0]
}

function bySuitability(candidates: readonly Candidate[]): Candidate[] {
  const programsOf = ({ offer, site }: Candidate): number => (offer?.processes ?? 0) + site.inFlight
  const hosts = new Map<string, number>()
  for (const { host, offer, obstacle } of candidates) {
    if (offer === undefined || obstacle !== undefined || hosts.has(host)) continue
    const programs = candidates.reduce((sum, each) => sum + (each.host === host ? programsOf(each) : 0), 0)
    const speed = offer.cores / (offer.load + programs + 1)
    hosts.set(host, speed * Math.min(offer.freeMegabytes + 1, memoryMegabytesUseful))
  }
  const suitabilityOf = ({ host }: Candidate): number => hosts.get(host) ?? 0
  return candidates
    .filter(({ offer, obstacle }) => offer !== undefined && obstacle === undefined)
    .toSorted((left, right) => suitabilityOf(right) - suitabilityOf(left) || programsOf(left) - programsOf(right))
}

function unavailable(file: string, candidates: readonly Candidate[]): CardumenError {
  const reasons = new Set(
    candidates.map(({ host, obstacle = 'no answer' }) => `${host}: ${obstacle.replace(/\.$/, '')}`),
  )
  return new CardumenError(
    'executable-unavailable',
    `No host can run "${file}". ${[...reasons].toSorted().join('; ')}.`,
    {
      hint: 'Executables and local folders are not copied. Install what is missing, or choose a folder of the system with --in, or one that the hosts have with --folder.',
    },
  )
}

function check(file: string, options: ExecOptions): void {
  const { args = [], env = {}, workingFolder = '.', priority = 'normal' } = options
  const isText = (value: unknown, charactersMax: number): boolean =>
    typeof value === 'string' && value.length <= charactersMax && !value.includes('\0')
  const refuse = (message: string): never => {
    throw new CardumenError('option-invalid', message)
  }
  for (const [name, path] of Object.entries({ 'The executable': file, workingFolder }))
    if (!isText(path, pathCharactersMax) || path === '')
      refuse(`${name} must be a name or path of 1 to ${pathCharactersMax} characters, without NUL.`)
  if (!Array.isArray(args as unknown) || args.length > argumentsMax)
    refuse(`args must be an array of at most ${argumentsMax} strings.`)
  const wrong = args.findIndex((each) => !isText(each, argumentCharactersMax))
  if (wrong !== -1)
    refuse(`args[${wrong}] must be a string of at most ${argumentCharactersMax} characters, without NUL.`)
  if ('kind' in options && options.kind === 'user') refuse('An executable cannot be a user process: use system.run.')
  checkVariables(env)
  if (!isInput(options.stdin ?? '')) refuse('stdin must be a string, a Uint8Array or an async iterable of those.')
  if (!executablePriorities.includes(priority)) throw invalidOption('priority', priority, 'normal, low or lowest')
  for (const name of ['timeoutMs', 'memoryMegabytesMax'] as const) {
    const value = options[name]
    if (value !== undefined) checkCount(name, value, 1, executableMsMax)
  }
}

function isInput(value: unknown): boolean {
  return Symbol.asyncIterator in Object(value) || Symbol.iterator in Object(value)
}
