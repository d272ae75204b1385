/**
 * Connects members on SQLite whose containers share nothing but the state folder.
 *
 * While a member of another container exists, a member also listens on a socket in that folder. At other times the folder
 * has no sockets, because `fs.cp` and some file watchers fail on them. The folder is addressed through a file descriptor,
 * so its path may be long, and may differ between containers.
 */
import { closeSync, existsSync, lchownSync, mkdirSync, openSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { attempt, messageOf } from '../../../base/thrown.ts'
import type { Member } from '../../../kernel/member.ts'
import type { MemberEntry } from '../../../kernel/membership.ts'
import { ownIdentity } from '../../../os/process-life.ts'
import { removeStaleSockets, socketPath } from '../../../os/socket-folder.ts'
import { type Connection, type Endpoint, type Listener, type Network, volumeScheme } from '../../../platform/network.ts'
import { UnixTcpNetwork } from './unix-tcp-network.ts'

const folderName = 'sockets'
const socketPollMs = 10
/** A member whose event loop is blocked opens its socket late. */
const socketWaitMsMax = 5_000
const memberPollMs = 200
/** A little more than the default lease, for which the member of a killed container stays listed. */
const departureMsMax = 12_000

/** Equal for processes that share their process ids and `/dev/shm`. Undefined without `/proc`. */
export function ownContainer(): string | undefined {
  const { pidNamespace } = ownIdentity()
  return pidNamespace === '' ? undefined : `${pidNamespace} ${attempt(() => statSync('/dev/shm').dev) ?? ''}`
}

/** The network of one member. */
export class ContainerNetwork implements Network {
  readonly #local: Network
  readonly #stateFolder: string
  /** Set while the member listens. */
  #own: { readonly name: string; readonly onConnection: (connection: Connection) => void } | undefined
  #member: Member | undefined
  #handle: number | undefined
  #listener: Listener | undefined
  /** Why the socket in the state folder could not be created. */
  #failure: unknown
  #updated = Promise.resolve()

  constructor(local: Network, stateFolder: string) {
    this.#local = local
    this.#stateFolder = stateFolder
  }

  async listen(...given: Parameters<Network['listen']>): Promise<Listener> {
    const listener = await this.#local.listen(...given)
    const [name, onConnection] = given
    this.#own = { name, onConnection }
    const close = async (): Promise<void> => {
      this.#own = undefined
      await Promise.all([listener.close(), this.#update()])
      if (this.#handle !== undefined) closeSync(this.#handle)
      this.#handle = undefined
    }
    return { endpoints: listener.endpoints, close }
  }

  dial(endpoint: Endpoint, options: { readonly timeoutMs: number }): Promise<Connection> {
    if (!endpoint.startsWith(volumeScheme)) return this.#local.dial(endpoint, options)
    return this.#dialInVolume(endpoint.slice(volumeScheme.length), options.timeoutMs)
  }

  /**
   * Follows the other members from now on.
   * @throws CardumenError `state-unwritable` if the folder cannot hold sockets, and a member has no other route.
   */
  async follow(member: Member): Promise<void> {
    this.#member = member
    const onChange = ({ isInOtherContainer }: MemberEntry): void => {
      if (isInOtherContainer === true) void this.#update()
    }
    member.joined.add(onChange)
    member.left.add(onChange)
    await this.#update()
    if (this.#failure === undefined) return
    const deadlineMs = performance.now() + departureMsMax
    for (const other of this.#others()) {
      const isListed = (): boolean => this.#others().some(({ address }) => address === other.address)
      while (isListed() && !(await member.reach.canDial(other.address))) {
        if (performance.now() > deadlineMs) throw this.#refusal(other)
        await delay(memberPollMs)
      }
    }
  }

  #others(): readonly MemberEntry[] {
    return this.#member?.members().filter((entry) => entry.isInOtherContainer === true) ?? []
  }

  /** The other member may not have heard of this one yet, so this waits for its socket. */
  async #dialInVolume(name: string, timeoutMs: number): Promise<Connection> {
    if (this.#failure !== undefined) await this.#update()
    const deadlineMs = performance.now() + socketWaitMsMax
    while (this.#own !== undefined && this.#failure === undefined && performance.now() < deadlineMs) {
      const path = socketPath(this.#shortPath(), name)
      if (existsSync(path)) return await this.#local.dial(`unix:${path}`, { timeoutMs })
      await delay(socketPollMs)
    }
    throw new CardumenError('unreachable', `${name} has no socket in ${this.#stateFolder}.`)
  }

  #update(): Promise<void> {
    this.#updated = this.#updated
      .then(() => this.#listenIfNeeded())
      .catch((error: unknown) => {
        this.#failure = error
      })
    return this.#updated
  }

  async #listenIfNeeded(): Promise<void> {
    const own = this.#own
    if (own === undefined || this.#others().length === 0) {
      await this.#listener?.close()
      this.#listener = undefined
      if (existsSync(join(this.#stateFolder, folderName))) await removeStaleSockets(this.#shortPath())
    } else if (this.#listener === undefined) {
      const folder = this.#makeFolder()
      const network = new UnixTcpNetwork({ kind: 'unix', folder, reopen: async () => this.#makeFolder() })
      this.#listener = await network.listen(own.name, own.onConnection)
      this.#giveToOwner(socketPath(folder, own.name))
    }
    this.#failure = undefined
  }

  #shortPath(): string {
    this.#handle ??= openSync(this.#stateFolder, 'r')
    return `/proc/self/fd/${this.#handle}/${folderName}`
  }

  #makeFolder(): string {
    const folder = join(this.#stateFolder, folderName)
    if (!existsSync(folder)) attempt(() => mkdirSync(folder, { mode: 0o700 }))
    this.#giveToOwner(folder)
    return this.#shortPath()
  }

  /** A container that runs as root must not shut out the user who owns the state. */
  #giveToOwner(path: string): void {
    const { uid, gid } = statSync(join(this.#stateFolder, 'state.db'))
    if (uid !== process.geteuid?.()) attempt(() => lchownSync(path, uid, gid))
  }

  #refusal({ id, host }: MemberEntry): CardumenError {
    const folder = join(this.#stateFolder, folderName)
    const reason = messageOf(this.#failure).replaceAll(/\/proc\/self\/fd\/\d+/g, () => this.#stateFolder)
    return new CardumenError(
      'state-unwritable',
      `The member ${id} runs in another container (${host}), and can be reached only through sockets in ${folder}. ${reason}`,
      {
        cause: this.#failure,
        hint: 'Use a local volume that can hold Unix sockets, and the same user in all containers. Or use PostgreSQL.',
      },
    )
  }
}
