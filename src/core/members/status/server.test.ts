/** The trace of a member, in a simulated world. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { memberOf } from '../../../base/identifiers.ts'
import type { TraceEvent } from '../../../platform/trace.ts'
import { playOnHosts } from '../../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../../simulator/members/world.ts'
import { MemberService } from './interface.ts'

const stepsMax = 500

/** Follows m1 until it has a request from `lastCaller`. */
function follow(world: World, reader: string, lastCaller: string): Promise<TraceEvent[]> {
  return world.on(reader, async (system) => {
    const steps: TraceEvent[] = []
    for await (const step of system.open(MemberService, 'member.m1').trace()) {
      const { input } = step
      if (steps.push(step) === stepsMax) break
      if (input.kind === 'message' && input.type === 'REQ' && memberOf(input.from) === lastCaller) break
    }
    return steps
  })
}

async function callLater(world: World, caller: string): Promise<void> {
  await world.sleep(3_000)
  await world.on(caller, (system) => system.open(MemberService, 'member.m1').status())
}

it('two traces of one member do not feed each other', () =>
  playOnHosts(async (world) => {
    const traces = Promise.all([follow(world, 'm2', 'm4'), follow(world, 'm3', 'm4')])
    await callLater(world, 'm4')
    for (const steps of await traces) assert(steps.length < stepsMax, 'an idle member makes few steps')
  }))

it('a member that has stopped reading a trace is traced again', () =>
  playOnHosts(async (world) => {
    await Promise.all([follow(world, 'm2', 'm4'), callLater(world, 'm4')])
    const [steps] = await Promise.all([follow(world, 'm3', 'm2'), callLater(world, 'm2')])
    assert(steps.some(({ input }) => input.kind === 'message' && memberOf(input.from) === 'm2'))
  }))
