/** A host whose release can be replaced: one daemon and one mount, on a machine of a lab. */
import assert from 'node:assert/strict'
import type { AppProcess } from '../package/fixtures/installed-app.ts'
import { databaseUrl, type Terminal } from '../package/fixtures/week/lab.ts'

export const releases = ['previous', 'current'] as const
export type Release = (typeof releases)[number]

export class Host {
  readonly name: 'a' | 'b'
  readonly mountPoint: string
  readonly terminal: Terminal
  release: Release = 'previous'
  readonly #isOnSqlite: boolean
  #starts = 0
  #mount: AppProcess | undefined

  /** On SQLite, both hosts are parts of one machine, and share its state folder and its cores. */
  constructor(name: 'a' | 'b', terminal: Terminal, isOnSqlite: boolean) {
    this.name = name
    this.mountPoint = `/home/ana/files-${name}`
    this.terminal = terminal
    this.#isOnSqlite = isOnSqlite
  }

  /** The name of the present daemon in the ledger. Its programs get it as `DAEMON`. */
  get daemon(): string {
    return `${this.release}-${this.name}${this.#starts}`
  }

  get mountOutput(): string {
    return this.#mount?.output ?? ''
  }

  /** Runs a line of the shell, in which `cardumen` is that of the release. */
  run(line: string): Promise<string> {
    return this.terminal.run(withRelease(this.release, line))
  }

  async start(release: Release): Promise<void> {
    this.release = release
    this.#starts++
    const up = this.#isOnSqlite
      ? `up --members ${this.name === 'a' ? 1 : 2} --cores 4`
      : `join ${databaseUrl} --name ${this.name} --members 1 --cores 2`
    await this.run(`DAEMON=${this.daemon} cardumen ${up}`)
    const mount = `echo $$ >${this.name}.pid; exec cardumen mount ${this.mountPoint}`
    this.#mount = this.terminal.start(withRelease(release, mount))
    await this.#mount.printed(/Ctrl-C/)
  }

  /** The command `mount` has one child, its server. */
  async stop(signal: 'TERM' | 'KILL'): Promise<void> {
    const server = signal === 'KILL' ? '$(cat /proc/$pid/task/*/children)' : ''
    await this.run(`pid=$(cat ${this.name}.pid); kill -${signal} ${server} $pid`)
    const code = await this.#mount?.ended
    if (signal === 'TERM') assert.equal(code, 0, this.mountOutput)
    const member = this.#isOnSqlite ? `m${this.name === 'a' ? 1 : 2}` : `${this.name}.m1`
    const isWholeHost = signal === 'TERM' && !this.#isOnSqlite
    await this.run(isWholeHost ? 'cardumen down' : `cardumen kill ${member} --member --signal ${signal}`)
    if (this.#isOnSqlite) await this.run(`while cardumen status | grep -q '^${member} '; do sleep 0.2; done`)
  }
}

function withRelease(release: Release, line: string): string {
  return `PATH=/opt/${release}/node_modules/.bin:$PATH; ${line}`
}
