/** A proxy on loopback in front of PostgreSQL. It counts statements, and delays, loses or withholds what passes. Use it with `sslmode=disable`. */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'

/** A simple query, or the end of an extended one. */
const statementEnds = new Set(Buffer.from('QS'))

interface Link {
  readonly client: Socket
  readonly server: Socket
  isSilent: boolean
}

export class PostgresProxy {
  statements = 0
  /** In both directions. */
  bytes = 0
  /** Added to each answer. */
  delayMs = 0
  /** While true, new connections are accepted and never answered. */
  isAsleep = false
  /** Decides what happens to the answer to a request. `lose` breaks the connection; after `withhold`, it is not read. */
  fateOf: ((request: Buffer) => 'lose' | 'withhold' | undefined) | undefined
  readonly #links = new Set<Link>()
  readonly #listener = createServer({ noDelay: true })

  static async start(serverPort: number): Promise<PostgresProxy> {
    const proxy = new PostgresProxy()
    proxy.#listener.on('connection', (client) =>
      proxy.#link(client, connect({ host: '127.0.0.1', port: serverPort, noDelay: true })),
    )
    await once(proxy.#listener.listen(0, '127.0.0.1'), 'listening')
    return proxy
  }

  get port(): number {
    return (this.#listener.address() as AddressInfo).port
  }

  get connections(): number {
    return this.#links.size
  }

  /** The connections that are open pass nothing any more, and stay open. */
  silence(): void {
    for (const link of this.#links) link.isSilent = true
  }

  breakAll(): void {
    for (const { client } of this.#links) client.destroy()
  }

  [Symbol.dispose](): void {
    this.#listener.close()
    this.breakAll()
  }

  #link(client: Socket, server: Socket): void {
    const link: Link = { client, server, isSilent: this.isAsleep }
    const count = statementCounter()
    let isLost = false
    this.#links.add(link)
    client.on('data', (chunk: Buffer) => {
      if (link.isSilent) return
      this.statements += count(chunk)
      const fate = this.fateOf?.(chunk)
      isLost ||= fate === 'lose'
      if (fate === 'withhold') server.pause()
      server.write(chunk)
    })
    server.on('data', (chunk: Buffer) => {
      if (isLost) client.destroy()
      else if (link.isSilent) return
      else if (this.delayMs > 0) setTimeout(() => client.write(chunk), this.delayMs)
      else client.write(chunk)
    })
    for (const socket of [client, server]) socket.on('data', (chunk: Buffer) => (this.bytes += chunk.length))
    client.on('error', () => undefined)
    server.on('error', () => undefined)
    client.once('close', () => this.#links.delete(link) && server.destroy())
    server.once('close', () => link.isSilent || setTimeout(() => client.end(), this.delayMs))
  }
}

/** Follows the messages of a client: a type, a length and a body. The first has no type. */
function statementCounter(): (chunk: Buffer) => number {
  let rest: Buffer = Buffer.of(0)
  let skipped = 0
  return (chunk) => {
    const bytes = rest.length === 0 ? chunk : Buffer.concat([rest, chunk])
    let [at, count] = [skipped, 0]
    for (; at + 5 <= bytes.length; at += 1 + bytes.readUInt32BE(at + 1)) if (statementEnds.has(bytes[at] ?? 0)) count++
    skipped = Math.max(0, at - bytes.length)
    rest = bytes.subarray(at)
    return count
  }
}
