/** What its role means for a member that joins. */
import type { MemberRole } from '../../../kernel/member-role.ts'
import { supervisorCommand } from '../../../platform/processes.ts'

export interface RoleSwitches {
  /** False where the process prints its own errors. */
  readonly logsProblems: boolean
  /** Whether its output goes to a file in the state folder. */
  readonly hasLogFile?: true
  /** Whether it may execute the runs that it starts. */
  readonly takesWork: boolean
  /** Whether the process that started it has already chosen the system, and printed the warnings about settings. */
  readonly isSupervised: boolean
  /** False: it leaves a system in an earlier format as it is. */
  readonly raisesFormat: boolean
  /** See `KeyOptions`. */
  readonly keyUse?: 'looks' | 'encrypts'
  /** Whether it joins beside any release, so that an operator can look at a system that programs cannot join. */
  readonly joinsAnyRelease: boolean
  /** Whether it joins again after losing its lease, unless the option `rejoin` says otherwise. */
  readonly rejoins: boolean
  readonly reportsMetrics: boolean
  /** Whether it takes the lease that `--lease` has stored. A program chooses its own. */
  readonly hasLeaseOfHost: boolean
  /** Whether it counts as a server from the start, and not as a caller. */
  readonly servesAtOnce: boolean
  /** Whether it takes the new root when the system's root is replaced. */
  readonly followsRoot: boolean
}

const program: RoleSwitches = {
  logsProblems: true,
  takesWork: true,
  isSupervised: false,
  raisesFormat: true,
  joinsAnyRelease: false,
  rejoins: true,
  reportsMetrics: true,
  hasLeaseOfHost: false,
  servesAtOnce: false,
  followsRoot: false,
}
const command: RoleSwitches = {
  ...program,
  logsProblems: false,
  takesWork: false,
  joinsAnyRelease: true,
  rejoins: false,
  reportsMetrics: false,
  hasLeaseOfHost: true,
}
const looking: RoleSwitches = { ...command, raisesFormat: false, keyUse: 'looks' }

const byRole: Readonly<Record<MemberRole, RoleSwitches>> = {
  program,
  command,
  daemon: {
    ...program,
    hasLogFile: true,
    isSupervised: true,
    hasLeaseOfHost: true,
    servesAtOnce: true,
    followsRoot: true,
  },
  mount: command,
}
/** The commands that differ from the others. */
const byCommand: ReadonlyMap<string | undefined, RoleSwitches> = new Map([
  ['up', { ...command, takesWork: true }],
  [supervisorCommand, { ...command, isSupervised: true, followsRoot: true }],
  ['backup', { ...command, keyUse: 'looks' }],
  ['encrypt', { ...command, keyUse: 'encrypts' }],
  ['status', looking],
  ['doctor', looking],
  ['down', looking],
  ['completion', looking],
  ['work check', looking],
])

export function switchesOf(role: MemberRole, commandName: string | undefined): RoleSwitches {
  return byCommand.get(commandName) ?? byRole[role]
}
