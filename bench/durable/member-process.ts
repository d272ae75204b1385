/** A member with one job thread, which also starts runs. */
import { declaresSteps, defineWork, join } from '../../src/cardumen.ts'
import { twoSteps } from '../../test/work/fixtures/measured.ts'
import { answer, childArgument } from '../harness/answer.ts'
import { median } from '../harness/statistics.ts'
import { type ContenderMethods, contenderMethods } from './contender.ts'

export interface Load {
  /** A backlog is added to a paused queue. Of the others, each run is awaited before the next takes its place; `puts` makes only its three commits. */
  readonly kind: 'backlog' | 'jobs' | 'functions' | 'puts'
  readonly runs: number
  readonly inFlight: number
}

export type MemberMethods = ContenderMethods & {
  joined(argument: null): boolean
  /** Which function of two steps it measures from now on. */
  choose(which: 'silent' | 'printing'): void
  loadModule(argument: null): Promise<void>
  runOne(argument: null): Promise<number>
  /** Resolves to the keys when all runs are inside a step that never ends here. */
  startStuck(count: number): Promise<string[]>
  startSleepers(count: number): Promise<void>
  cpuMsPerWake(records: number): Promise<number>
  load(load: Load): Promise<void>
  /** How many writing transactions it has sent so far. */
  writes(argument: null): number
}

const STARTS_IN_FLIGHT = 50
const WAKES = 11

const { isByName, ...options } = childArgument<{ home: string; isByName: boolean; engine?: string }>()
const system = await join(options)
const named = defineWork('measured', { twoSteps: declaresSteps(twoSteps) })
await (isByName ? system.serve(named) : system.offerRun({ threads: 1 }))
const work = system.import<typeof import('../../test/work/fixtures/measured.ts')>(
  new URL('../../test/work/fixtures/measured.ts', import.meta.url),
)

let measured = isByName ? system.open(named).twoSteps : work.twoSteps

const methods: MemberMethods = {
  ...contenderMethods(async (key, input) => (await measured.with({ key }).start(input)).result()),
  joined: () => true,
  choose: (which) => void (measured = which === 'silent' ? work.twoSteps : work.twoStepsWithALine),
  loadModule: () => work.load.with({ on: system.name })(),
  runOne: async () => (await measured.start(0)).result(),
  writes: () => system.internals.member.engine.writeCount ?? NaN,
  async load({ kind, runs, inFlight }) {
    const queue = system.queue('/queues/load')
    const started: { result(): Promise<unknown> }[] = []
    let left = runs
    const loop = async (): Promise<void> => {
      while (kind === 'puts' && left-- > 0) {
        const key = `bench/${system.name}/${left}`
        for (let step = 0; step < 3; step++) await system.internals.member.engine.put(key, Uint8Array.of(step))
      }
      while (left-- > 0) {
        const run = await (kind === 'functions' ? measured : work.nothing.with({ queue })).start(left)
        if (kind === 'backlog') started.push(run)
        else await run.result()
      }
    }
    if (kind === 'backlog') await queue.pause()
    await Promise.all(Array.from({ length: inFlight }, loop))
    if (kind === 'backlog') await queue.resume()
    await Promise.all(started.map((run) => run.result()))
  },
  async startStuck(count) {
    const stuck = Promise.withResolvers<void>()
    let left = count
    new BroadcastChannel('stuck').addEventListener('message', () => --left === 0 && stuck.resolve())
    const runs = await Promise.all(Array.from({ length: count }, () => work.stuckIn.start(process.pid)))
    await stuck.promise
    return runs.map(({ key }) => key)
  },
  async cpuMsPerWake(records) {
    const cpuMs: number[] = []
    const channel = new BroadcastChannel('wakes')
    channel.addEventListener('message', () => {
      const { user, system: kernel } = process.cpuUsage()
      cpuMs.push((user + kernel) / 1_000)
    })
    await (await work.poll.start(records, WAKES + 1)).result()
    channel.close()
    return median(cpuMs.slice(1).map((ms, index) => ms - (cpuMs[index] ?? NaN)))
  },
  async startSleepers(count) {
    let left = count
    const loop = async (): Promise<void> => {
      while (left-- > 0) await work.sleepForADay.start()
    }
    await Promise.all(Array.from({ length: STARTS_IN_FLIGHT }, loop))
  },
}

answer(methods, () => system.close())
