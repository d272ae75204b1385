/** Shows the variables of a detached program to its person, and to no one else. */
import { type HiddenFields, isProgram, withoutVariables } from '../base/hidden-fields.ts'
import { isHostVariable } from '../os/host-variables.ts'
import { detachedWork } from '../platform/processes.ts'
import { workNameOf } from '../platform/work-modules.ts'
import type { Program } from '../compute/detached/interface.ts'
import type { System } from '../system/system.ts'
import { hiddenFields } from './hiding.ts'

/** The arguments of any run. Those of one's own program get its variables, while they exist. */
export async function withOwnVariables(system: System, input: unknown): Promise<unknown> {
  if (!Array.isArray(input) || !isProgram(input[0])) return input
  const [program, ...rest] = input as [Program, ...unknown[]]
  // An older row has its variables in the run.
  if (!hiddenFields().isFor(program.submitter)) return [withoutVariables(input[0]), ...rest]
  const { submittedOf } = await import('../compute/detached/inspect.ts')
  const env = { ...(await submittedOf(system.internals.member.engine, program))?.variables, ...program.options.env }
  return [{ ...program, options: { ...program.options, env } }, ...rest]
}

/** Each as `NAME=value`, for a result of `withOwnVariables`. Empty unless its person has asked to reveal them. */
export function revealedVariables(input: unknown): string[] {
  const program: unknown = Array.isArray(input) ? input[0] : undefined
  if (!isProgram(program) || !hiddenFields().showsVariablesOf(program.submitter)) return []
  return Object.entries(program.options.env).map(([name, value]) => `${name}=${value}`)
}

/** Undefined for any other run. */
export async function programOfRun(system: System, key: string): Promise<Program | undefined> {
  const { findRun } = await import('../work/runs/read/inspect.ts')
  const { row } = await findRun(system.internals.member.engine, key)
  if (workNameOf(row.module) !== detachedWork) return undefined
  return (await (await import('../compute/detached/inspect.ts')).findDetached(system, key))?.program
}

/** What to hide in the log of a run, which may be a detached program that has printed its variables. */
export async function hiddenInLogOf(system: System, program: Program | undefined): Promise<HiddenFields> {
  if (program === undefined || hiddenFields().showsVariablesOf(program.submitter)) return hiddenFields()
  const { submittedOf } = await import('../compute/detached/inspect.ts')
  const values = (await submittedOf(system.internals.member.engine, program))?.variables
  const names = values === undefined ? (program.variables?.names.split('=') ?? []) : []
  const known = Object.entries({ ...values, ...program.options.env }).filter(([name]) => !isHostVariable(name))
  return hiddenFields().withVariables(Object.fromEntries(known), names)
}
