/** Declares and steers kept services. Changes go to the engine alone, so no other member has to be alive. */
import { reportAs } from '../../base/background-errors.ts'
import { equalBytes } from '../../base/bytes.ts'
import { CardumenError, invalidOption, isCardumenError, restated } from '../../base/cardumen-error.ts'
import { encode } from '../../base/codec/codec.ts'
import { withColours, withoutColours } from '../../base/colours.ts'
import { checkCount, checkFlag, checkOptionNames } from '../../base/option-checks.ts'
import { engineOutage } from '../../base/temporary-errors.ts'
import { Wakeup } from '../../base/wakeup.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { rights } from '../../kernel/capabilities/rights.ts'
import type { Member } from '../../kernel/member.ts'
import { inUseMark } from '../../kernel/ports/server-rows.ts'
import { settlesWithin, sleep } from '../../kernel/sleep.ts'
import type { AuditAct } from '../../kernel/standard/audit.ts'
import type { Engine } from '../../platform/engine.ts'
import { throwIfCancelled } from '../../platform/running-job.ts'
import { type WriteGuard, request } from '../../core/store/engine-request.ts'
import type { Bundles } from '../bundles/client.ts'
import { readDrainedHosts } from '../../core/members/drained-hosts.ts'
import type { CapabilitySet } from '../../core/naming/environment.ts'
import type { Resources } from '../../core/naming/resources/client.ts'
import type { Resource } from '../../core/naming/resources/interface.ts'
import { isWorkPaused } from '../../core/members/work-pause.ts'
import { serviceFailed, undeclared } from './serving-copies.ts'
import { hasGivenUp } from './keeper-decisions.ts'
import { circleOf, dependencyCircle, describeService, failureText, noDaemonText } from './descriptions.ts'
import {
  type CopyOutput,
  keeperFeature,
  type KeepOptions,
  type ModuleUrl,
  type ServiceDescription,
  type ServiceLogLine,
  type ServiceLogsOptions,
  type ServiceRequestOptions,
  type Services,
  type ServiceWaitOptions,
} from './interface.ts'
import { isDeclared, lastOffsetIn, linesAfter, removeOrphanedLogs } from './log-rows.ts'
import {
  daemonCountOf,
  type Dependency,
  holderPrefix,
  replacementOf,
  type ServiceRow,
  type Version,
  versionsOf,
  View,
} from './rows.ts'
import { checkPath, checkSettings, keptImports, launchOf, placementOf, settingNames } from './service-settings.ts'
import { SupervisorService } from './copy-supervisor.ts'

export { circleThrough, dependencyCircle } from './descriptions.ts'
export { checkSettings } from './service-settings.ts'

/** A service without a failure limit restarts forever. A wait for it fails after this many failures in a row. */
const failuresAwaitedMax = 5
const outputTimeoutMs = 5_000
/** A wait also polls, because the rows that it watches do not show drained hosts or members. */
const pollMs = 1_000
const logPollMs = 250

export interface KeeperParts {
  readonly member: Member
  readonly resources: Resources
  bundles(): Pick<Bundles, 'store'>
  /** For paths that begin at another directory than the member's root. */
  lookUp?(path: string): Promise<Capability>
}

/** What tools show of a service besides its description. */
export interface ServiceDetails extends ServiceDescription {
  /** Whether an upgrade is on trial. `rollback` would cancel it. */
  readonly isUpgradeOnTrial: boolean
  /** Newest first. */
  readonly versions: readonly (Pick<Version, 'number' | 'module'> & { readonly digest: string })[]
  readonly lastFailure: Pick<NonNullable<ServiceRow['lastFailure']>, 'atMs' | 'how' | 'host' | 'version'> | undefined
}

type Edit = (row: ServiceRow | undefined, view: View) => ServiceRow | undefined
type Code = Pick<Version, 'module' | 'bundle' | 'holder'>

export class ServiceClient implements Omit<Services, 'reportReady'> {
  readonly #parts: KeeperParts

  constructor(parts: KeeperParts) {
    this.#parts = parts
  }

  /** @param own - the capabilities of this process. */
  async keep(
    path: string,
    module: ModuleUrl,
    options: KeepOptions = {},
    own: CapabilitySet = {},
  ): Promise<ServiceDescription> {
    const { member } = this.#parts
    // Describe the row as it was written, because a version on trial may be dropped at any moment.
    const row = await this.#declare(path, 'keep', module, options, own)
    const asked = { subject: `keep ${path}`, signal: options.signal, executedIfGivenUp: 'yes' } as const
    return await request(member, asked, async () => (await this.#describer(await View.read(member.engine)))(row))
  }

  async upgrade(
    path: string,
    module: ModuleUrl,
    options: KeepOptions & ServiceWaitOptions = {},
  ): Promise<ServiceDescription> {
    checkOptionNames('upgrade', options, [...settingNames, 'waitForProbation', 'signal', 'timeoutMs'])
    return await this.#whenSettled(await this.#declare(path, 'upgrade', module, withoutWait(options)), options)
  }

  async rollback(path: string, options: ServiceRequestOptions = {}): Promise<ServiceDescription> {
    return await this.#whenSettled(await this.beginRollback(path, options), options)
  }

  async restart(path: string, options: ServiceRequestOptions = {}): Promise<ServiceDescription> {
    return await this.#whenSettled(await this.beginRestart(path, options), options)
  }

  /** Does not wait for the copies. */
  async beginRollback(path: string, options: ServiceRequestOptions): Promise<ServiceRow> {
    const begun = await this.#request(path, 'rollback', options, ({ id }, progress) =>
      this.#edit(id, 'rolled-back', progress, (row = missing(path), view) => {
        if (row.next?.upgrade !== undefined) return { ...row, next: undefined }
        if (row.previous === undefined) throw noPreviousVersion(row)
        this.#requireDaemon(path, view)
        return row.next?.holder === row.previous.holder ? row : withNext(row, row.previous)
      }),
    )
    return begun ?? missing(path)
  }

  /** Does not wait for the copies. */
  async beginRestart(path: string, options: ServiceRequestOptions): Promise<ServiceRow> {
    const restarted = await this.#request(path, 'restart', options, ({ id }, progress) =>
      this.#edit(id, 'restarted', progress, (row = missing(path), view) => {
        this.#requireDaemon(path, view)
        if (hasGivenUp(row) && row.next === undefined) return { ...row, failuresInARow: 0 }
        return withNext(row, row.next ?? row.current)
      }),
    )
    return restarted ?? missing(path)
  }

  async remove(path: string, options: ServiceRequestOptions = {}): Promise<void> {
    await this.#request(path, 'remove', options, ({ id }, progress) => this.onDestroyed(id, progress))
  }

  async onDestroyed(id: string, writer: Pick<Engine, 'transact'> = this.#parts.member.engine): Promise<void> {
    await this.#edit(id, 'removed', writer, () => undefined)
    // If this fails, a daemon does it.
    await removeOrphanedLogs(this.#parts.member.engine).catch(
      reportAs(this.#parts.member, 'remove the logs of removed services', engineOutage),
    )
  }

  async list(options: ServiceRequestOptions = {}): Promise<ServiceDescription[]> {
    checkOptionNames('list', options, ['signal', 'timeoutMs'])
    const { member } = this.#parts
    return await request(member, { ...options, subject: 'list services' }, async () => {
      const view = await View.read(member.engine)
      return [...view.services.values()].map(await this.#describer(view))
    })
  }

  describe(path: string, options: ServiceRequestOptions = {}): Promise<ServiceDescription> {
    return this.#request(path, 'describe', options, async ({ id }) => {
      const view = await View.read(this.#parts.member.engine)
      return (await this.#describer(view))(view.services.get(id) ?? missing(path))
    })
  }

  details(path: string, options: ServiceRequestOptions): Promise<ServiceDetails> {
    return this.#request(path, 'describe', options, async ({ id }) => {
      const view = await View.read(this.#parts.member.engine)
      const row = view.services.get(id) ?? missing(path)
      const byNumber = new Map(versionsOf(row).map((version) => [version.number, version]))
      const last = row.lastFailure
      return {
        ...(await this.#describer(view))(row),
        isUpgradeOnTrial: row.next?.upgrade !== undefined,
        versions: [...byNumber.values()]
          .map(({ number, module, bundle }) => ({ number, module, digest: bundle.digest }))
          .sort((left, right) => right.number - left.number),
        lastFailure: last && { atMs: last.atMs, how: last.how, host: last.host, version: last.version },
      }
    })
  }

  async whenRunning(path: string, options: ServiceWaitOptions = {}): Promise<ServiceDescription> {
    checkOptionNames('whenRunning', options, ['waitForProbation', 'signal', 'timeoutMs'])
    const row = await this.#request(path, 'describe', withoutWait(options), async ({ id }) => {
      return (await View.read(this.#parts.member.engine)).services.get(id) ?? missing(path)
    })
    return await this.#whenSettled({ ...row, next: undefined }, options)
  }

  output(path: string, options: ServiceRequestOptions = {}): Promise<CopyOutput[]> {
    const { member } = this.#parts
    return this.#request(path, 'output', options, async ({ id }) => {
      const view = await View.read(member.engine)
      const { copies, lastFailure: last } = view.services.get(id) ?? missing(path)
      const running = copies.map(async ({ id: copy, daemon, host, version }) => {
        const capability = view.daemons.get(daemon)?.capability
        if (capability === undefined) return []
        const asked = member.open(SupervisorService, capability).output({ copy }, { timeoutMs: outputTimeoutMs })
        return [{ host, version, text: await asked.catch(() => `(${daemon} does not answer)\n`) }]
      })
      const failed = last ? [{ host: last.host, version: last.version, failure: last.how, text: last.output }] : []
      return [...failed, ...(await Promise.all(running)).flat()]
    })
  }

  async *logs(path: string, options: ServiceLogsOptions = {}): AsyncGenerator<ServiceLogLine> {
    const { member } = this.#parts
    const { engine } = member
    checkOptionNames('logs', options, ['after', 'tail', 'follow', 'colours', 'signal'])
    const { tail, follow = false, colours = false, signal } = options
    checkFlag('follow', follow)
    checkFlag('colours', colours)
    for (const [name, count = 0] of Object.entries({ after: options.after, tail })) checkCount(name, count)
    const { log, last } = await this.#request(path, 'output', { signal }, async ({ id }) => {
      const row = (await View.read(engine)).services.get(id) ?? missing(path)
      return { log: row, last: await lastOffsetIn(engine, row) }
    })
    let { after = 0 } = options
    if (after > last) throw invalidOption('after', after, `at most ${last}, the last offset in the log of ${path}`)
    after = Math.max(after, last - (tail ?? last))
    const asked = { subject: `logs ${path}`, signal, timeoutMs: follow ? Infinity : undefined }
    // Without `follow` it stops at `last`, or a slow reader of a busy service would never end.
    while (follow || after < last) {
      const from = after
      const { lines, end, hasMore } = await request(member, asked, () => linesAfter(engine, log, from))
      for (const line of lines) {
        throwIfCancelled(signal)
        if (follow || line.offset <= last) yield { ...line, text: (colours ? withColours : withoutColours)(line.text) }
      }
      after = end
      if (hasMore) continue
      if (!follow || !(await request(member, asked, () => isDeclared(engine, log)))) return
      await sleep(member.clock, logPollMs, signal)
    }
  }

  async #declare(
    path: string,
    operation: 'keep' | 'upgrade',
    given: ModuleUrl,
    options: KeepOptions,
    own: CapabilitySet = {},
  ): Promise<ServiceRow> {
    const { member, resources } = this.#parts
    checkSettings(path, options)
    const module = urlOf(given)
    const life = member.crypto.randomBytes(6).toHex()
    const { signal, timeoutMs } = options
    const declared = await this.#request(path, operation, { signal, timeoutMs }, async (resource, progress) => {
      const { id } = resource
      const holder = `${holderPrefix}${id}/${life}`
      const before = operation === 'upgrade' ? (await View.read(member.engine)).services.get(id) : undefined
      const inherited = before && options.import === undefined ? keptImports(before.next ?? before.current, module) : []
      const imports = [options.import ?? inherited].flat()
      const preloads = imports.map((each) => urlOf(each, 'A module in "import"'))
      const stored = this.#parts.bundles().store({ href: module, preloads }, holder)
      const code: Code = { module, holder, bundle: await stored.catch((error) => explainImports(error, inherited)) }
      const named: Dependency[] = []
      for (const other of options.after ?? [])
        named.push({
          path: other,
          id: (await resources.open(other, 'service', 'read', { signal: progress.signal })).id,
        })
      return await this.#edit(id, 'declared', progress, (row, view) => {
        const kept = operation === 'upgrade' ? (row ?? missing(path)) : undefined
        if (kept !== undefined) this.#requireDaemon(path, view)
        const after = options.after === undefined ? (kept?.after ?? []) : named
        const circle = circleOf({ id, path: resource.path, after }, view.services)
        if (circle !== undefined) throw dependencyCircle(circle)
        const settings = { after, placement: placementOf(options, kept?.placement) }
        const launch = launchOf({ ...options, import: imports }, own, (kept?.next ?? kept?.current)?.launch)
        const version = { ...code, number: 1, launch }
        const upgrade = { allowRemoval: options.allowRemoval ?? [] }
        if (row !== undefined) return redeclared({ ...row, ...settings }, { ...version, upgrade })
        const counts = { versionsMade: 1, copiesMade: 0, failures: 0, failuresInARow: 0 }
        return { id, path: resource.path, life, ...settings, current: version, copies: [], ...counts }
      })
    })
    return declared ?? missing(path)
  }

  /** Waits until the service runs. If `begun` has a version on trial, the service must run that version. */
  async #whenSettled(
    begun: ServiceRow,
    { signal, timeoutMs = Infinity, waitForProbation = false }: ServiceWaitOptions,
  ): Promise<ServiceDescription> {
    const { member } = this.#parts
    const { id, path, next } = begun
    return await request(
      member,
      { subject: path, signal, timeoutMs, executedIfGivenUp: next ? 'yes' : 'no' },
      async (progress) => {
        const view = new View()
        const wakeup = new Wakeup()
        const following = await view.follow(member, () => wakeup.wake())
        try {
          for (;;) {
            const changed = wakeup.next()
            const describe = await this.#describer(view)
            const row = view.services.get(id) ?? missing(path)
            const described = describe(row)
            progress.obstacle = `The service is ${described.state}: ${described.reason ?? (row.probation ? 'it is on probation' : 'its copies are not ready yet')}`
            if (next !== undefined && next.number !== row.current.number && next.number !== row.next?.number)
              throw upgradeFailed(row, next.number)
            if (described.state === 'failed' || keepsFailing(begun, row, described)) throw serviceFailed(row)
            const awaitsProbation = waitForProbation && row.probation !== undefined
            const isRunning = described.state === 'running' && row.copies.length === described.copiesReady
            if (isRunning && !awaitsProbation) return described
            await settlesWithin(member.clock, pollMs, changed, progress.signal)
          }
        } finally {
          await following.close()
        }
      },
    )
  }

  async #describer({ services, ready, reports, daemons }: View): Promise<(row: ServiceRow) => ServiceDescription> {
    const { member } = this.#parts
    const drained = await readDrainedHosts(member.engine)
    const world = {
      services,
      ready,
      reports,
      daemons,
      drained,
      isPaused: isWorkPaused(member),
      nowMs: member.clock.wallMs(),
    }
    return (row) => describeService(row, world, Math.max(daemons.size, daemonCountOf(member)))
  }

  #requireDaemon(path: string, { daemons }: View): void {
    if (daemons.size + daemonCountOf(this.#parts.member) === 0)
      throw new CardumenError('upgrade-failed', `${path} stays as it is, because ${noDaemonText}.`)
  }

  async #edit(
    id: string,
    what: AuditAct,
    writer: Pick<Engine, 'transact'>,
    edit: Edit,
  ): Promise<ServiceRow | undefined> {
    const { engine, audit, address: who } = this.#parts.member
    for (;;) {
      const view = await View.read(engine)
      const stored = view.stored(id)
      const row = edit(stored?.row, view)
      if (isSame(row, stored?.row)) return row
      const also = [audit.operation({ what, who, name: (row ?? stored?.row)?.path ?? '' })]
      if (stored === undefined) also.push(inUseMark(keeperFeature))
      if ((await writer.transact(replacementOf(id, stored, row, also))).succeeded) return row
    }
  }

  /** Changes need `admin`, since callers commonly have `modify`. So does the output, which may contain secrets. */
  async #request<Answer>(
    path: string,
    operation: keyof Services | 'keep',
    options: ServiceRequestOptions,
    attempt: (resource: Resource, progress: WriteGuard) => Promise<Answer>,
  ): Promise<Answer> {
    const { member, resources } = this.#parts
    checkPath(path)
    checkOptionNames(operation, options, ['signal', 'timeoutMs'])
    const use = { rights: operation === 'describe' ? rights.read : rights.admin, operation }
    return await request(member, { ...options, subject: `${operation} ${path}` }, async (progress) => {
      const found = await this.#parts.lookUp?.(path)
      if (found === undefined && operation !== 'keep') await this.#requireName(path, operation === 'remove')
      return await attempt(await resources.open(found ?? path, 'service', use, { signal: progress.signal }), progress)
    })
  }

  /** Only a declaration creates a name. But a service outlives its name, and gets it back so that it can be stopped. */
  async #requireName(path: string, isRemoval: boolean): Promise<void> {
    try {
      await this.#parts.resources.existing(path, ['service'])
    } catch (error) {
      if (!isCardumenError(error, 'name-unknown')) throw error
      const { services } = await View.read(this.#parts.member.engine)
      if (![...services.values()].some((row) => row.path === path)) throw error
      if (isRemoval) await this.#parts.resources.restore(path, 'service')
    }
  }
}

/** Repeating the current declaration changes nothing, unless the service has failed. */
function redeclared(row: ServiceRow, version: Version): ServiceRow {
  const isLike = (other: Version): boolean =>
    other.bundle.digest === version.bundle.digest && isSame(other.launch, version.launch)
  if (row.next !== undefined && isLike(row.next) && isSame(row.next.upgrade, version.upgrade)) return row
  return isLike(row.current)
    ? { ...row, next: undefined, ...(hasGivenUp(row) && { failuresInARow: 0 }) }
    : withNext(row, version)
}

function keepsFailing(begun: ServiceRow, row: ServiceRow, { state }: ServiceDescription): boolean {
  const isUnlimited = row.placement.failuresMax === Infinity
  return (
    state === 'starting' && isUnlimited && row.failures > begun.failures && row.failuresInARow >= failuresAwaitedMax
  )
}

function withoutWait<Options extends ServiceWaitOptions>(options: Options): Omit<Options, 'waitForProbation'> {
  const { waitForProbation = false, ...others } = options
  if (typeof waitForProbation !== 'boolean') throw invalidOption('waitForProbation', waitForProbation, 'true or false')
  return others
}

function withNext(row: ServiceRow, version: Version): ServiceRow {
  const number = row.versionsMade + 1
  return { ...row, next: { ...version, number, awaitedSinceMs: undefined }, versionsMade: number }
}

function isSame(left: object | undefined, right: object | undefined): boolean {
  const defined = (value: object = {}): unknown => Object.entries(value).filter(([, field]) => field !== undefined)
  return equalBytes(encode(defined(left)), encode(defined(right)))
}

function urlOf(module: ModuleUrl, what = 'The module'): string {
  const url: unknown =
    typeof module === 'string' ? module : (module as ModuleUrl | undefined as { href?: string })?.href
  if (typeof url === 'string' && /^(file:|\/)/.test(url)) return url
  throw invalidOption(what, url, "the URL or absolute path of a file, such as new URL('./a.ts', import.meta.url)")
}

function explainImports(error: unknown, inherited: readonly string[]): never {
  if (inherited.length === 0 || !isCardumenError(error, 'module-differs')) throw error
  const hint = `The upgrade keeps --import ${inherited.join(' ')}. If such a module has moved, give the option again.`
  throw restated(error, { hint: `${hint} ${error.hint ?? ''}`.trimEnd() })
}

function missing(path: string): never {
  throw undeclared(path)
}

function noPreviousVersion(row: ServiceRow): CardumenError {
  const isBack = (row.lastFailure?.version ?? 0) > row.current.number
  const why = isBack ? `: ${failureText(row)}` : '.'
  return new CardumenError('upgrade-failed', `${row.path} has no previous version to return to${why}`, {
    hint: 'Upgrade it to the module that you want.',
  })
}

function upgradeFailed(row: ServiceRow, version: number): CardumenError {
  const why = row.lastFailure?.version === version ? failureText(row) : undefined
  return new CardumenError(
    'upgrade-failed',
    why ?? `version ${version} was replaced by another declaration or a rollback.`,
    {
      hint: `Version ${row.current.number} goes on. "cardumen service logs" has the output of the last copy that failed.`,
    },
  )
}
