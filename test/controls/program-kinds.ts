/** The drivers of the kinds of work that daemons execute: programs and kept services. */
import assert from 'node:assert/strict'
import { recoverWith } from '../../src/base/cardumen-error.ts'
import { detach, type DetachOptions, resubmit } from '../../src/compute/detached/client.ts'
import {
  type Detached,
  findDetached,
  latestInputOf,
  listDetached,
  listItems,
} from '../../src/compute/detached/inspect.ts'
import { type Plan, queuePath } from '../../src/compute/detached/interface.ts'
import type { System } from '../../src/system/system.ts'
import { attempts, blockerOf } from './fixtures/application.ts'
import { causeOf, untilTime } from './run-kinds.ts'
import type { capacity, Facts, KindDriver, Piece, Site, Terms } from './site.ts'

const submitter = 'ana@desk'
const gone: Facts = { state: 'ended', causes: {} }

function submit(site: Site, name: string, args: readonly string[], options: Partial<DetachOptions>): Promise<string> {
  const { file, args: first } = site.program
  // A real program needs none of the modules that its daemon loads first.
  const common = { name, submitter, stopTimeoutMs: 10_000, args: [...first, ...args], env: { NODE_OPTIONS: '' } }
  return site.on((system) => detach(system, file, { ...common, ...options }))
}

/** A start that has reached its time limit would be repeated, so a program that is to reach it has no retries. */
function limitsOf(site: Site, { deadlineMs }: Terms): { timeoutMs: number; retries: number } {
  return { timeoutMs: deadlineMs, retries: deadlineMs > site.leadMs ? attempts - 1 : 0 }
}

/** A running program has used up a retry, so that there is a count to keep. */
function argsOf(site: Site, terms: Terms): readonly string[] {
  const failsOnce = terms.moment === 'running' && limitsOf(site, terms).retries > 0
  return [terms.id, 'only', ...(failsOnce ? ['fails-once'] : [])]
}

async function existing(system: System, name: string): Promise<Detached> {
  return (await findDetached(system, name)) ?? assert.fail(`There is no program ${name}.`)
}

/** The first program takes the resource, and the others wait for it in this order. All are at the gate of the blocker. */
async function takeResource(site: Site, id: string, needs: DetachOptions['needs'], people: readonly string[]) {
  for (const [index, person] of people.entries()) {
    const name = await submit(site, `${blockerOf(id)}-${index}`, [blockerOf(id)], { needs, submitter: person })
    const wanted = index === 0 ? 'running' : 'waiting'
    await site.until(async () => (await site.on((system) => existing(system, name))).state === wanted, name)
  }
}

/** A sweep is open while one of its items is, and has the cause of the first. */
async function factsOf(system: System, name: string): Promise<Facts> {
  const found = await findDetached(system, name)
  if (found === undefined) return gone
  const [item] = found.sweep === undefined ? [] : await listItems(system, found.sweep)
  const run = await system.runs.get(name).describe({ stepsLimit: 0 })
  const [, plan, failures = 0] = run.functionName === 'exec' ? await latestInputOf(system, run) : []
  const { submitter: person, retries = 0 } = found.program
  const ending = found.state === 'done' ? 'done' : 'ended'
  return {
    state: found.hasEnded && item === undefined ? ending : 'open',
    accepted: {
      key: name,
      person,
      deadlineAtMs: run.deadlineAtMs,
      attempts: retries + 1,
      failures: Number(failures),
      crashes: (plan as Plan | undefined)?.deaths?.daemons.length ?? 0,
    },
    causes: { 'its status': `${found.reason ?? ''} ${item?.reason ?? ''}`.trim() },
  }
}

/** Resolves when the program has reached its moment, with so many processes. */
async function programPiece(site: Site, terms: Terms, name: string, effects: readonly string[], ranks = 1) {
  const { id, moment, deadlineMs } = terms
  const { ledger } = site
  const look = () => site.on((system) => factsOf(system, name))
  const hasEnded = async () => (await look()).state !== 'open'
  const isQueued = async () => Object.values((await look()).causes).join() !== ''
  const isAtMoment = moment === 'queued' ? isQueued : () => ledger.begun(id) >= ranks
  await site.until(async () => (await isAtMoment()) || (await hasEnded()), `it is ${moment}`)
  const sinceMs = await site.on((system) => Promise.resolve(system.clock.wallMs()))
  const piece: Piece = {
    effects,
    hasNoQueue: (await site.on((system) => existing(system, name))).program.needs === undefined,
    release: () => Promise.resolve(ledger.set(blockerOf(id), 'open')),
    look,
    async listed() {
      const rows = JSON.parse((await site.command?.('ps', name, '--json')) ?? '[]') as Detached[]
      return { ps: rows.map(({ reason = '' }) => reason).join(' ') }
    },
    async untilOverdue() {
      await untilTime(site, sinceMs + deadlineMs)
      if (moment === 'running' && site.releases.size > 0) await site.until(hasEnded, 'it has reached its limit')
    },
    cancel: (force) => site.on((system) => system.runs.get(name).cancel({ force })),
    async retry() {
      await site.until(hasEnded, 'it has ended')
      // A retry is a new run, so `status` asks for the undos that a forced cancellation has left the old one owing.
      const owesUndos = async (system: System) => (await system.runs.get(name).describe()).owedUndos !== undefined
      if (await site.on(owesUndos)) await site.on((system) => system.runs.get(name).retryUndos())
      await site.until(async () => !(await site.on(owesUndos)) && (await hasEnded()), 'it owes nothing')
      await site.on(async (system) => await resubmit(system, await existing(system, name), {}))
    },
    remove: (way) =>
      site.on(async (system) => {
        const { deleted, kept } = await system.runs.delete(name)
        assert.ok(deleted > 0 || kept.some(({ key }) => key === name), 'The deletion has not said what it keeps.')
        const queue = system.queue(queuePath)
        if (way === 'empty') return void (await queue.empty())
        for await (const { key, functionName } of system.runs.list({ prefix: name }))
          if (functionName === 'admit') await queue.remove(key)
      }),
    setPaused: (isPaused) => site.on((system) => system.queue(queuePath)[isPaused ? 'pause' : 'resume']()),
  }
  return piece
}

interface ProgramForm {
  /** A resource that no other kind uses. */
  readonly resource: keyof typeof capacity
  readonly effects: readonly string[]
  readonly options?: Partial<DetachOptions>
  readonly ranks?: number
}

/** A queued one is behind its person's next program, which neither a pause nor `empty` reaches. */
function pooledKind({ resource, effects, options, ranks = 1 }: ProgramForm): KindDriver {
  return {
    moments: ['queued', 'running'],
    limitsEachStart: true,
    async begin(site, terms) {
      const { id, moment } = terms
      const needs = { cores: 1, [resource]: 1 }
      await site.needDaemons()
      if (moment === 'queued') await takeResource(site, id, { ...needs, [resource]: ranks }, [submitter, submitter])
      const { file, args } = site.program
      const together = ranks > 1 && { gang: { parts: [{ ranks, file, args: [...args, id, '{}'] }] } }
      await submit(site, id, [id, '{}'], { ...together, needs, ...limitsOf(site, terms), ...options })
      return await programPiece(site, terms, id, effects, ranks)
    },
  }
}

const queuedProgram = pooledKind({ resource: 'single', effects: ['{}'] })

/** Only a program with a reservation is ever queued. One without has a deadline that counts from its submission. */
export const detachedProgram: KindDriver = {
  moments: ['queued', 'running'],
  async begin(site, terms) {
    if (terms.moment === 'queued') return await queuedProgram.begin(site, terms)
    const { id } = terms
    await site.needDaemons()
    await submit(site, id, argsOf(site, terms), limitsOf(site, terms))
    return await programPiece(site, terms, id, ['only'])
  },
}

export const laterProgram: KindDriver = {
  moments: ['queued', 'running'],
  limitsEachStart: true,
  async begin(site, terms) {
    const { id, moment } = terms
    await site.needDaemons()
    if (moment === 'running') site.ledger.set(blockerOf(id), 'open')
    const after = [{ name: await submit(site, blockerOf(id), [blockerOf(id)], {}), acceptsFailure: false }]
    await submit(site, id, argsOf(site, terms), { after, ...limitsOf(site, terms) })
    return await programPiece(site, terms, id, ['only'])
  },
}

/** The controls act on its sweep, which has a second item. */
export const sweepItem = pooledKind({
  resource: 'item',
  effects: ['1', '2'],
  options: { items: 2, atOnce: 1, failuresMax: 1 },
})

export const gang = pooledKind({ resource: 'rank', effects: ['0', '1'], ranks: 2 })

export const reservedCommand: KindDriver = {
  moments: ['queued', 'running'],
  limitsEachStart: true,
  async begin(site, terms) {
    const { id, moment, deadlineMs } = terms
    const needs = { cores: 1, terminal: 1 }
    await site.needDaemons()
    // Each daemon that leaves passes the resource on, and a rollout with its rollback replaces two.
    if (moment === 'queued') await takeResource(site, id, needs, ['ben@desk', 'eva@desk', 'ian@desk'])
    let hasExited = false
    const args = [...site.program.args, id, 'only']
    void site.reserve({ args, needs, timeoutMs: deadlineMs }).then(() => {
      hasExited = true
    })
    const find = async (system: System) => (await listDetached(system, true)).find(({ program }) => program.heldFor)
    await site.until(async () => (await site.on(find)) !== undefined, 'the command has asked for its reservation')
    const { name } = (await site.on(find)) ?? assert.fail('no run')
    const piece = await programPiece(site, terms, name, ['only'])
    return {
      ...piece,
      // Once it has begun, it never queues again.
      hasNoQueue: moment !== 'queued',
      async look() {
        const facts = await piece.look()
        return hasExited ? facts : { ...facts, state: 'open' }
      },
    }
  },
}

/** Its effect is the start of a copy. A queued one waits for another service. */
export const keptService: KindDriver = {
  moments: ['queued', 'running'],
  async begin(site, { id, moment }) {
    const { ledger, service } = site
    const path = `/services/${id}`
    const blocker = `/services/${blockerOf(id)}`
    const patient = { readyTimeoutMs: 3_600_000, hangTimeoutMs: 3_600_000 }
    await site.needDaemons()
    await site.on(async (system) => {
      const after = moment === 'queued' ? [blocker] : []
      const late = [...service.args, blockerOf(id), 'only', 'is-late']
      if (moment === 'queued') await system.keep(blocker, service.file, { ...patient, args: late })
      const args = [...service.args, id, 'only']
      await system.keep(path, service.file, { ...patient, args, after, failuresMax: attempts })
    })
    await site.until(() => ledger.begun(moment === 'queued' ? blockerOf(id) : id) > 0, 'a copy runs')
    const look = async (system: System): Promise<Facts> => {
      const found = (await system.services.list()).find((each) => each.path === path)
      if (found === undefined || found.state === 'failed') return gone
      return {
        state: found.state === 'running' && ledger.finished(id, 'only') > 0 ? 'done' : 'open',
        accepted: { key: path, failures: found.failures, crashes: 0 },
        causes: { 'services.list': causeOf({ problem: found.reason ?? '' }) },
      }
    }
    return {
      effects: ['only'],
      release: () => Promise.resolve(ledger.set(blockerOf(id), 'open')),
      look: () => site.on(look),
      listed: async () => ({ 'service ls': (await site.command?.('service', 'ls', '--json')) ?? '' }),
      cancel: () => site.on((system) => system.services.remove(path)),
      retry: () => site.on((system) => system.services.restart(path)),
      remove: () => site.on((system) => system.directory.remove(path).catch(recoverWith(undefined, 'name-unknown'))),
    }
  },
}
