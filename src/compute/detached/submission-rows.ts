/**
 * The variables of a detached program, and the text of its script. They are not in its run, which colleagues read, backups
 * hold and nothing rewrites.
 *
 *     program-variables/ID    the values and the script; a backup keeps only the key
 *
 * A row is written before the run, and never changed. The run erases it at its success. `eraseUnneeded` finds the rest.
 */
import { entriesOf } from '../../kernel/engine-rows.ts'
import { isEncrypted } from '../../platform/encryption.ts'
import type { Engine, Entry } from '../../platform/engine.ts'
import { decodeRow, encodeRow } from '../../core/store/row-formats.ts'
import type { System } from '../../system/system.ts'
import { drawId, type Program } from './interface.ts'
import type { ProgramRun } from './program-run.ts'
import type { Scripts } from './scripts.ts'

export const variablesPrefix = 'program-variables/'
/** How long a program that has failed or was killed keeps its variables for a retry. */
const keptMs = 7 * 86_400_000
/** A younger row may belong to a run that is about to be stored. */
const submissionMsMax = 3_600_000

export type Variables = Readonly<Record<string, string>>

export interface Submitted {
  readonly variables: Variables
  readonly scripts: Scripts
}

interface Row extends Submitted {
  /** The key of the run. */
  readonly run: string
  readonly storedAtMs: number
}

/** What decides whether a row is still needed. */
interface Owner {
  readonly program: Program
  readonly isDone: boolean
  readonly endedAtMs: number | undefined
}

/** A program cannot start as it was submitted, since a restore has left it without its variables. */
export class ErasedVariablesError extends Error {}

/** Resolves to the program with a reference to the new row. */
export async function storeSubmitted(
  system: System,
  run: string,
  program: Program,
  submitted: Submitted,
): Promise<Program> {
  const { member } = system.internals
  const names = Object.keys(submitted.variables)
  if (names.length + Object.keys(submitted.scripts).length === 0) return { ...program, variables: undefined }
  const id = drawId(member)
  const row: Row = { run, storedAtMs: member.clock.wallMs(), ...submitted }
  await member.engine.put(variablesPrefix + id, encodeRow(row))
  return { ...program, variables: { id, names: names.join('=') } }
}

/** Undefined if the row is erased. */
export async function submittedOf(engine: Engine, { variables }: Program): Promise<Submitted | undefined> {
  if (variables === undefined) return { variables: {}, scripts: {} }
  const entry = await engine.get(variablesPrefix + variables.id)
  return entry && rowOf(entry)
}

/** A restore may leave a row empty, or encrypted with the key of another conversion. */
function rowOf(entry: Entry): Row | undefined {
  return entry.value.length === 0 || isEncrypted(entry.value) ? undefined : (decodeRow(entry) as Row)
}

/** The program as it is started. @throws ErasedVariablesError */
export async function withSubmitted(engine: Engine, program: Program): Promise<Program> {
  const submitted = await submittedOf(engine, program)
  if (submitted === undefined)
    throw new ErasedVariablesError(
      'The variables of this program are erased, or were not in the backup. "cardumen retry" starts it with those of your shell.',
    )
  const { options, origin } = program
  const scriptBytes = origin.script && submitted.scripts[origin.script.path]
  return { ...program, scriptBytes, options: { ...options, env: { ...submitted.variables, ...options.env } } }
}

export async function erase(engine: Engine, { variables }: Program): Promise<void> {
  if (variables !== undefined) await engine.delete(variablesPrefix + variables.id)
}

/** The last step of a program or sweep that has succeeded. */
export async function eraseAtSuccess(run: ProgramRun, program: Program): Promise<void> {
  if (program.variables === undefined) return
  await run.builtInStep('erase', ({ system }) => erase(system.internals.member.engine, program))
}

/** Whether the time for a retry with the same variables is over. */
export function isPastKeeping(endedAtMs: number | undefined, nowMs: number): boolean {
  return endedAtMs !== undefined && nowMs - endedAtMs >= keptMs
}

/** Erases the rows of programs that have ended long ago, or that were replaced, purged or never stored. */
export async function eraseUnneeded(
  engine: Engine,
  nowMs: number,
  ownerOf: (run: string) => Promise<Owner | undefined>,
): Promise<void> {
  for await (const entry of entriesOf(engine, variablesPrefix)) {
    const row = rowOf(entry)
    if (row !== undefined && nowMs - row.storedAtMs < submissionMsMax) continue
    const owner = row && (await ownerOf(row.run))
    const isOwned = owner !== undefined && variablesPrefix + owner.program.variables?.id === entry.key
    if (!isOwned || owner.isDone || isPastKeeping(owner.endedAtMs, nowMs)) await engine.delete(entry.key)
  }
}
