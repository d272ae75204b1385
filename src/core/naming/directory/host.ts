/**
 * One member's part in the directory: its server, if this member serves it, and the way to the root.
 *
 * The directory has one server at a time. A member that needs it and finds no server serves it itself; a member that
 * offers it takes over whenever no other one serves. If two members try at once, the engine decides which one serves.
 * A member that only calls (a *caller*), or that other hosts cannot dial, first asks a substitute to serve. A member
 * whose event loop gets blocked gives the directory up. A frozen caller cannot do that, so the next member that needs
 * the directory takes it away.
 */
import { reportAs } from '../../../base/background-errors.ts'
import { type Address, memberOf, type Port } from '../../../base/identifiers.ts'
import { sleep } from '../../../kernel/sleep.ts'
import { Lazy } from '../../../base/lazy.ts'
import type { Cancel } from '../../../platform/clock.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import { endErrors, refusalAfter } from '../../../kernel/member-ending.ts'
import type { Member } from '../../../kernel/member.ts'
import { portKeyOf } from '../../../kernel/ports/server-rows.ts'
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { anyOutage, engineOutage } from '../../../base/temporary-errors.ts'
import { askSubstitute, askToServe } from '../../members/status/client.ts'
import { readRoot } from './root.ts'
import { DirectoryConnection, type Ensure } from './directory-connection.ts'
import type { Replacement } from './interface.ts'
import { Directory } from './client.ts'
import { DirectoryServer } from './server.ts'

/** How often a member that offers the directory checks whether it has a server. */
const offerRetryDelayMs = 1_000
/** A caller that serves the directory loses it if it does not answer within this time. */
const callerAnswerMsMax = 1_000
/** How often a caller that serves the directory tries again to hand it to a substitute. */
const handOverRetryDelayMs = 5_000

export class DirectoryHost implements AsyncDisposable {
  /** Shared by all directories that this member opens, whichever server they belong to. */
  readonly connection: DirectoryConnection
  /** How often this member has begun to serve. */
  startCount = 0
  readonly #member: Member
  readonly #ensureOther: Ensure | undefined
  #server: DirectoryServer | undefined
  #starting: Promise<void> | undefined
  #checking: Promise<void> | undefined
  readonly #root = new Lazy(() => readRoot(this.#member))
  #cancelOffer: Cancel | undefined
  readonly #stopListening: (() => void)[] = []
  #isClosed = false
  readonly #onWithdrawError = (error: unknown): void =>
    this.#member.background.report('stop serving the directory', error, engineOutage)

  /** @param ensureOther - for other objects that are served on demand, so that they can say that they are not directories. */
  constructor(member: Member, ensureOther?: Ensure) {
    this.#ensureOther = ensureOther
    this.#member = member
    this.connection = new DirectoryConnection(
      member,
      (capability) => this.#ensureFor(capability),
      (port) => this.#checkCaller(port),
    )
    this.#stopListening.push(member.reach.onSubstitute(() => void this.withdraw().catch(this.#onWithdrawError)))
  }

  get isServing(): boolean {
    return this.#server !== undefined
  }

  /**
   * The capability of the root directory with all rights, only for processes that may have it (`environment.ts`). Makes
   * no call.
   */
  root(): Promise<Capability> {
    return this.#root.get()
  }

  directory(capability: Capability): Directory {
    return new Directory(this.connection, capability)
  }

  /** For at least one row, in the system's own directories. @throws CardumenError as `Directory.install`. */
  replaceAll(rows: readonly Replacement[]): Promise<readonly number[]> {
    const { folder } = rows[0] as Replacement
    return this.connection.change(folder, {}, (client, call) => client.replaceAll(rows, call))
  }

  /** Resolves when this member or another serves the directory. @throws CardumenError what the engine throws. */
  async ensure(): Promise<void> {
    if (this.#server !== undefined) return
    if (this.#isClosed) throw refusalAfter(this.#member.endError ?? endErrors.left, 'directory')
    this.#starting ??= this.#start().finally(() => {
      this.#starting = undefined
    })
    await this.#starting
  }

  /** Serves the directory now if no member does, and from now on takes over whenever it has no server. */
  async offer(): Promise<void> {
    if (this.#member.endError !== undefined) throw refusalAfter(this.#member.endError, 'directory')
    await this.ensure()
    this.#stopListening.push(this.#member.left.add(() => void this.#ensureQuietly()))
    this.#offerLater()
  }

  /**
   * Stops serving, in an orderly way. The next member that needs the directory serves it, which can be this one again.
   */
  async withdraw(): Promise<void> {
    await this.#starting?.catch(() => undefined)
    const server = this.#server
    this.#server = undefined
    await server?.close()
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#cancelOffer?.()
    for (const stop of this.#stopListening.splice(0)) stop()
    // A server that is still starting closes itself, which can take as long as a remote engine is away.
    if (this.#member.engine.isRemote !== true) await this.#starting?.catch(() => undefined)
    await this.#server?.close()
    this.#server = undefined
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  async #start(): Promise<void> {
    try {
      const { reach } = this.#member
      const mayDefer = reach.isCaller || reach.isUnreachable() || reach.delegate !== undefined
      if (mayDefer && (await askSubstitute(this.#member, await this.root()))) return
      const server = await DirectoryServer.start(this.#member, () => void this.withdraw().catch(this.#onWithdrawError))
      if (this.#isClosed) await server.close()
      else this.#server = server
      this.startCount++
      if (reach.isCaller) this.#handOverLater(server).catch(this.#onWithdrawError)
    } catch (error) {
      if (!isCardumenError(error, 'port-taken')) throw error
    }
  }

  async #handOverLater(server: DirectoryServer): Promise<void> {
    const member = this.#member
    for (;;) {
      await sleep(member.clock, handOverRetryDelayMs, undefined, { background: true })
      if (this.#server !== server || !member.reach.isCaller || member.endError !== undefined) return
      if (await askSubstitute(member, await this.root())) await this.withdraw()
    }
  }

  /** See `CheckCaller`. Calls share a check, so they keep their order. */
  #checkCaller(port: Port): Promise<void> | undefined {
    const { ports, reach } = this.#member
    const at = ports.located(port)
    const mayBeCaller = at === undefined ? reach.otherCallers().length > 0 : reach.isMarkedAsCaller(at)
    if (mayBeCaller && this.#server === undefined)
      this.#checking ??= this.#takeFromSilentCaller(port)
        .catch(reportAs(this.#member, 'take the directory from a caller', anyOutage))
        .finally(() => (this.#checking = undefined))
    return this.#checking
  }

  async #takeFromSilentCaller(port: Port): Promise<void> {
    const { engine, ports, reach } = this.#member
    const root = await this.root()
    if (port !== Capability.portOf(root)) return
    const row = await engine.get(portKeyOf(port))
    let holder: Address | undefined = row && reach.callerWith(row)
    if (
      row !== undefined &&
      holder !== undefined &&
      !(await askToServe(this.#member, memberOf(holder), root, callerAnswerMsMax))
    ) {
      await reach.takeFromCaller(holder, row)
      holder = undefined
    }
    // This makes the member forget a former server.
    const at = ports.located(port)
    if (at !== undefined && at !== holder) await ports.hasLeft(port, at)
  }

  /** Returns false if the capability belongs to another directory server, which serving here would not help. */
  async #ensureFor(capability: Capability): Promise<boolean> {
    if (Capability.portOf(capability) !== Capability.portOf(await this.root()))
      return this.#ensureOther?.(capability) ?? false
    await this.ensure()
    return true
  }

  /** Costs one engine read as long as the directory has a server. */
  async #ensureQuietly(): Promise<void> {
    try {
      if (this.#isClosed || this.#server !== undefined) return
      const port = Capability.portOf(await this.root())
      if ((await this.#member.engine.get(portKeyOf(port))) === undefined) await this.ensure()
    } catch (error) {
      this.#member.background.report('take over the directory', error, anyOutage)
    }
  }

  #offerLater(): void {
    if (this.#isClosed) return
    this.#cancelOffer = this.#member.clock.after(
      offerRetryDelayMs,
      () => void this.#ensureQuietly().then(() => this.#offerLater()),
      { background: true },
    )
  }
}
