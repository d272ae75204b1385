/** All operations of one console. Each view has a function that creates its own, and whatever they remember. */
import { CardumenError } from '../base/cardumen-error.ts'
import { callsOperations } from './calls/calls-operations.ts'
import { chartsOperations } from './charts/charts-operations.ts'
import { filesOperations } from './files/files-operations.ts'
import { hostsOperations } from './hosts/hosts-operations.ts'
import { isSameObject, namesOperations } from './names/names-operations.ts'
import type { ConsoleContext, Operation } from './console-operation.ts'
import { reportOperations } from './report/report-operations.ts'
import { servicesOperations } from './services/services-operations.ts'
import { systemOperations } from './system/system-operations.ts'
import { waitsOperations } from './waits/waits-operations.ts'
import { tracesOperations } from './traces/traces-operations.ts'
import { workOperations } from './work/work-operations.ts'

export type Operations = ReturnType<typeof operationsOf>

export function operationsOf(context: ConsoleContext) {
  const ofWholeSystem = {
    ...systemOperations(context),
    ...callsOperations(context),
    ...workOperations(context),
    ...waitsOperations(context),
    ...hostsOperations(context),
    ...chartsOperations(context),
    ...reportOperations(context),
    ...tracesOperations(context),
  }
  const isRoot = isSameObject(context.capability, context.system.directory.capability)
  return {
    ...(isRoot ? ofWholeSystem : refusing(ofWholeSystem)),
    ...servicesOperations(context),
    ...filesOperations(context),
    ...namesOperations(context),
  }
}

/** Runs, members and calls have no path, so the capability of one folder cannot say which of them it may see. */
function refusing<All extends Readonly<Record<string, Operation>>>(operations: All): All {
  const run = (): never => {
    throw new CardumenError(
      'right-missing',
      'This console is for one folder, so it has only Files, Names and Services.',
    )
  }
  return Object.fromEntries(
    Object.entries(operations).map(([name, each]) => [name, { ...each, run }]),
  ) as unknown as All
}
