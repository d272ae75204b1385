/**
 * Runs the copies that the rows give to this daemon, and reports on them. It decides nothing and does not know who the
 * keeper is, so a change of keeper does not touch a process.
 */
import { reportAs } from '../../base/background-errors.ts'
import { concatBytes } from '../../base/bytes.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { type Address, memberOf } from '../../base/identifiers.ts'
import { signalSource } from '../../base/signal.ts'
import { engineOutage } from '../../base/temporary-errors.ts'
import { fromUtf8Lenient } from '../../base/text.ts'
import { messageOf } from '../../base/thrown.ts'
import { leaveAnswerMsMax, type Member } from '../../kernel/member.ts'
import { objectOf, text } from '../../kernel/schemas.ts'
import { type Client, defineService } from '../../kernel/service.ts'
import { settlesWithin, sleep } from '../../kernel/sleep.ts'
import type { Operation } from '../../platform/engine.ts'
import type { ExitStatus } from '../../platform/processes.ts'
import { encodeRow } from '../../core/store/row-formats.ts'
import { MemberService, memberServiceName } from '../../core/members/status/interface.ts'
import { parseCapabilities } from '../../core/naming/environment.ts'
import type { RunClient } from '../client.ts'
import { CopyLog } from './copy-log.ts'
import { copyNumberOf } from './descriptions.ts'
import { copyVariable } from './interface.ts'
import { removeOrphanedLogs } from './log-rows.ts'
import {
  type Copy,
  daemonPrefix,
  type DaemonRow,
  reportPrefix,
  type ReportRow,
  type ServiceRow,
  type Version,
  versionsOf,
  type View,
} from './rows.ts'

/** How much of a copy's latest output goes into the report of its failure. */
const outputTailBytes = 16_384
/** The failure of a copy that was ready for this long begins a new count. */
const steadyMs = 30_000
const pollEveryMs = 1_000
/** Time for a process to exit after it has left the system, or after SIGTERM. */
const exitMsMax = 2_000
/** A process that waits for a disk may outlast SIGKILL, and must not hold up its replacement forever. */
const killedMsMax = 30_000
/** How long the report of a copy's end waits for its last lines to be stored. */
const lastLinesMsMax = 5_000

export const SupervisorService = defineService('supervisor', {
  output: { right: 'read', input: objectOf({ copy: text(256) }), output: text(outputTailBytes) },
})

interface Supervised {
  readonly copy: SupervisedCopy | undefined
  readonly ended: Promise<void>
}

export class Supervisor {
  readonly #member: Member
  readonly #view: View
  readonly #start: StartProgram
  /** Ended copies stay until the keeper has taken them from their row, so that none is started twice. */
  readonly #copies = new Map<string, Supervised>()
  readonly #removed = new Set<Promise<void>>()
  /** The `life` ids of the services in the view, as of its last change. */
  #lives: readonly string[] | undefined
  #row: DaemonRow | undefined
  #lastWrite = Promise.resolve()

  constructor(member: Member, view: View, start: StartProgram) {
    this.#member = member
    this.#view = view
    this.#start = start
  }

  /** Offers this daemon to the keeper. `onLeaving` is called when its member begins to close. */
  async open(onLeaving: () => void): Promise<void> {
    const { address } = this.#member
    const onClosing = (): Promise<void> => {
      onLeaving()
      return this.#leave()
    }
    const { capability } = await this.#member.serve(
      SupervisorService,
      { output: ({ copy }) => this.#copies.get(copy)?.copy?.output ?? '' },
      { onClosing },
    )
    const host = this.#member.members().find((entry) => entry.address === address)?.host ?? ''
    this.#row = { address, host, capability, isLeaving: this.#member.isClosing }
    this.#write(daemonPrefix + address, this.#row)
  }

  onChange(): void {
    this.#removeLogs()
    const unassigned = new Map(this.#copies)
    for (const row of this.#view.services.values())
      for (const assigned of row.copies.filter(({ daemon }) => daemon === this.#member.address)) {
        const { id, isStopping } = assigned
        const { copy } = this.#copies.get(id) ?? this.#begin(assigned, row)
        const ready = this.#view.ready.get(id)
        if (ready !== undefined) copy?.onReady(ready.address)
        if (isStopping) copy?.stop()
        unassigned.delete(id)
      }
    for (const [id, { copy, ended }] of unassigned) {
      this.#copies.delete(id)
      copy?.stop()
      this.#removed.add(ended)
      void ended.then(() => {
        this.#removed.delete(ended)
        this.#write(reportPrefix + id, undefined)
      })
    }
  }

  /** The member that removes a service may die before it has removed the log, or be of a release without logs. */
  #removeLogs(): void {
    const before = this.#lives
    const lives = [...this.#view.services.values()].map(({ life }) => life)
    this.#lives = lives
    if (before?.every((life) => lives.includes(life)) !== true)
      removeOrphanedLogs(this.#member.engine).catch(
        reportAs(this.#member, 'remove the logs of removed services', engineOutage),
      )
  }

  #logOf({ id: copy, version, host }: Copy, { id, life }: ServiceRow): CopyLog {
    const { engine, clock } = this.#member
    const copies = (): number | undefined => {
      const row = this.#view.services.get(id)
      return row?.life === life && this.#member.endError === undefined ? row.placement.copies : undefined
    }
    return new CopyLog({ engine, clock, log: { id, life }, copy: copyNumberOf(copy), version, host, copies })
  }

  #begin(assigned: Copy, service: ServiceRow): Supervised {
    const { id, isStopping } = assigned
    const version = versionsOf(service).find(({ number }) => number === assigned.version)
    const report = (row: ReportRow): void => this.#write(reportPrefix + id, row)
    const isWanted = version !== undefined && !isStopping && !this.#member.isClosing
    const copy = isWanted ? new SupervisedCopy(this.#member, version, this.#logOf(assigned, service)) : undefined
    const last = copy?.run(id, this.#start, (pid) => report({ kind: 'started', pid }))
    const supervised = { copy, ended: Promise.resolve<ReportRow>(last ?? { kind: 'stopped' }).then(report) }
    this.#copies.set(id, supervised)
    return supervised
  }

  async #leave(): Promise<void> {
    if (this.#row !== undefined) this.#write(daemonPrefix + this.#row.address, { ...this.#row, isLeaving: true })
    const all = [...this.#copies.values()]
    for (const { copy } of all) copy?.stop()
    await Promise.all([...all.map(({ ended }) => ended), ...this.#removed])
  }

  /** Writes in order, and waits for an engine that is away. */
  #write(key: string, row: object | undefined): void {
    const { ownership } = this.#member
    const write: Operation =
      row === undefined
        ? { kind: 'delete', key }
        : { kind: 'put', key, value: encodeRow(row), lease: ownership.leaseId }
    this.#lastWrite = this.#lastWrite.then(async () => {
      await ownership.transact({ then: [write] }).catch(reportAs(this.#member, "store the state of a service's copy"))
    })
  }
}

export type StartProgram = RunClient['runProgram']
type Program = Awaited<ReturnType<StartProgram>>

/** The life of one copy, as its daemon sees it: starts the process, waits until it is ready, polls it, and ends it. */
class SupervisedCopy {
  readonly #member: Member
  readonly #version: Version
  readonly #log: CopyLog
  readonly #stopping = signalSource()
  readonly #ready = Promise.withResolvers<void>()
  #address: Address | undefined
  #readyAtMs = Infinity
  #hasExited = false
  #tail: Uint8Array = new Uint8Array(0)

  constructor(member: Member, version: Version, log: CopyLog) {
    this.#member = member
    this.#version = version
    this.#log = log
  }

  get output(): string {
    return fromUtf8Lenient(this.#tail)
  }

  /** The copy has written its row. May be called again. */
  onReady(address: Address): void {
    if (this.#address !== undefined) return
    this.#address = address
    this.#readyAtMs = this.#member.clock.now()
    this.#ready.resolve()
  }

  stop(): void {
    this.#stopping.abort()
  }

  /** Resolves to the last report when the process has ended. Never rejects. */
  async run(id: string, start: StartProgram, onStarted: (pid: number) => void): Promise<ReportRow> {
    const { module, bundle, launch } = this.#version
    let how: string | undefined
    this.#log.note(`version ${this.#version.number} starts under ${this.#member.id}`)
    try {
      const program = await start(module, {
        bundle,
        args: launch.args,
        env: { ...launch.env, [copyVariable]: id },
        stdin: '',
        capabilities: parseCapabilities(launch.capabilities),
        on: this.#member.id,
        // A daemon that leaves kills its own programs at once, and waits for detached ones.
        detached: true,
      })
      const ignore = (): void => undefined
      program.info().then(({ pid }) => {
        if (!this.#hasExited) onStarted(pid)
      }, ignore)
      how = await this.#supervise(program)
    } catch (error) {
      how = `could not be run: ${messageOf(error)}`
    }
    if (this.#stopping.signal.aborted) how = undefined
    const wasSteady = this.#member.clock.now() - this.#readyAtMs >= steadyMs
    await settlesWithin(this.#member.clock, lastLinesMsMax, this.#log.end(`the copy ${how ?? 'was stopped'}`))
    return how === undefined ? { kind: 'stopped' } : { kind: 'failed', how, output: this.output, wasSteady }
  }

  /** Resolves to how the copy failed; undefined if it was stopped. */
  async #supervise(program: Program): Promise<string | undefined> {
    const exit = program.exit.finally(() => (this.#hasExited = true))
    const read = Promise.allSettled([this.#collect(program, 'stdout'), this.#collect(program, 'stderr')])
    try {
      const how = await Promise.race([exit.then(exitText), this.#watch(exit)])
      if (how === undefined) await this.#drain(program, exit)
      return how
    } finally {
      if (!this.#hasExited) await program.kill('SIGKILL').catch(() => undefined)
      await settlesWithin(this.#member.clock, killedMsMax, Promise.all([read, exit]))
    }
  }

  /** Resolves to what is wrong with a process that still runs; to undefined when it is to stop or has exited. */
  async #watch(exit: Promise<unknown>): Promise<string | undefined> {
    const { clock } = this.#member
    const { signal } = this.#stopping
    const { readyTimeoutMs, hangTimeoutMs } = this.#version.launch
    await settlesWithin(clock, readyTimeoutMs, Promise.race([this.#ready.promise, exit]), signal)
    const copy = this.#client()
    if (copy === undefined)
      return signal.aborted || this.#hasExited ? undefined : `was not ready within ${readyTimeoutMs} ms`
    // Two polls must fail, since the first may have timed out while this daemon was paused.
    let misses = 0
    while (misses < 2) {
      if (misses === 0) await sleep(clock, pollEveryMs, signal, { background: true }).catch(() => undefined)
      if (signal.aborted || this.#hasExited) return undefined
      try {
        await copy.measure({ isRecorded: false }, { timeoutMs: hangTimeoutMs / 2, signal })
        misses = 0
      } catch (error) {
        if (!isCardumenError(error)) throw error
        misses++
      }
    }
    if (signal.aborted) return undefined
    if (await this.#isMember()) return `hung: it answered no poll for ${hangTimeoutMs} ms`
    return (await settlesWithin(clock, exitMsMax, exit)) ? undefined : 'is no longer a member, but did not exit'
  }

  /** Lets the running calls finish. */
  async #drain(program: Program, exit: Promise<unknown>): Promise<void> {
    const { clock } = this.#member
    const timeoutMs = this.#version.launch.stopTimeoutMs
    const copy = this.#client()
    if (copy === undefined) await program.kill('SIGTERM')
    else {
      const left = Promise.withResolvers<void>()
      const stopListening = this.#member.left.add(({ address }) => {
        if (address === this.#address) left.resolve()
      })
      // A copy that does not answer is killed when its time is up.
      copy.stop({ timeoutMs }, { timeoutMs, semantics: 'at-most-once' }).catch(() => undefined)
      await settlesWithin(clock, timeoutMs + leaveAnswerMsMax, Promise.race([exit, left.promise]))
      stopListening()
    }
    await settlesWithin(clock, exitMsMax, exit)
  }

  #client(): Client<(typeof MemberService)['operations']> | undefined {
    return this.#address && this.#member.open(MemberService, memberServiceName(memberOf(this.#address)))
  }

  async #isMember(): Promise<boolean> {
    return this.#address !== undefined && (await this.#member.isMember(this.#address))
  }

  async #collect(program: Program, stream: 'stdout' | 'stderr'): Promise<void> {
    for await (const chunk of program[stream]) {
      this.#tail = concatBytes([this.#tail, chunk]).slice(-outputTailBytes)
      this.#log.onOutput(stream, chunk)
    }
  }
}

function exitText({ code, signal }: ExitStatus): string {
  return signal === undefined ? `exited with code ${code}` : `was ended by ${signal}`
}
