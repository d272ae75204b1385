/** The driver of each kind of work. Those of runs are in `run-kinds.ts`, and those of daemons in `program-kinds.ts`. */
import { recoverWith } from '../../src/base/cardumen-error.ts'
import { alarmPrefixOf } from '../../src/work/objects/rows.ts'
import type { System } from '../../src/system/system.ts'
import { blockerOf, Clock, Orders, subscriber } from './fixtures/application.ts'
import * as programs from './program-kinds.ts'
import * as runs from './run-kinds.ts'
import type { Facts, KindDriver } from './site.ts'
import type { Kind } from './table.ts'

const alarm: KindDriver = {
  moments: ['queued', 'running'],
  isTimed: true,
  async begin(site, { id, moment }) {
    const { ledger } = site
    const path = `/clocks/${id}`
    const atMs = await site.on(async (system) => {
      const due = system.clock.wallMs() + (moment === 'queued' ? site.leadMs : 0)
      await system.open(Clock, path).set({ id, atMs: due })
      return due
    })
    if (moment === 'running') await site.until(() => ledger.begun(id) > 0, 'the alarm rings')
    // An alarm has no description, so its row tells whether it is set.
    const look = async ({ internals }: System): Promise<Facts> => {
      const { entries } = await internals.member.engine.list(alarmPrefixOf(Clock.name))
      if (ledger.finished(id, 'only') > 0) return { state: 'done', causes: {} }
      return { state: entries.length > 0 ? 'open' : 'ended', causes: {} }
    }
    return {
      effects: ['only'],
      release: () => runs.untilTime(site, atMs),
      look: () => site.on(look),
      cancel: () => site.on((system) => system.open(Clock, path).clear()),
      remove: () => site.on((system) => system.standard(path).destroy()),
    }
  },
}

const subscription: KindDriver = {
  moments: ['queued', 'running'],
  async begin(site, { id, moment }) {
    const { ledger } = site
    const blocker = blockerOf(id)
    const messages = moment === 'queued' ? [blocker, id] : [id]
    const handleIn = (system: System) => system.subscription(Orders, subscriber)
    await site.on((system) => Promise.all(messages.map((message) => system.publish(Orders, message, { key: id }))))
    await site.until(() => ledger.begun(messages[0] ?? '') > 0, 'the consumer has a message')
    const look = async (system: System): Promise<Facts> => {
      const found = await handleIn(system).describe().catch(recoverWith(undefined, 'subscription-unknown'))
      if (found === undefined || found.failed > 0) return { state: 'ended', causes: {} }
      const cause = runs.causeOf(found)
      return { state: found.waiting + found.running > 0 ? 'open' : 'done', causes: { 'describe()': cause } }
    }
    return {
      effects: ['only'],
      release: () => Promise.resolve(ledger.set(blocker, 'open')),
      look: () => site.on(look),
      retry: () => site.on((system) => handleIn(system).retry('all')),
      remove: () => site.on((system) => handleIn(system).remove()),
      setPaused: (isPaused) => site.on((system) => handleIn(system)[isPaused ? 'pause' : 'resume']()),
    }
  },
}

/** A daemon executes these, so they do not depend on the worker. */
export function isOfDaemon(kind: Kind): boolean {
  return Object.values<unknown>(programs).includes(kindDrivers[kind])
}

export const kindDrivers: Readonly<Record<Kind, KindDriver>> = {
  job: runs.job,
  'held job': runs.heldJob,
  workflow: runs.workflow,
  'checked and watched workflow': runs.watchedWorkflow,
  'workflow with declared steps': runs.declaredWorkflow,
  child: runs.child,
  'shared child': runs.sharedChild,
  undo: runs.undo,
  'failure handler': runs.failureHandler,
  "schedule's instant": runs.scheduleInstant,
  'staged start': runs.stagedStart,
  'start from SQL': runs.sqlStart,
  alarm,
  subscription,
  'detached program': programs.detachedProgram,
  'program with --after': programs.laterProgram,
  "sweep's item": programs.sweepItem,
  gang: programs.gang,
  'reserved command': programs.reservedCommand,
  'kept service': programs.keptService,
}
