/**
 * What `join()` costs in systems with many names or many members, and what it costs the members that are there.
 *
 * Systems of several sizes stand side by side, and new processes join them in turn. Every member learns of every other
 * and of every name, so the work for each of them is constant, and so should be its cost.
 */
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { figure, ratio } from '../harness/figure.ts'
import { canObserve, cpuMs } from '../harness/processes.ts'
import { Remote } from '../harness/remote.ts'
import { interleave, type Rounds } from '../harness/rounds.ts'
import { median } from '../harness/statistics.ts'
import type { Context, SuiteResult } from '../harness/suite.ts'
import type { JoinCost, JoiningMethods } from './joining-process.ts'

/** A join is short, so each round has several. */
const JOINS_PER_ROUND = 3
/** Time for the other members to learn of a change. */
const SETTLE_MS = 50
/** Every member renews its lease once in this time. */
const IDLE_MS = 3_400
const STARTED_AT_ONCE = 4
/** The bound for a cost that should hardly grow. */
const FLAT = { atMost: 1.5 }

interface Sample extends JoinCost {
  /** The CPU time of each member that was there. */
  readonly bystanderMs: number
}

export async function measureNames(context: Context): Promise<SuiteResult> {
  await using none = new Crowd(context, 'no names')
  await using some = new Crowd(context, '1,000 names')
  await using many = new Crowd(context, '4,000 names')
  await Promise.all([none.grow(1, 0), some.grow(1, 1_000), many.grow(1, 4_000)])
  const rounds = await joinInTurn(context, [none, some, many])
  const cpu = { unit: 'ms', value: (sample: Sample) => sample.cpuMs }
  const rows = [
    figure(rounds, some.name, { ...cpu, what: 'joining a system with 1,000 names, CPU', floor: none.name }),
    figure(rounds, many.name, {
      ...cpu,
      what: 'joining a system with 4,000 names, CPU',
      bound: { atMost: 600, goal: 150 },
      floor: [none.name, FLAT],
    }),
  ]
  return { rows, skipped: [], raw: Object.fromEntries(rounds) }
}

export async function measureMembers(context: Context): Promise<SuiteResult> {
  await using few = new Crowd(context, '4 members')
  await using many = new Crowd(context, '64 members')
  context.progress.say('starting 68 members')
  await few.grow(4, 1)
  await many.grow(64, 1)
  const rounds = await joinInTurn(context, [few, many])
  const raw = Object.fromEntries(rounds)
  const flat = { unit: 'ms', floor: [few.name, FLAT] } as const
  const rows = [
    figure(rounds, many.name, {
      what: 'joining 64 members',
      unit: 'ms',
      value: (sample) => sample.elapsedMs,
      bound: { atMost: 650, goal: 200 },
      floor: few.name,
    }),
    figure(rounds, many.name, { ...flat, what: 'joining 64 members, own CPU', value: (sample) => sample.cpuMs }),
  ]
  if (!canObserve) return { rows, skipped: ['CPU of the other members: needs Linux'], raw }
  const [idleOfFew, idleOfMany] = await Promise.all([few.idlePercent(), many.idlePercent()])
  rows.push(
    figure(rounds, many.name, {
      ...flat,
      what: 'joining 64 members, CPU of each of them',
      value: (sample) => sample.bystanderMs,
    }),
    {
      what: 'idle member, one of 64',
      value: idleOfMany,
      unit: '% of a core',
      bound: { atMost: 0.5 },
      floor: ratio(few.name, [idleOfMany], [idleOfFew], { atMost: 2, goal: FLAT.atMost }),
    },
  )
  return { rows, skipped: [], raw }
}

function joinInTurn({ effort, progress }: Context, crowds: readonly Crowd[]): Promise<Rounds<Sample>> {
  const names = crowds.map(({ name }) => name)
  return interleave(names, JOINS_PER_ROUND * effort.rounds, progress, (name) =>
    (crowds[names.indexOf(name)] as Crowd).measureJoin(),
  )
}

/** A system whose members are processes that do nothing. */
class Crowd {
  readonly name: string
  readonly #home: string
  readonly #members: Remote<JoiningMethods>[] = []

  constructor({ diskFolder }: Context, name: string) {
    this.name = name
    this.#home = join(diskFolder, name.replaceAll(/\W/g, ''))
  }

  async grow(members: number, namesOfEach: number): Promise<void> {
    const startInTurn = async (): Promise<void> => {
      while (this.#members.length < members) {
        const member = this.#start()
        this.#members.push(member)
        await member.request('join', null)
        await member.request('serve', namesOfEach)
      }
    }
    await Promise.all(Array.from({ length: STARTED_AT_ONCE }, startInTurn))
  }

  async measureJoin(): Promise<Sample> {
    await using newcomer = this.#start()
    await newcomer.request('loaded', null)
    const usedMs = this.#countCpu()
    const cost = await newcomer.request('join', null)
    await delay(SETTLE_MS)
    return { ...cost, bystanderMs: usedMs() }
  }

  async idlePercent(): Promise<number> {
    await delay(SETTLE_MS)
    const usedMs = this.#countCpu()
    await delay(IDLE_MS)
    return (100 * usedMs()) / IDLE_MS
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const members = this.#members
    while (members.length > 0) await Promise.all(members.splice(0, STARTED_AT_ONCE).map((member) => member.close()))
  }

  #start(): Remote<JoiningMethods> {
    return new Remote(new URL('./joining-process.ts', import.meta.url), this.#home)
  }

  /** Returns a function that gives the CPU time of the median member from now on. */
  #countCpu(): () => number {
    if (!canObserve) return () => Number.NaN
    const before = this.#members.map(({ pid }) => ({ pid, ms: cpuMs(pid) }))
    return () => median(before.map(({ pid, ms }) => cpuMs(pid) - ms))
  }
}
