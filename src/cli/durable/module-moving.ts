/** What `cardumen work move` does: finds the modules that its arguments mean, moves the runs, and reports. */
import { statSync } from 'node:fs'
import { isAbsolute, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { usageError } from '../../admin/errors.ts'
import { counted } from '../../admin/units.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { checkName } from '../../base/name.ts'
import { oneLine } from '../../base/safe-text.ts'
import { attempt } from '../../base/thrown.ts'
import { workModuleOf, workNameOf } from '../../platform/work-modules.ts'
import {
  forgetMove,
  knownModules,
  laterNamesOf,
  moveRuns,
  readMoves,
  recordMove,
  runsOfModule,
} from '../../work/runs/read/inspect.ts'
import { moveSchedules } from '../../work/schedules/inspect.ts'
import type { System } from '../../system/system.ts'
import { exitCode } from '../shell/exit-code.ts'
import { Interruption } from '../shell/interruption.ts'
import { note, print } from '../shell/terminal.ts'

interface MoveOptions {
  readonly dryRun?: boolean
  readonly json?: boolean
}

const noteEveryMs = 2_000
const modulesShownMax = 20

export async function list(system: System, { json }: MoveOptions): Promise<number> {
  const moves = [...(await readMoves(system.internals.member.engine))].map(([from, to]) => ({ from, to }))
  if (json === true) print(JSON.stringify(moves))
  else if (moves.length === 0) note('No module has moved.')
  else for (const { from, to } of moves) print(oneLine(`${from} -> ${to}`))
  return exitCode.ok
}

export async function move(system: System, source: string, target: string, options: MoveOptions): Promise<number> {
  const { member } = system.internals
  const { runs: client } = system.internals.work
  const { engine } = member
  const dryRun = options.dryRun === true
  const from = await sourceOf(system, source)
  const to = await targetOf(system, target, !dryRun)
  if (from === to) throw usageError(`Both arguments mean ${from}.`)
  const later = laterNamesOf(await readMoves(engine), from)
  // Its runs have another name by now, and a new move would leave them there.
  if (later.length > 0 && !later.includes(to))
    throw new CardumenError('option-invalid', `${from} has already moved to ${later.at(-1)}.`, {
      hint: `To correct that, run "cardumen work move ${later.at(-1)} ${target}". If ${from} is now another module, --forget the move first.`,
    })
  using interruption = new Interruption()
  if (!dryRun) await recordMove(engine, from, to)
  const schedules = await moveSchedules(engine, from, dryRun ? undefined : to)
  const functions = new Map<string, number>()
  let [runs, unrenamed] = [0, 0]
  {
    using _progress = setInterval(() => note(`${counted(runs, 'run')} so far…`), noteEveryMs)
    for await (const page of runsOfModule(engine, from)) {
      if (interruption.signal.aborted) break
      for (const run of page) {
        const { functionName } = run.row.continuation ?? run.row
        functions.set(functionName, (functions.get(functionName) ?? 0) + 1)
      }
      runs += page.length
      if (!dryRun) unrenamed += page.length - (await moveRuns(member, page, to))
    }
  }
  if (options.json === true)
    print(JSON.stringify({ from, to, dryRun, runs, unrenamed, functions: Object.fromEntries(functions), schedules }))
  else {
    const what = `${counted(runs, 'run')} and ${counted(schedules.length, 'schedule')}`
    print(oneLine(`${dryRun ? 'Would move' : 'Moved'} ${what} from ${from} to ${to}.`))
    for (const [name, count] of functions) print(oneLine(`  ${name}: ${counted(count, 'run')}`))
    for (const path of schedules) print(oneLine(`  schedule ${path}`))
  }
  if (unrenamed > 0)
    note(`Still listed under the former name, because they are pinned or being executed: ${unrenamed}.`)
  if ((await client.problemOfModule(to)) !== undefined)
    note(oneLine(`No live member has ${to} yet; its runs wait for one.`))
  if (!interruption.signal.aborted) return exitCode.ok
  if (!dryRun) note('The move is in effect. Repeat this command to rename the remaining runs.')
  return interruption.exitCode
}

export async function forget(system: System, source: string, { json }: MoveOptions): Promise<number> {
  const { engine } = system.internals.member
  const from = await sourceOf(system, source)
  const to = (await readMoves(engine)).get(from)
  if (to === undefined) throw new CardumenError('name-unknown', `${from} has not moved.`)
  let left = (await moveSchedules(engine, from, undefined)).length
  for await (const page of runsOfModule(engine, from)) left += page.length
  if (left > 0)
    throw new CardumenError('state-in-use', `Runs or schedules still have the name ${from}: ${left}.`, {
      hint: `Rename them first: cardumen work move ${from} ${to}`,
    })
  await forgetMove(engine, from)
  print(json === true ? JSON.stringify({ from, to }) : oneLine(`${from} no longer leads to ${to}.`))
  return exitCode.ok
}

/** The file may be gone. */
async function sourceOf(system: System, given: string): Promise<string> {
  const { member } = system.internals
  const { versions } = system.internals.work
  const known = await knownModules(member.engine)
  const candidates = [given, await versions.idOf(urlOf(given), false), `./${given}`, workModuleOf(given)]
  const found = candidates.find((each) => known.includes(each))
  if (found !== undefined) return found
  // In an older system, a work may have no row of its own.
  if (workNameOf(given) !== undefined)
    for await (const page of runsOfModule(member.engine, given)) if (page.length > 0) return given
  const shown = known.slice(0, modulesShownMax).join(', ') + (known.length > modulesShownMax ? ', …' : '')
  throw new CardumenError('name-unknown', `This system has no module or work ${given}.`, {
    hint: known.length === 0 ? 'No run was started in it.' : `The system has ${shown}.`,
  })
}

async function targetOf(system: System, given: string, isFinal: boolean): Promise<string> {
  const { member } = system.internals
  const { versions } = system.internals.work
  const work = workNameOf(given)
  if (work !== undefined) {
    checkName(work)
    return given
  }
  const url = urlOf(given)
  if (attempt(() => statSync(new URL(url)).isFile()) === true) return await versions.idOf(url, isFinal)
  const known = await knownModules(member.engine)
  const found = [given, workModuleOf(given)].find((each) => known.includes(each))
  if (found !== undefined) return found
  throw new CardumenError('module-failed', `There is no file ${given}.`, {
    hint: 'Run this command in the new release. For functions by name, write work:NAME.',
  })
}

function urlOf(given: string): string {
  return !isAbsolute(given) && URL.canParse(given) ? given : pathToFileURL(resolve(given)).href
}
