/** The two ways to have the work done: one long life, or a row of short ones. */
import type { System } from '../../src/cardumen.ts'
import type { World } from '../../src/simulator/members/world.ts'
import { tolerate } from '../../src/simulator/runs/system-run.ts'
import type { Effects } from './application.ts'
import { minuteMs } from './calendar.ts'

export const worker = 'worker'
export const callEveryMs = 5 * minuteMs
const forMs = 50_000

interface Parts {
  readonly world: World
  readonly effects: Effects
  readonly program: (system: System) => Promise<void>
}

export interface Workers {
  /** Resolves when the work has been served once. */
  start(): Promise<void>
  kill(): Promise<void>
}

async function startLife({ world, effects, program }: Parts): Promise<void> {
  effects.life++
  await world.restart(worker)
  await world.on(worker, program)
}

export function permanentWorker(parts: Parts): Workers {
  return {
    start: () => startLife(parts),
    async kill() {
      parts.world.crash(worker, 'machine')
      await startLife(parts)
    },
  }
}

/** A cron calls `workOff` in a new process each time. */
export function workersOnDemand(parts: Parts): Workers {
  const { world } = parts
  let isKillDue = false
  const call = async (): Promise<void> => {
    await startLife(parts)
    const beganMs = world.nowMs
    const answer = world.on(worker, (system) => system.workOff({ forMs }))
    if (isKillDue) {
      isKillDue = false
      await Promise.race([answer.catch(tolerate), world.sleep(world.random.below(400))])
      return world.crash(worker, 'machine')
    }
    await answer
    world.expect(world.nowMs - beganMs <= forMs, 'the answer comes in time', `after ${world.nowMs - beganMs} ms`)
    world.crash(worker)
  }
  const cron = async (): Promise<never> => {
    for (;;) {
      await world.sleep(callEveryMs - (world.nowMs % callEveryMs))
      await call()
    }
  }
  return {
    async start() {
      await call()
      cron().catch((error: unknown) => world.expect(false, 'every call succeeds', String(error)))
    },
    kill: () => Promise.resolve(void (isKillDue = true)),
  }
}
