/**
 * The scenario `connections`: m1 offers a destination that echoes. Clients send numbered bytes through it, hand their
 * connections on, revoke them or forget them.
 *
 * Bytes must arrive in order, without a gap or a repetition, and none after a revocation. No socket may stay open.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { ConnectionService, NetworkService, type TcpSocket } from '../../compute/network/interface.ts'
import { NetworkServer } from '../../compute/network/server.ts'
import type { System } from '../../system/system.ts'
import { persistently, scenarioFactory, SystemRun, tolerate } from '../../simulator/runs/system-run.ts'

const idleMs = 30_000
/** Longer than a lease, and shorter than the idle limit. */
const noticeMs = 15_000
const soon = { timeoutMs: 3_000 }
const nothing = new Uint8Array(0)

export const connectionsScenario = scenarioFactory(() => ConnectionsRun, {
  name: 'connections',
  about: 'the TCP server keeps bytes in order, and closes connections that are revoked, idle or without a holder',
  members: 3,
  membersMin: 2,
  hosts: 3,
  durationMs: 10_000,
})

class ConnectionsRun extends SystemRun {
  #network: Capability | undefined
  /** The open sockets of m1's current life. */
  #sockets = new Set<TcpSocket>()

  protected override async program(system: System): Promise<void> {
    if (system.name !== 'm1') return
    const sockets = (this.#sockets = new Set())
    const destinations = new Map([
      ['echo', (onReadable: () => void) => Promise.resolve(this.#echo(sockets, onReadable))],
    ])
    const settings = { path: '/network', identity: 'network', destinations, idleMs, connectionsMax: 256 }
    const server = await persistently(system, () => NetworkServer.start(system.internals.member, settings))
    this.#network ??= server?.capability
  }

  protected async direct(): Promise<void> {
    const { world } = this
    await this.workUntilCalm({ perMember: 1, gapMsMax: 1_000 }, ({ member }) => this.#converse(member))
    await world.sleep(idleMs + noticeMs)
    world.expect(this.#sockets.size === 0, 'idle', `${this.#sockets.size} idle sockets are open`)
    await this.expectSuccess('connecting', () => world.on('m2', (system) => this.#connect(system)))
    world.crash('m2', this.pick(['process', 'machine']))
    await world.sleep(noticeMs)
    world.expect(this.#sockets.size === 0, 'holder', 'a socket has outlived its holder')
    await world.restart('m2')
  }

  #connect(system: System): Promise<Capability> {
    return system.open(NetworkService, this.#network as Capability).connect('echo', soon)
  }

  async #converse(first: string): Promise<void> {
    const { world } = this
    const capability = await world.on(first, (system) => this.#connect(system))
    let [sent, received] = [0, 0]
    const exchange = async (system: System, isLast: boolean): Promise<void> => {
      const client = system.open(ConnectionService, capability)
      await client.attach(undefined, soon)
      for (let round = 0; round < 3; round++) {
        await client.write(Uint8Array.of(sent++, sent++, sent++), soon)
        const bytes = await client.read(nothing, soon)
        const isNext = bytes.every((byte, at) => byte === received + at)
        world.expect(isNext, 'order', `${system.name} read ${bytes.join()} at position ${received}`)
        received += bytes.length
        if (isLast || round < 2) continue
        // The last byte goes back, for the next holder.
        await client.handOn(Uint8Array.of(--received), soon)
      }
    }
    await world.on(first, (system) => exchange(system, false))
    await world.on(this.pick(world.names), async (system) => {
      await exchange(system, true)
      this.count('handed on')
      const client = system.open(ConnectionService, capability)
      const ending = this.pick(['close', 'revoke', 'forget'])
      if (ending === 'close') await client.close(undefined, soon)
      if (ending !== 'revoke') return
      const fresh = await system.revoke(capability)
      this.count('revoked')
      for (const each of [capability, fresh]) {
        const writing = system.open(ConnectionService, each).write(Uint8Array.of(sent), soon)
        world.expect((await writing.catch(tolerate)) === undefined, 'revoked', 'a write passed after the revocation')
      }
    })
  }

  #echo(sockets: Set<TcpSocket>, onReadable: () => void): TcpSocket {
    const waiting: number[] = []
    let position = 0
    const socket: TcpSocket = {
      read: () => (waiting.length === 0 ? undefined : Uint8Array.from(waiting.splice(0))),
      write: (bytes) => {
        if (!sockets.has(socket)) return Promise.reject(new CardumenError('connection-failed', 'It is closed.'))
        const isNext = bytes.every((byte) => byte === position++)
        this.world.expect(isNext, 'order', `the destination got ${bytes.join()} out of order`)
        waiting.push(...bytes)
        return Promise.resolve(onReadable())
      },
      end: () => Promise.resolve(),
      close: () => void sockets.delete(socket),
    }
    sockets.add(socket)
    return socket
  }
}
