/** Makes a daemon run detached programs, and own their runs. */
import { signalNumber } from '../../os/child-exit.ts'
import { definePrograms } from '../../services/detached/client.ts'
import { workName } from '../../services/detached/interface.ts'
import type { System } from '../../services/system.ts'
import { step } from '../jobs/imported-step.ts'
import { offerSupervision } from './attempt-supervisor.ts'
import { type DaemonParts, ProgramMember } from './program-member.ts'

const programs = definePrograms({ step, signalNumber })

export async function offerDetached(system: System, parts?: DaemonParts): Promise<void> {
  await offerSupervision(system, parts && (await ProgramMember.of(system, parts)))
  await system.internals.serveWork(programs, undefined, workName)
}
