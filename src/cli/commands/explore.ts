/**
 * `cardumen explore`: searches all possible runs of a protocol, within limits, for one that breaks it.
 *
 * The search, in `src/simulator/explorer/`, runs in this process and needs no member. A counterexample is printed as a list
 * of steps and as a diagram, and saved if a file is given.
 */
import { writeFile } from 'node:fs/promises'
import process from 'node:process'
import { messageOf } from '../../base/thrown.ts'
import type { Settings } from '../../lab/saved-schedule.ts'
import type { Bounds, ExplorationResult } from '../../simulator/explorer/exploration.ts'
import { argument, type CommandDefinition, jsonOption, option, type StandardOptions, wholeNumber } from '../command.ts'
import { exitCode } from '../exit-code.ts'
import { usageError } from '../failure.ts'
import { ProgressBar } from '../progress-bar.ts'
import { catalogueColumns, tableOf } from '../table.ts'
import { note, print, styled } from '../terminal.ts'
import { counted } from '../units.ts'

interface Options extends StandardOptions {
  readonly members?: number
  readonly losses?: number
  readonly duplicates?: number
  readonly crashes?: number
  readonly timers?: number
  readonly states?: number
  readonly depth?: number
  readonly exact?: boolean
  readonly save?: string
}

const faultsMax = 100
const statesMax = 50_000_000
const diagramColumns = 120
const faults = wholeNumber(0, faultsMax)

export const exploreCommand: CommandDefinition = {
  name: 'explore',
  summary: 'search all possible runs of a protocol',
  description:
    'Tries all orders of messages, timers, losses, duplicates and crashes within limits, and checks each state.\nPrints a shortest counterexample and exits with 1 if a claim is violated. Without MODEL, lists the models.',
  inputs: [
    argument('[model]', 'name of the model'),
    option('--members <number>', 'number of members', wholeNumber(1, faultsMax)),
    option('--losses <number>', 'messages that may be lost', faults),
    option('--duplicates <number>', 'messages that may arrive twice', faults),
    option('--crashes <number>', 'members that may crash', faults),
    option('--timers <number>', 'timers that may fire', faults),
    option('--states <number>', 'stop after this many states', wholeNumber(1, statesMax)),
    option('--depth <number>', 'search at most this many steps deep', wholeNumber(1, statesMax)),
    option('--exact', 'compare whole states instead of 64-bit hashes'),
    option('--save <file>', 'save a counterexample, for "cardumen simulate --replay"'),
    jsonOption,
  ],
  examples: [
    ['cardumen explore', 'list the models'],
    ['cardumen explore token-ring --losses 2', 'allow one more loss than usual'],
    ['cardumen explore broken-lock --save lock.jsonl', 'find a bug, and save the steps that lead to it'],
  ],
  async run(options: Options, name?: string) {
    if (typeof name !== 'string') return await listModels(options)
    const { builtInModel } = await import('../../lab/models/built-in-models.ts')
    const { explore } = await import('../../simulator/explorer/explore.ts')
    const builtIn = builtInModel(name)
    const { min, usual, max } = builtIn.members
    const { members = usual } = options
    if (members < min || members > max) throw usageError(`This model has ${min} to ${max} members, not ${members}.`)
    const bounds = boundsOf(builtIn.bounds, options)
    using bar = new ProgressBar('exploring', bounds.statesMax)
    const result = explore(builtIn.make(members, bounds), {
      nowMs: () => performance.now(),
      isExact: options.exact === true,
      onProgress: (states, depth) => bar.advanceTo(states, `depth ${depth}`),
    })
    bar.clear()
    await tell(name, { members, bounds }, result, options)
    return result.verdict === 'violated' ? exitCode.failed : exitCode.ok
  },
}

async function listModels(options: Options): Promise<number> {
  const { builtInModels } = await import('../../lab/models/built-in-models.ts')
  const rows = builtInModels.map(({ name, members, bounds, make }) => {
    return { name, about: make(members.usual, bounds).about, members: members.usual, bounds }
  })
  if (options.json === true) print(JSON.stringify(rows))
  else print(tableOf(catalogueColumns, rows))
  return exitCode.ok
}

function boundsOf(usual: Bounds, options: Options): Bounds {
  return {
    ...usual,
    lossesMax: options.losses ?? usual.lossesMax,
    duplicatesMax: options.duplicates ?? usual.duplicatesMax,
    crashesMax: options.crashes ?? usual.crashesMax,
    timerFiringsMax: options.timers ?? usual.timerFiringsMax,
    statesMax: options.states ?? usual.statesMax,
    depthMax: options.depth ?? usual.depthMax,
  }
}

/** Saves first: if the reader closes the pipe after the first lines, the process ends during printing. */
async function tell(model: string, settings: Settings, result: ExplorationResult, options: Options): Promise<void> {
  const saved = options.save === undefined ? undefined : await save(options.save, model, settings, result)
  if (options.json === true) print(JSON.stringify({ model, ...settings, ...result }))
  else await show(settings, result)
  if (saved !== undefined) note(saved)
}

async function show(settings: Settings, result: ExplorationResult): Promise<void> {
  const { states, edges, depth, ms, counterexample, never = [] } = result
  print(verdictText(result))
  print(`${counted(states, 'state')}, ${counted(edges, 'edge')}, depth ${depth}, ${(ms / 1_000).toFixed(1)} s`)
  print(styled('dim', `with ${limitsText(settings)}`))
  if (never.length > 0) print(`${styled('yellow', 'never happened')}: ${never.join(', ')}`)
  if (counterexample === undefined) return
  const { choiceText } = await import('../../simulator/explorer/choices.ts')
  const { spaceTimeText } = await import('../../simulator/traces/space-time-text.ts')
  print('')
  counterexample.choices.forEach((choice, index) => print(`${String(index + 1).padStart(4)}  ${choiceText(choice)}`))
  print('')
  print(spaceTimeText(counterexample.events, { width: process.stdout.columns || diagramColumns }).trimEnd())
}

function verdictText({ verdict, cutBy, depth, counterexample }: ExplorationResult): string {
  if (verdict === 'violated')
    return `${styled('red', 'violated')}: ${counterexample?.violation}, after ${counted(depth, 'step')}`
  if (verdict === 'holds') return `${styled('green', 'holds')} in all runs within the limits`
  return `${styled('yellow', 'bounded')}: no violation found, but the search was incomplete (${cutBy.join(', ')})`
}

function limitsText({ members, bounds }: Settings): string {
  const { lossesMax, duplicatesMax, crashesMax, timerFiringsMax } = bounds
  return [
    counted(members, 'member'),
    counted(lossesMax, 'loss', 'losses'),
    counted(duplicatesMax, 'duplicate'),
    counted(crashesMax, 'crash', 'crashes'),
    counted(timerFiringsMax, 'timer firing'),
  ].join(', ')
}

/** Returns a sentence about the result. */
async function save(file: string, model: string, settings: Settings, result: ExplorationResult): Promise<string> {
  const { counterexample } = result
  if (counterexample === undefined) return 'Nothing was saved: there is no violation.'
  const { scheduleHeader } = await import('../../lab/saved-schedule.ts')
  const { encodeTrace } = await import('../../simulator/traces/saved-trace.ts')
  try {
    await writeFile(file, encodeTrace(scheduleHeader(model, settings, counterexample), counterexample.events))
    return `Saved. Step through it: cardumen simulate --replay ${file} --step`
  } catch (error) {
    return `The counterexample could not be saved: ${messageOf(error)}`
  }
}
