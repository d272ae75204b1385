/**
 * The scenario `deaths`: after all other faults, one member dies for good. All others must notice, and none may keep
 * waiting for it.
 *
 * Swarms always restart crashed members, and a new life tells the others that the old one has ended. Only this scenario
 * shows whether a death is noticed on its own. Each other member has a call without a deadline in progress at the
 * member that dies.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { defineService } from '../../kernel/service.ts'
import type { System } from '../../system/system.ts'
import { memberScenario } from '../../simulator/members/member-scenario.ts'
import type { World } from '../../simulator/members/world.ts'
import type { Scenario } from '../../simulator/scenario.ts'
import { persistently } from '../../simulator/runs/system-run.ts'

const Pond = defineService('pond', { stay: {} })

/** Time for a lease to expire and for the engine to report it. */
const noticedWithinMs = 30_000
const underWayMs = 2_000

/** `spared`: the member does not die, to test that the checks notice. */
export type DeathsVariant = 'right' | 'spared'

export function deathsScenario(variant: DeathsVariant = 'right'): Scenario {
  return memberScenario(
    {
      name: 'deaths',
      about: 'all members notice when one dies for good, and calls to it end',
      members: 5,
      membersMin: 2,
      durationMs: 4_000,
      program: async (system) => {
        const stay = (): Promise<void> => new Promise<void>(() => undefined)
        await persistently(system, () => system.serve(Pond, { stay }, { name: pondOf(system.name) }))
      },
    },
    async (world) => {
      await world.sleep(world.durationMs)
      await world.calm()
      // Leases lost through engine faults may expire only now. Wait, so that no other member dies later.
      await world.sleep(noticedWithinMs)
      await world.calm()
      const [first = '', ...others] = world.names
      const ends = others.map((name) => callUntilDeath(world, name, first))
      await world.sleep(underWayMs)
      if (variant === 'right') world.crash(first, world.random.next() < 0.5 ? 'process' : 'machine')
      await world.sleep(noticedWithinMs)
      for (const [index, name] of others.entries()) checkNoticed(world, name, first, ends[index]?.how)
    },
  )
}

function pondOf(member: string): string {
  return `pond-${member}`
}

interface End {
  how: string | undefined
}

/** Makes a call that can end only when its server dies; repeats it until the server can be found. */
function callUntilDeath(world: World, name: string, first: string): End {
  const end: End = { how: undefined }
  const call = async (system: System): Promise<void> => {
    for (;;) {
      try {
        await system.open(Pond, pondOf(first)).stay(undefined, { timeoutMs: Number.POSITIVE_INFINITY })
      } catch (error) {
        if (!isCardumenError(error)) throw error
        if (error.executed === 'no' && error.code === 'name-unknown') await system.sleep(100)
        else return void (end.how = `${error.code} ${error.executed}`)
      }
    }
  }
  void world.on(name, call).catch(() => undefined)
  return end
}

function checkNoticed(world: World, name: string, dead: string, how: string | undefined): void {
  if (!world.isUp(name)) return
  const { member } = world.system(name).internals
  const isListed = member.members().some(({ id }) => id === dead)
  world.expect(!isListed, 'death-noticed', `${name} still lists ${dead} ${noticedWithinMs} ms after its death`)
  const isServed = member.servers(pondOf(dead)).length > 0
  world.expect(!isServed, 'death-noticed', `for ${name} ${dead} still serves ${noticedWithinMs} ms after its death`)
  world.expect(how === 'member-died unknown', 'call-ends', `the call of ${name} to ${dead} ended as ${how}`)
}
