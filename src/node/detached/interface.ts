/**
 * A detached program is a durable run (`work.ts`) that starts an executable as often as it has to move. Each start is an
 * *attempt*, which belongs to the supervisor of one daemon (`supervisor.ts`). So the run can change its owner without
 * disturbing the program.
 *
 * `Program`, `Command`, `Outcome` and `Status` are stored: fields may be added, never renamed.
 */
import { checked, objectOf, oneOf, optional, type Schema, text, truth, wholeNumber } from '../../kernel/schemas.ts'
import { defineService } from '../../kernel/service.ts'
import type { ExitStatus } from '../../platform/processes.ts'
import type { PortableExec } from '../../services/compute/client.ts'

export const workName = 'cardumen.programs'
export const supervisorName = 'cardumen.supervisor'

export interface Program extends PortableExec {
  /** Time between SIGTERM and SIGKILL. */
  readonly stopTimeoutMs: number
}

export const command = objectOf({
  id: text(64),
  kind: oneOf('run', 'freeze'),
  /** The host or member to prefer, and the host to avoid. */
  on: optional(text(256)),
  awayFrom: optional(text(256)),
})
export type Command = typeof command extends Schema<infer Value> ? Value : never

/** How an attempt has ended. `refused` means it never started. `refused` and `interrupted` lead to another attempt. */
export type Outcome =
  | { readonly kind: 'exited'; readonly status: ExitStatus }
  | { readonly kind: 'refused' | 'interrupted' | 'changes-lost'; readonly reason: string }

/** The progress of the run. */
export interface Status {
  readonly state: 'starting' | 'running' | 'stopping' | 'frozen' | 'waiting'
  /** The ids of the latest commands that this state follows. */
  readonly commands: readonly string[]
  readonly host?: string
  readonly member?: string
  readonly pid?: number | undefined
  /** Why it is waiting. */
  readonly reason?: string
}

export interface Line {
  readonly level: 'log' | 'warn' | 'error'
  readonly text: string
}

export interface Report {
  readonly lines: readonly Line[]
  readonly pid: number | undefined
  /** Set once the attempt has ended and no lines are left to report. */
  readonly outcome: Outcome | undefined
}

const pollRequest = objectOf({
  attempt: text(64),
  run: objectOf({ key: text(4_096), startedAtMs: wholeNumber() }),
  // Its fields are checked like those of any executable, when it starts.
  program: checked('a program', (value): value is Program => 'origin' in Object(value)),
  shouldStop: truth(),
})
export type PollRequest = typeof pollRequest extends Schema<infer Value> ? Value : never

export const SupervisorService = defineService('supervisor', {
  /** Starts the attempt unless it is known or should stop, and reports on it within a moment. Each line is reported once. */
  poll: {
    right: 'create',
    input: pollRequest,
    output: checked('a report', (value): value is Report => 'lines' in Object(value)),
  },
})
