/**
 * One test host: namespaces with a cable to the bridge, and a disk that survives when the host is switched off.
 *
 * A host sees the files of this machine, so every host has the project at the same place. Only its disk is its own.
 */
import { fileURLToPath } from 'node:url'
import { Namespaces, type StartOptions } from './namespaces.ts'
import { BedError, type Program } from './program.ts'

/** Where each host has its disk. The disk is memory, and mounting it on an existing folder leaves nothing to remove. */
export const disk = '/dev/shm'
export const diskSize = '2g'
const environment = { HOME: disk, TMPDIR: disk, CARDUMEN_HOME: `${disk}/cardumen`, XDG_RUNTIME_DIR: `${disk}/run` }
const commandFile = fileURLToPath(import.meta.resolve('cardumen').replace(/cardumen(\.[jt]s)$/, 'cli/main$1'))

export class Host {
  /** Also the name of its port on the bridge. */
  readonly name: string
  /** Reachable only from the hosts of the same bed. */
  readonly address: string
  readonly #hardwareAddress: string
  readonly #lan: Namespaces
  #namespaces: Namespaces | undefined
  #etcd: Program | undefined

  constructor(number: number, lan: Namespaces) {
    this.name = `h${number}`
    this.address = `10.99.0.${number}`
    this.#hardwareAddress = `02:00:00:00:00:${number.toString(16).padStart(2, '0')}`
    this.#lan = lan
  }

  /** @throws BedError if the host is switched off. */
  get namespaces(): Namespaces {
    if (this.#namespaces === undefined) throw new BedError(`${this.name} is switched off.`)
    return this.#namespaces
  }

  /** The path of the host's disk for this process. */
  get diskFromOutside(): string {
    return `${this.#lan.procFolder}/root${disk}/${this.name}`
  }

  /** The etcd that was last started here. */
  get etcd(): Program | undefined {
    return this.#etcd
  }

  /** Boots the host. No program runs on it yet. */
  async switchOn(): Promise<void> {
    const { name } = this
    const own = `${disk}/${name}`
    await this.#lan.shell(`[ -d ${own} ] || { mkdir ${own}; mount -n -t tmpfs -o size=${diskSize} disk ${own}; }`)
    const boot = `hostname ${name}
      mount -n --bind ${own} ${disk}
      mkdir -p ${disk}/run
      mount -n -t tmpfs -o mode=700 run ${disk}/run
      cat /proc/sys/kernel/random/uuid >${disk}/run/boot-id
      mount -n --bind ${disk}/run/boot-id /proc/sys/kernel/random/boot_id`
    const namespaces = (this.#namespaces = new Namespaces(name, boot, this.#lan))
    await namespaces.ready
    const card = `eth0 address ${this.#hardwareAddress} netns ${namespaces.procFolder}/ns/net`
    await this.#lan.shell(`ip link add ${name} type veth peer name ${card}; ip link set ${name} master lan up`)
    await namespaces.shell(`ip link set lo up; ip address add ${this.address}/24 dev eth0; ip link set eth0 up`)
  }

  /** Cuts the power. The cable goes first, because the kernel would tell the peers that their connections have ended. */
  async switchOff(): Promise<void> {
    await this.#lan.shell(`ip link delete ${this.name}`)
    await this.close()
  }

  start(command: readonly string[], options: StartOptions = {}): Program {
    return this.namespaces.start(command, { ...options, env: { ...environment, ...options.env } })
  }

  startCardumen(list: readonly string[]): Program {
    return this.start([process.execPath, commandFile, ...list])
  }

  /** Starts etcd with the configuration on this host's disk, unless it is running. */
  startEtcd(): void {
    if (this.#etcd?.isRunning === true) return
    this.#etcd = this.start(['etcd', '--config-file', 'etcd.yaml'], {
      cwd: `${disk}/etcd`,
      stdio: ['ignore', 'ignore', 'pipe'],
      // etcd 3.4 refuses to start on ARM without this.
      env: process.arch === 'arm64' ? { ETCD_UNSUPPORTED_ARCH: 'arm64' } : {},
    })
  }

  async close(): Promise<void> {
    await this.#namespaces?.close()
    this.#namespaces = undefined
    await this.#etcd?.ended
  }
}
