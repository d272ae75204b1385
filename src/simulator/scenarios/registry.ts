/**
 * The scenarios that test what users run: the protocols, the kernel, the engine and the services.
 */
import type { Scenario } from '../scenario.ts'
import { callMachineScenario } from './call-machine.ts'
import { callsScenario } from './calls.ts'
import { deathsScenario } from './deaths.ts'
import { directoryWatchScenario } from './directory-watch.ts'
import { directoryScenario } from './directory.ts'
import { durableScenario } from './durable.ts'
import { engineScenario } from './engine.ts'
import { filesScenario } from './files.ts'
import { firstCallsScenario } from './first-calls.ts'
import { forgeriesScenario } from './forgeries.ts'
import { groupsScenario } from './groups.ts'
import { hostsScenario } from './hosts.ts'
import { leadersScenario } from './leaders.ts'
import { leaseLockScenario } from './lease-lock.ts'
import { locateScenario } from './locate.ts'
import { locksScenario } from './locks.ts'
import { movingScenario } from './moving.ts'
import { namesScenario } from './names.ts'
import { queuesScenario } from './queues.ts'
import { objectsScenario } from './objects.ts'
import { registerScenario } from './register.ts'
import { revokingScenario } from './revoking.ts'
import { runScenario } from './run.ts'
import { schedulesScenario } from './schedules.ts'
import { schedulingScenario } from './scheduling.ts'
import { topicsScenario } from './topics.ts'

/** Listed in this order: scenarios of machines, then of whole members. */
export const productScenarios: readonly Scenario[] = [
  callMachineScenario(),
  locateScenario(),
  schedulingScenario(),
  callsScenario(),
  firstCallsScenario(),
  forgeriesScenario(),
  registerScenario(),
  namesScenario(),
  movingScenario(),
  directoryScenario(),
  directoryWatchScenario(),
  revokingScenario(),
  deathsScenario(),
  hostsScenario(),
  leadersScenario(),
  locksScenario(),
  leaseLockScenario(),
  runScenario(),
  objectsScenario('objects'),
  objectsScenario('transactions'),
  durableScenario(),
  queuesScenario(),
  schedulesScenario(),
  topicsScenario(),
  groupsScenario(),
  filesScenario(),
  engineScenario(),
]
