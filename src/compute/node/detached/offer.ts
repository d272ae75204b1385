/** Makes a daemon run detached programs, and own their runs. */
import { signalNumber } from '../../../os/child-exit.ts'
import { definePrograms } from '../../detached/client.ts'
import { workName } from '../../detached/interface.ts'
import type { System } from '../../../system/system.ts'
import { step } from '../../../work/node/imported-step.ts'
import { offerSupervision } from './attempt-supervisor.ts'
import { type DaemonParts, ProgramMember } from './program-member.ts'

const programs = definePrograms({ step, signalNumber })

export async function offerDetached(system: System, parts?: DaemonParts): Promise<void> {
  await offerSupervision(system, parts && (await ProgramMember.of(system, parts)))
  await system.internals.work.serve(programs, undefined, workName)
}
