/**
 * A test bed: several hosts on this machine, and a system over them. The main example, the tests of faults, the campaign
 * and the benchmarks all use it.
 *
 * The hosts share a bridge in a namespace of its own. No route leads in or out, so beds do not disturb each other or the
 * real network, and this process talks to programs on the hosts through pipes.
 */
import { cp } from 'node:fs/promises'
import { disk, Host } from './host.ts'
import { Namespaces } from './namespaces.ts'
import { BedError } from './program.ts'
import { missingForHosts } from './requirements.ts'

export interface SystemOptions {
  /** How many hosts run an etcd, counted from the first. Default: all. */
  readonly engines?: number
  /** Daemons on each host, with one thread each. Default 0. */
  readonly daemons?: number
  /** Called before each command. */
  readonly onStep?: (host: Host, command: string) => void
}

export class Bed implements AsyncDisposable {
  /** The namespaces of the bridge, whose device is called `lan`. */
  readonly lan = new Namespaces('the bridge', `mount -n -t tmpfs disks ${disk}; ip link add lan up type bridge`)
  readonly hosts: readonly Host[]

  private constructor(count: number) {
    this.hosts = Array.from({ length: count }, (_, index) => new Host(index + 1, this.lan))
  }

  /** Switches on the hosts h1, h2, …. @throws BedError, which names what has to be installed. */
  static async start(count: number): Promise<Bed> {
    const missing = missingForHosts()
    if (missing !== undefined) throw new BedError(missing)
    const bed = new Bed(count)
    try {
      await bed.lan.ready
      for (const host of bed.hosts) await host.switchOn()
      return bed
    } catch (error) {
      await bed.close()
      throw error
    }
  }

  host(name: string): Host {
    const host = this.hosts.find((each) => each.name === name)
    if (host === undefined) throw new BedError(`There is no host ${name}.`)
    return host
  }

  /** Makes one system of the hosts, with the commands that an administrator would use. */
  async createSystem({ engines = this.hosts.length, daemons = 0, onStep }: SystemOptions = {}): Promise<void> {
    const first = this.host('h1')
    const run = (host: Host, command: string, input?: string): Promise<string> => {
      onStep?.(host, `cardumen ${command}`)
      return host.startCardumen(command.split(' ')).output(input)
    }
    const optionsOf = (host: Host): string => `--address ${host.address} --members ${daemons} --threads 1`

    const nodes = this.hosts.slice(0, engines)
    await run(first, `etcd-config ${nodes.map((host) => host.address).join(' ')} --out ${disk}/nodes`)
    for (const host of nodes) {
      await cp(`${first.diskFromOutside}/nodes/${host.address}`, `${host.diskFromOutside}/etcd`, { recursive: true })
      onStep?.(host, 'etcd --config-file etcd.yaml')
      host.startEtcd()
    }
    const endpoints = nodes.map((host) => `${host.address}:2379`).join(',')
    await run(first, `init --engine etcd://${endpoints}/bed ${optionsOf(first)}`).catch((error: unknown) => {
      throw nodes.find((host) => host.etcd?.isRunning === false)?.etcd?.failure() ?? error
    })
    for (const host of this.hosts.slice(1))
      await run(host, `join - ${optionsOf(host)}`, await run(first, 'token create'))
  }

  /** Ends every program on the hosts. Whatever waits for one of them fails. */
  async close(): Promise<void> {
    await Promise.all([...this.hosts, this.lan].map((each) => each.close()))
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}
