/** Starts runs for the console and the command line. Neither loads the code, and both start only what the system knows. */
import { CardumenError } from '../base/cardumen-error.ts'
import { quoted } from '../base/excerpt.ts'
import { abridged } from '../base/text.ts'
import { workName as programsWork } from '../compute/detached/interface.ts'
import { workModuleOf, workNameOf } from '../platform/work-modules.ts'
import { findRun, readDeclaration, releasedModules, wholeValueOf } from '../work/runs/read/inspect.ts'
import type { RefusedFork, ReplacedOnce } from '../work/runs/client.ts'
import type { Exclusion, StartedRun, StartOptions } from '../work/run-types.ts'
import type { System } from '../system/system.ts'
import { checkText } from '../core/store/engine-request.ts'
import { editedArguments } from './edited-arguments.ts'

const nameCharactersMax = 256
const hintCharactersMax = 500
/** Its argument is a command line. An operator of the console must not be able to run one of their own. */
const programsModule = workModuleOf(programsWork)

interface Call {
  /** The name of a work, or a module as a run names it. */
  readonly work: string
  readonly functionName: string
  readonly args: readonly unknown[]
  /** A release that has the function is about to be deployed. */
  readonly mayBeUndeclared?: boolean | undefined
}

/** The works that were ever served, and the modules that have had runs. */
async function startableModules({ internals }: System): Promise<string[]> {
  return (await releasedModules(internals.member.engine)).filter((module) => module !== programsModule)
}

export async function startableNames(system: System): Promise<string[]> {
  return (await startableModules(system)).map((module) => workNameOf(module) ?? module)
}

/** The functions that a worker has last declared. Empty for a module, and for a work without a stored declaration. */
export async function declaredFunctions({ internals }: System, work: string): Promise<string[]> {
  const { row } = await readDeclaration(internals.member.engine, workModuleOf(workNameOf(work) ?? work))
  return (row?.declaration.functions ?? []).map(([name]) => name).sort()
}

/** @throws CardumenError `name-unknown`, and what a start throws. */
export async function startRun(system: System, call: Call, options: StartOptions): Promise<StartedRun> {
  const { work, functionName, args } = call
  const { runs } = system.internals.work
  checkText('The name of the function', functionName, nameCharactersMax)
  const module = (await startableModules(system)).find((each) => each === work || workNameOf(each) === work)
  if (module !== undefined) {
    const declared = call.mayBeUndeclared === true ? [] : await declaredFunctions(system, module)
    if (declared.length > 0 && !declared.includes(functionName))
      throw new CardumenError('name-unknown', `The work ${quoted(work)} has no function ${quoted(functionName)}.`, {
        hint: `Choose one of: ${abridged(declared.join(', '), hintCharactersMax)}`,
      })
    return await runs.startIn(module, functionName, args, options)
  }
  const known = abridged((await startableNames(system)).join(', '), hintCharactersMax)
  throw new CardumenError('name-unknown', `This system knows no work or module ${quoted(work)}.`, {
    hint: known === '' ? 'Start the program that serves it first.' : `Choose one of: ${known}`,
  })
}

/** @throws CardumenError `run-unknown`, `input-refused`. */
export async function argumentsOf({ internals }: System, key: string): Promise<unknown[]> {
  const { member, contents } = internals
  const { runs } = internals.work
  const run = await findRun(member.engine, runs.get(key).key)
  if (run.row.module === programsModule)
    throw new CardumenError('input-refused', 'This run is a detached program: start it with "cardumen exec --detach".')
  return (await wholeValueOf(member.engine, contents, { key: run.key, part: 'input' })) as unknown[]
}

/**
 * A tool takes up the work of a failed run once, unless the operator includes the runs that were forked.
 * @param wasFailed - the operator has decided on a view in which the run had not succeeded. Undefined without a view.
 */
export function onceUnless(include: readonly Exclusion[] = [], wasFailed?: boolean): ReplacedOnce | undefined {
  return include.includes('forked') ? undefined : { wasFailed }
}

/** @param edited - undefined keeps all arguments. */
export async function startAgain(
  system: System,
  key: string,
  edited: readonly unknown[] | undefined,
  newKey: string | undefined,
  once: ReplacedOnce | undefined,
): Promise<StartedRun | RefusedFork> {
  const stored = await argumentsOf(system, key)
  const args = edited === undefined ? stored : editedArguments(stored, edited)
  return await system.internals.work.runs.startAgain(key, args, { key: newKey, once })
}

/** For the command line. @throws CardumenError `run-exists`. */
export function unlessRefused(key: string, answer: StartedRun | RefusedFork): StartedRun {
  if (!('reason' in answer)) return answer
  const fact =
    answer.reason === 'forked' ? `already started again as ${JSON.stringify(answer.fork)}` : 'already retried'
  throw new CardumenError(
    'run-exists',
    `The work of the run ${JSON.stringify(key)} was ${fact}, so nothing was started.`,
    {
      hint: 'To repeat its effects all the same, add --include forked.',
    },
  )
}
