/** Serves a saga's code on a simulated member, and connects it to the ledger. */
import { compileFunction } from 'node:vm'
import { z } from 'zod'
import { sleep } from '../../../src/kernel/sleep.ts'
import { step } from '../../../src/work/node/imported-step.ts'
import { type ActivityListener, onActivityKey } from '../../../src/work/replay/waiting/activities.ts'
import { sharedByCopies, type StepContext, stepScopeKey } from '../../../src/work/replay/step.ts'
import { defineWork } from '../../../src/work/functions/interface.ts'
import type { System } from '../../../src/system/system.ts'
import type { Act, SagaLedger } from './ledger.ts'
import type { Edit, Saga } from './programs.ts'
import { type SagaResult, sourceOf } from './source.ts'

export interface Functions {
  main(this: void, seen: string[]): Promise<SagaResult>
}

export interface Release {
  readonly number: number
  readonly edit: Edit
}

const keys = z.array(z.string())

export async function serve(
  system: System,
  saga: Saga,
  release: Release,
  ledger: SagaLedger,
): Promise<AsyncDisposable> {
  const { clock } = system
  const hasUndos = release.edit !== 'without undos'
  const scope = {
    step,
    keys,
    isLaterRelease: release.number > 1,
    act: (context: StepContext, label: string, seen: string[], act: Act) =>
      ledger.act(clock, context, label, seen, hasUndos ? act : { ...act, hasUndo: false }),
    undo: hasUndos ? ledger.undo.bind(ledger, clock) : undefined,
    undoUnknown: hasUndos ? ledger.undoUnknown.bind(ledger, clock) : undefined,
    undoChild: hasUndos ? ledger.undoChild.bind(ledger, clock) : undefined,
    mustKeep: ledger.mustKeep.bind(ledger),
    ask: ledger.ask.bind(ledger),
    release: ledger.release.bind(ledger),
    mayKeep: ledger.mayKeep.bind(ledger),
    expectSlept: ledger.expectSlept.bind(ledger, clock),
    fetch: () => simulatedFetch(system),
  }
  const make = compileFunction(`${sourceOf(saga.program, release.edit)}\nreturn work`, Object.keys(scope))
  const functions = Reflect.apply(make, undefined, Object.values(scope)) as Functions
  if (saga.actions?.some(({ kind }) => kind === 'deploy' || kind === 'canary') === true)
    system.internals.work.versions.release = String(release.number)
  const work = defineWork('sagas', functions, saga.isDeclared === true ? { cleanups: 'declared' } : {})
  return await system.serve(work, {
    onUndoOwed(undos, { key }) {
      ledger.alertedKeys.add(key)
      ledger.onOwed(undos)
    },
  })
}

/** Node's hooks cannot see a simulated timer, so this tells the run of it as they would. */
async function simulatedFetch({ clock }: System): Promise<void> {
  let isOver = false
  const listener = sharedByCopies[stepScopeKey]?.getStore() as ActivityListener
  listener[onActivityKey]?.({ label: 'a fetch', isLasting: false, isOver: () => isOver })
  await sleep(clock, 200, undefined)
  isOver = true
}
