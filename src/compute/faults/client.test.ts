/** Which handler hears of a simulated program's end, and what a silent one costs. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { notQuick } from '../../../test/support/effort.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { faultTimeoutMs, type ProcessEvents } from '../../platform/processes.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../simulator/members/world.ts'
import type { Programs } from '../../simulator/running/virtual-child.ts'
import type { ProgramOptions } from '../programs/remote-program.ts'
import { Faults } from './client.ts'
import { FaultHandler, faultsVariable, type ProgramFault } from './interface.ts'

const programs: Programs = {
  'exit.ts': async ({ args }) => Number(args[0]),
  'stay.ts': () => new Promise(() => {}),
}

async function serveHandler(world: World, faults: ProgramFault[], on = 'm2'): Promise<Capability> {
  const handle = (fault: ProgramFault): undefined => void faults.push(fault)
  return (await world.on(on, (system) => system.serve(FaultHandler, { handle }, { name: 'doctor' }))).capability
}

async function exit(world: World, code: number, options: ProgramOptions): Promise<void> {
  await world.on('m1', async (system) => (await system.run('exit.ts', { args: [`${code}`], ...options })).exit)
  await world.sleep(1_000)
}

const play = (director: (world: World, faults: ProgramFault[]) => Promise<void>): Promise<void> =>
  playOnHosts((world) => director(world, []), { programs })

/** The reports of a member that has a handler itself, about a process that the test plays. */
function faultsOn(world: World, inherited: string): Faults {
  const system = world.system('m1')
  return new Faults({
    member: system.internals.member,
    inherited,
    root: () => undefined,
    directoryOf: () => system.directory,
  })
}

describe('a fault handler', () => {
  it('is found by name, capability and path, also for a program without a root', notQuick, () =>
    play(async (world, faults) => {
      const capability = await serveHandler(world, faults)
      await world.on('m2', (system) => system.directory.enter('/doctor', capability))
      await world.on('m3', (system) => system.offerRun())
      await world.sleep(100)
      await exit(world, 1, { faultsTo: 'doctor', on: 'm3' })
      await exit(world, 2, { faultsTo: capability, on: 'm3' })
      await exit(world, 3, { faultsTo: '/doctor', on: 'm3' })
      await exit(world, 4, { faultsTo: '/doctor', on: 'm3', capabilities: {} })
      assert.deepEqual(
        faults.map(({ kind, code, member }) => `${kind} ${code} ${member}`),
        ['exit 1 m3', 'exit 2 m3', 'exit 3 m3', 'exit 4 m3'],
      )
    }),
  )

  it('hears nothing of a success, of a kill that was asked for, or of a program without a handler', () =>
    play(async (world, faults) => {
      await serveHandler(world, faults)
      await world.on('m1', async (system) => {
        const program = await system.run('stay.ts', { faultsTo: 'doctor' })
        await program.kill()
        await program.exit
      })
      await exit(world, 0, { faultsTo: 'doctor' })
      await exit(world, 1, {})
      await exit(world, 1, { faultsTo: null })
      assert.deepEqual(faults, [])
    }))

  it('hears of an exit even if the member leaves at once', () =>
    play(async (world, faults) => {
      const capability = await serveHandler(world, faults)
      await world.on('m2', (system) => system.directory.enter('/doctor', capability))
      const system = world.system('m1')
      await (await system.run('exit.ts', { args: ['1'], faultsTo: '/doctor' })).exit
      await system.close()
      assert.equal(faults.length, 1)
    }))

  it('that is silent does not hold up a close beyond its timeout', () =>
    play(async (world) => {
      await world.on('m2', (system) =>
        system.serve(FaultHandler, { handle: () => new Promise(() => {}) }, { name: 'doctor' }),
      )
      await exit(world, 1, { faultsTo: 'doctor' })
      const startMs = world.nowMs
      await world.on('m1', (system) => system.close({ timeoutMs: 100 }))
      assert.ok(world.nowMs - startMs < 1_000)
    }))

  it('must be given as a name, a path or a capability', () =>
    play(async (world) => {
      await assert.rejects(exit(world, 1, { faultsTo: 'No name' }), { code: 'name-invalid' })
      await assert.rejects(exit(world, 1, { faultsTo: 7 as never }), { code: 'option-invalid' })
      await assert.rejects(exit(world, 1, { faultsTo: '/absent', capabilities: {} }), { code: 'name-unknown' })
    }))

  it('is inherited unless the program gets another or none', () =>
    play(async (world) => {
      const faults = faultsOn(world, 'doctor')
      const given = [{}, { faultsTo: 'other' }, { faultsTo: null }].map((options) => faults.environmentOf(options))
      assert.deepEqual(
        (await Promise.all(given)).map((env) => env[faultsVariable]),
        ['doctor', 'other', ''],
      )
    }))

  it('that is silent lets the program end after the deadline', () =>
    play(async (world) => {
      await world.on('m2', (system) =>
        system.serve(FaultHandler, { handle: () => new Promise(() => {}) }, { name: 'doctor' }),
      )
      const ignore = (): boolean => true
      const child = { pid: 1, writeInput: ignore, endInput: ignore, pauseOutput: ignore, resumeOutput: ignore }
      let process: ProcessEvents | undefined
      const processes = faultsOn(world, 'doctor').reporting({
        start: async (_, events) => {
          process = events
          return { ...child, signal: ignore }
        },
      })
      const spec = { module: 'a.ts', args: [], env: { [faultsVariable]: 'doctor' } }
      await processes.start(spec, { onOutput: ignore, onInputDrain: ignore, onExit: ignore })
      const startMs = world.nowMs
      const error = { name: 'Error', message: '', stack: '' }
      assert.equal(await process?.onFault?.({ kind: 'uncaught-exception', error }), 'end')
      assert.equal(Math.round((world.nowMs - startMs) / 1_000), faultTimeoutMs / 1_000)
    }))
})
