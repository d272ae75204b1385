/**
 * The scenario `moving`: a server with a persistent identity moves between members, dies, and is replaced while it is
 * paused. An impostor claims its port in the engine. Callers hold capabilities of the server, some of which are revoked
 * meanwhile. The checks are:
 *
 * - No member accepts a capability after its revocation was acknowledged.
 * - Once a new server has accepted a call, no earlier server accepts one.
 * - Every answer comes from a member that served.
 * - Each call runs at most once, and its caller is told truthfully whether it ran.
 * - The impostor is sent no request.
 * - When all is calm, every holder of a capability can reach the server.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import type { Address } from '../../base/identifiers.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import { portProofBytes } from '../../kernel/ports/port-proof.ts'
import { encodePortRow, portKeyOf } from '../../kernel/ports/server-rows.ts'
import { objectOf, text } from '../../kernel/schemas.ts'
import { defineService, type Handlers } from '../../kernel/service.ts'
import type { Served } from '../../kernel/serving.ts'
import type { System } from '../../system/system.ts'
import { countIn } from '../../simulator/result-counts.ts'
import { memberFaultKinds } from '../../simulator/faults/check-script.ts'
import { scenarioFactory, SystemRun, tolerate } from '../../simulator/runs/system-run.ts'

const Shop = defineService('shop', {
  /** Returns the address of the member that ran it. */
  act: { input: objectOf({ id: text(200) }), output: text(200) },
})

const identity = 'shop'
const impostor = 'm4'
/**
 * Excludes leases that the engine ends early. Their holder still believes that it serves, and calls are not checked
 * against anything else; only conditional writes to the engine are safe from this (see `lease-lock`).
 */
const faultKinds = memberFaultKinds.filter((kind) => kind !== 'lease-expiry')
/** The members that can serve. */
const servers = ['m1', 'm2', 'm3'] as const
const timeoutMs = 3_000
/** The number of moves without faults, which callers must not notice. */
const movesUnseen = 4
/** How far the closing of a server has progressed at most when it is paused. */
const closingMsMax = 1.5
/** The longest delay before each call begins. */
const callingMsMax = 8
/** The number of capabilities in use at a time, each with its own branch. */
const capabilitiesInUse = 3

export const movingScenario = scenarioFactory(() => MovingRun, {
  name: 'moving',
  about: 'a persistent identity moves between members, and no revoked capability is accepted anywhere',
  members: [...servers, impostor],
  durationMs: 12_000,
  faultKinds,
})

class MovingRun extends SystemRun {
  /** How often each call ran. */
  readonly #runs = new Map<string, number>()
  /** Branches whose revocation was acknowledged. */
  readonly #revoked = new Set<string>()
  /** All addresses that have ever started to serve. */
  readonly #everServed = new Set<string>()
  readonly #retired = new Set<number>()
  #accepting: number | undefined
  #servingsBegun = 0
  readonly #servings = new Map<System, Served>()
  /** The calls that failed, with the `executed` of their errors. */
  readonly #told = new Map<string, string>()
  #whole: Capability | undefined
  #inUse: Capability[] = []
  #drawn = 0
  #calls = 0

  /** The impostor's own services are never called here, so any request that reaches it was meant for the shop. */
  protected override program({ name, internals: { member } }: System): void {
    if (name !== impostor) return
    member.traces.add(({ input }) => {
      if (input.kind === 'message' && input.type === 'REQ')
        this.world.expect(false, 'impostor', `${input.from} sent a request to ${member.address}`)
    })
  }

  protected async direct(): Promise<void> {
    const { world } = this
    await this.#ensureServed()
    await this.workUntilCalm({ perMember: 2, gapMsMax: 250 }, ({ name, member }) => this.#operate(name, member))
    await this.#ensureServed()
    for (const server of servers) {
      await this.expectSuccess(`moving to ${server}`, () => this.#moveTo(server))
      for (const member of world.names) await this.expectSuccess(`a call from ${member}`, () => this.#call(member))
    }
    await this.#moveUnseen()
    await this.#standStill()
    await world.calm()
    this.#expectTruth()
  }

  /** Moves the server without faults; no caller may get an error. */
  async #moveUnseen(): Promise<void> {
    let isMoving = true
    const calling = this.world.names.map(async (member) => {
      while (isMoving) {
        await this.world.sleep(this.world.random.next() * 20)
        await this.#call(member).catch((error: unknown) => {
          if (!isCardumenError(error)) throw error
          this.world.expect(false, 'unseen', `a call from ${member} failed while the server moved: ${error.message}`)
        })
      }
    })
    for (let move = 0; move < movesUnseen; move++) {
      await this.#moveTo(this.pick(servers))
      await this.world.sleep(this.world.random.next() * 50)
    }
    isMoving = false
    await Promise.all(calling)
  }

  /**
   * Replaces a paused server, possibly one that was closing. When it resumes, it receives what is left in its sockets.
   */
  async #standStill(): Promise<void> {
    const { world } = this
    const [stopped] = this.#present()
    if (stopped === undefined) return
    const others = world.names.filter((name) => name !== stopped.name)
    await Promise.all(others.map((member) => this.#call(member).catch(tolerate)))
    const calls = others.flatMap((member) => [1, 2, 3, 4, 5, 6].map(() => this.#callSoon(member)))
    await world.sleep(world.random.next() * callingMsMax)
    const closing = this.pick([true, false]) ? this.#end(stopped).catch(tolerate) : undefined
    await world.sleep(world.random.next() * closingMsMax)
    world.pause(stopped.name)
    this.#servings.delete(stopped)
    const [successor = stopped.name] = servers.filter((name) => name !== stopped.name)
    await this.expectSuccess('replacing a server that stands still', () => this.#serve(successor))
    await this.expectSuccess(`a call from ${successor}`, () => this.#call(successor))
    for (const _ of this.#inUse.slice()) await this.#revoke()
    world.resume(stopped.name)
    await Promise.all([...calls, closing])
    this.count('replaced')
  }

  async #callSoon(member: string): Promise<void> {
    await this.world.sleep(this.world.random.next() * callingMsMax)
    await this.#call(member).catch(tolerate)
  }

  async #operate(client: string, member: string): Promise<void> {
    if (member === impostor) return client.endsWith('.1') ? this.#pose() : this.#call(member)
    const what = this.pick(['call', 'call', 'call', 'call', 'move', 'revoke'])
    if (what === 'call') await this.#call(member)
    else if (what === 'move') await this.#move(member)
    else await this.#revoke()
  }

  async #call(member: string): Promise<void> {
    const capability = this.#inUse[this.world.random.below(this.#inUse.length)]
    if (capability === undefined) return
    const id = `call ${++this.#calls} from ${member}`
    try {
      const at = await this.world.on(member, (system) => system.open(Shop, capability).act({ id }, { timeoutMs }))
      this.world.expect(this.#everServed.has(at), 'place', `${id} was answered by ${at}, which never served`)
      this.count('answered')
    } catch (error) {
      if (!isCardumenError(error)) throw error
      this.#told.set(id, error.executed)
      this.count(error.code)
      throw error
    }
  }

  /** Moves the server to this member or, if it is already here, to another one. */
  async #move(member: string): Promise<void> {
    const isHere = this.#servings.has(this.world.system(member))
    if (!isHere) return this.#serve(member)
    await this.#end(this.world.system(member))
    const elsewhere = this.pick(servers)
    if (this.world.isUp(elsewhere)) await this.#serve(elsewhere)
  }

  async #moveTo(member: string): Promise<void> {
    for (const system of this.#present()) await this.#end(system)
    await this.#serve(member)
    this.#inUse = []
    if (this.#whole !== undefined) this.#learn(this.#whole)
  }

  async #end(system: System): Promise<void> {
    const served = this.#servings.get(system)
    this.#servings.delete(system)
    await this.world.on(system.name, () => served?.close())
    this.count('moved')
  }

  async #serve(member: string): Promise<void> {
    try {
      await this.world.on(member, (system) => this.#serveOn(system))
      this.count('served')
    } catch (error) {
      if (isCardumenError(error, 'port-taken')) this.count(error.code)
      throw error
    }
  }

  async #serveOn(system: System): Promise<void> {
    if (this.#servings.has(system)) return
    const handlers = this.#handlersAt(system.internals.member.address)
    const served = await system.serve(Shop, handlers, { identity })
    this.#servings.set(system, served)
    this.#learn(served.capability)
  }

  /** Returns the handlers for one serving: the time from a `serve` at this address to its end. */
  #handlersAt(address: Address): Handlers<(typeof Shop)['operations']> {
    const serving = ++this.#servingsBegun
    this.#everServed.add(address)
    return {
      act: ({ id }, { capability }) => {
        this.#accept(serving, address, capability)
        countIn(this.#runs, id)
        return address
      },
    }
  }

  #accept(serving: number, address: Address, capability: Capability): void {
    const { branch } = capability
    if (this.#revoked.has(branch))
      this.world.expect(
        false,
        'revoked',
        `${address} accepted branch ${branch.slice(0, 8)} after its revocation was acknowledged`,
      )
    if (this.#retired.has(serving))
      this.world.expect(
        false,
        'one-server',
        `${address} (serving ${serving}) accepted a call after serving ${this.#accepting} had`,
      )
    if (this.#accepting !== undefined && this.#accepting !== serving) this.#retired.add(this.#accepting)
    this.#accepting = serving
  }

  #learn(capability: Capability): void {
    const isSame = this.#whole === undefined || this.#whole.equals(capability)
    this.world.expect(isSame, 'identity', 'a persistent identity handed out a different capability than before')
    this.#whole = capability
    while (this.#inUse.length < capabilitiesInUse) this.#inUse.push(this.#narrowed(capability))
  }

  /** Returns a capability with its own branch, made by a unique expiry in the far future. */
  #narrowed(capability: Capability): Capability {
    return capability.restrict({ expiresAtMs: 2 ** 42 + ++this.#drawn })
  }

  async #revoke(): Promise<void> {
    const [server] = this.#present()
    const at = this.world.random.below(Math.max(1, this.#inUse.length))
    const capability = this.#inUse[at]
    const served = server && this.#servings.get(server)
    if (server === undefined || served === undefined || capability === undefined || this.#whole === undefined) return
    const { branch } = capability
    await this.world.on(server.name, () => served.revokeBranch(0, branch))
    this.#revoked.add(branch)
    this.count('revoked')
    // Half of the revoked capabilities stay in use, because later servers must reject them too.
    if (this.world.random.below(2) === 0 || this.#inUse.length > capabilitiesInUse * 2)
      this.#inUse = this.#inUse.filter((each) => each !== capability)
    this.#inUse.push(this.#narrowed(this.#whole))
  }

  /** Claims in the engine that the port is at the impostor, if no member has it at the moment. */
  async #pose(): Promise<void> {
    if (this.#whole === undefined) return
    const key = portKeyOf(Capability.portOf(this.#whole))
    const proof = new Uint8Array(portProofBytes)
    await this.world.on(impostor, ({ internals }) => {
      const { engine, address } = internals.member
      const value = encodePortRow({ address, proof, isKept: true, serial: 1 })
      return engine.transact({ conditions: [{ kind: 'absent', key }], then: [{ kind: 'put', key, value }] })
    })
    this.count('posed')
  }

  /** The lives that serve, as far as their members know. */
  #present(): readonly System[] {
    return this.systems().filter((system) => this.#servings.has(system))
  }

  async #ensureServed(): Promise<void> {
    await this.expectSuccess('serving the identity', async () => {
      if (this.#present().length === 0) await this.#serve('m1')
    })
    if (this.#whole === undefined) return
    this.#inUse = []
    this.#learn(this.#whole)
  }

  #expectTruth(): void {
    const { world } = this
    for (const [id, ran] of this.#runs) world.expect(ran <= 1, 'at-most-once', `${id} ran ${ran} times`)
    for (const [id, executed] of this.#told) {
      const ran = this.#runs.has(id)
      world.expect(executed !== 'no' || !ran, 'truth', `${id} ran, but its caller was told that it did not`)
      world.expect(executed !== 'yes' || ran, 'truth', `${id} did not run, but its caller was told that it did`)
    }
  }
}
