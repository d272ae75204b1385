/**
 * Finds the program that keeps ending its daemons, for example by using up their host's memory.
 *
 * A death does not show which of a daemon's programs has caused it, and they all start again together. So each counts the
 * deaths in a row, and its next attempt is a *trial*, whose survival clears the count. From the second death on, it shares
 * its hosts with no other trial. Two such trials must be lost, since a new culprit may have started beside the first.
 *
 *     program-trial/NAME     the trial of a program's attempt, or its conviction
 *
 * Trials have rows instead of steps, so that the stored journals of programs still replay.
 */
import { recoverWith } from '../../base/cardumen-error.ts'
import { type Address, memberOf, type Revision } from '../../base/identifiers.ts'
import { anyOutage } from '../../base/temporary-errors.ts'
import { isDaemon } from '../../kernel/member-role.ts'
import { pagesOf } from '../../kernel/engine-rows.ts'
import type { Member } from '../../kernel/member.ts'
import { sleep } from '../../kernel/sleep.ts'
import { finishedStates } from '../../platform/run-store.ts'
import { decodeRow, encodeRow } from '../../core/store/row-formats.ts'
import { hasDied } from '../../core/members/history-rows.ts'
import { isMemberOfBackup } from '../../core/members/backup-members.ts'
import type { Deaths, Outcome, Placement } from './interface.ts'
import type { ProgramContext } from './program-run.ts'
import type { Outcomes } from './ranks.ts'

const trialsPrefix = 'program-trial/'
const deathsBeforeAlone = 2
const deathsMax = 4
/** A trial lasts twice as long as it took to lose the previous attempt, within these bounds. */
const trialMsMin = 10_000
const trialMsMax = 60_000
/** The time that a row allows for a slow start, and for a lost daemon's lease to end. */
const slackMs = 60_000
const convictionKeptMs = 3_600_000
const lookAgainMs = 1_000
/** No outage is short enough to end a lease within this time. */
const outageMsMin = 3_000

/** Fields may be added, never renamed. */
interface TrialRow {
  readonly attempt: string
  readonly hosts: readonly string[]
  readonly state: 'shared' | 'alone' | 'passed' | 'convicted'
  readonly beganAtMs: number
  /** From then on it holds up no other trial, and is removed once its run has ended. */
  readonly untilMs: number
  /** The deaths that a conviction explains. */
  readonly daemons?: readonly Address[]
}

interface Listed extends TrialRow {
  readonly name: string
  readonly revision: Revision
}

/** What the run knows of an attempt before it follows it. */
export interface Background {
  readonly deaths: Deaths | undefined
  readonly placedAtMs: number
}

/** Undefined while the program may start again. */
export function convictionOf({ daemons }: Deaths): string | undefined {
  if (daemons.length < deathsMax) return undefined
  return `The program is stopped, because its daemon was lost soon after its start, ${daemons.length} times in a row: ${daemons.map(memberOf).join(', ')}. Check whether it ends other processes or exhausts its host. "cardumen retry" continues it.`
}

/** One execution of the step that follows an attempt. It costs a program without deaths nothing until it is interrupted. */
export class Trial {
  readonly #context: ProgramContext
  readonly #member: Member
  readonly #key: string
  readonly #places: readonly Placement[]
  readonly #attempt: string
  readonly #background: Background
  #row: TrialRow | undefined
  #runningSinceMs: number | undefined

  constructor(context: ProgramContext, places: readonly Placement[], background: Background) {
    this.#context = context
    this.#member = context.system.internals.member
    this.#key = trialsPrefix + context.run.key
    this.#places = places
    this.#attempt = places[0]?.attempt ?? ''
    this.#background = background
  }

  /** Waits until the attempt may start. Resolves to false if the run should first go to another owner. */
  async begin(onWait: (reason: string) => void): Promise<boolean> {
    const { deaths } = this.#background
    const member = this.#member
    const { run, signal } = this.#context
    if (deaths === undefined || (await this.#read()) !== undefined) return true
    await removeAbandoned(member)
    const hosts = [...new Set(this.#places.map(({ host }) => host))]
    const state = deaths.daemons.length < deathsBeforeAlone ? 'shared' : 'alone'
    const isRival = (other: Listed): boolean =>
      other.name !== run.key &&
      other.untilMs > member.clock.wallMs() &&
      (other.state === 'alone' || (other.state === 'shared' && state === 'alone')) &&
      other.hosts.some((host) => hosts.includes(host))
    while (!member.isClosing) {
      const rows = await listTrials(member)
      // An attempt that cannot start is no trial.
      if (!this.#places.every(({ address }) => member.members().some((each) => each.address === address))) return true
      const isCleared = rows.some(({ daemons = [] }) => daemons.some((each) => each === deaths.daemons.at(-1)))
      let rival = isCleared ? undefined : rows.find(isRival)
      if (rival === undefined) {
        const beganAtMs = member.clock.wallMs()
        const row = { attempt: this.#attempt, hosts, beganAtMs, untilMs: beganAtMs + deaths.trialMs + slackMs }
        const revision = await this.#write({ ...row, state: isCleared ? 'passed' : state })
        // Of two that have begun at once, the later one gives way.
        if (!isCleared) rival = (await listTrials(member)).find((other) => isRival(other) && other.revision < revision)
        if (rival === undefined) return true
      }
      if (this.#row !== undefined || rows.some(({ name }) => name === run.key)) await this.#remove()
      onWait(`It was lost with its daemon, as was ${rival.name}. They start one by one, to find the cause.`)
      await sleep(member.clock, lookAgainMs, signal)
    }
    return false
  }

  /** Call this whenever the supervisors have answered that the attempt runs. */
  async onRunning(): Promise<void> {
    const row = this.#row
    const nowMs = this.#member.clock.now()
    this.#runningSinceMs ??= nowMs
    if (row === undefined || row.state === 'passed') return
    if (nowMs - this.#runningSinceMs >= (this.#background.deaths?.trialMs ?? 0))
      await this.#write({ ...row, state: 'passed' }).catch(recoverWith(undefined, ...anyOutage))
  }

  /** Call this when all ranks have ended. It adds the deaths so far to each interruption. */
  async end(outcomes: Outcomes): Promise<Outcomes> {
    const { deaths: before, placedAtMs } = this.#background
    const row = before && (await this.#read())
    const nowMs = this.#member.clock.wallMs()
    const beganAtMs = row?.beganAtMs ?? placedAtMs
    const hasBegun = before === undefined || row !== undefined
    const dead = hasBegun ? await this.#deadDaemonOf(outcomes, beganAtMs) : undefined
    let deaths = row?.state === 'passed' ? undefined : before
    if (dead !== undefined) {
      const trialMs = Math.min(trialMsMax, Math.max(trialMsMin, 2 * (nowMs - beganAtMs)))
      deaths = { daemons: [...(deaths?.daemons ?? []), dead], trialMs }
    }
    if (row !== undefined && deaths !== undefined && convictionOf(deaths) !== undefined)
      await this.#write({ ...row, state: 'convicted', daemons: deaths.daemons, untilMs: nowMs + convictionKeptMs })
    // A program that has lost a trial keeps its hosts for the next, so the others need not have theirs.
    else if (row !== undefined && (dead === undefined || row.state !== 'alone')) await this.#remove()
    return outcomes.map((each): Outcome | undefined => (each?.kind === 'interrupted' ? { ...each, deaths } : each))
  }

  /** A daemon has not died if it has left in order, is from a restored backup, or was lost with all others in an outage. */
  async #deadDaemonOf(outcomes: Outcomes, beganAtMs: number): Promise<Address | undefined> {
    const { engine } = this.#member
    const lost = this.#places.filter((_, rank) => outcomes[rank]?.kind === 'interrupted' && outcomes[rank].isLost)
    if (lost.length === 0) return undefined
    const hasSurvivor = this.#member
      .members()
      .some((entry) => isDaemon(entry) && entry.joinedMs < beganAtMs + outageMsMin)
    if (engine.isRemote === true && !hasSurvivor) return undefined
    for (const { address } of lost)
      if ((await hasDied(engine, address)) && !(await isMemberOfBackup(engine, address))) return address
    return undefined
  }

  /** Undefined if the attempt has not begun its trial. */
  async #read(): Promise<TrialRow | undefined> {
    const entry = await this.#member.engine.get(this.#key)
    const row = entry && (decodeRow(entry) as TrialRow)
    return (this.#row = row?.attempt === this.#attempt ? row : undefined)
  }

  async #write(row: TrialRow): Promise<Revision> {
    const revision = await this.#member.engine.put(this.#key, encodeRow(row))
    this.#row = row
    return revision
  }

  async #remove(): Promise<void> {
    await this.#member.engine.delete(this.#key)
    this.#row = undefined
  }
}

async function listTrials({ engine }: Member): Promise<Listed[]> {
  const rows: Listed[] = []
  for await (const { entries } of pagesOf(engine, trialsPrefix))
    for (const entry of entries)
      rows.push({
        ...(decodeRow(entry) as TrialRow),
        name: entry.key.slice(trialsPrefix.length),
        revision: entry.revision,
      })
  return rows
}

/** Removes old convictions, and the rows of runs that have ended without their undos. */
async function removeAbandoned(member: Member): Promise<void> {
  const { engine, clock } = member
  const old = (await listTrials(member)).filter(({ untilMs }) => untilMs < clock.wallMs())
  const runs = old.length === 0 ? [] : await engine.runs.read(old.map(({ name }) => name))
  const live = runs.filter(({ facts }) => !finishedStates.some((state) => state === facts.state))
  for (const { name, revision } of old.filter((row) => !live.some(({ key }) => key === row.name))) {
    const key = trialsPrefix + name
    await engine.transact({
      conditions: [{ kind: 'revision', key, equals: revision }],
      then: [{ kind: 'delete', key }],
    })
  }
}
