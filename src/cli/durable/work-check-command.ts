/** `cardumen work check`: says which runs, schedules and objects the code in this folder would stop. */
import { hiddenFields } from '../../admin/hiding.ts'
import { usageError } from '../../admin/errors.ts'
import { counted } from '../../admin/units.ts'
import { oneLine } from '../../base/safe-text.ts'
import type { Incompatibility } from '../../work/replay/changed-code/rehearsal.ts'
import { argument, defineCommand, option, repeated, timeOption } from '../shell/command.ts'
import { exitCode } from '../shell/exit-code.ts'
import { note, outputDrained, print, styled } from '../shell/terminal.ts'
import type { Checked } from './checker.ts'

const groupsMax = 100
const keysShownMax = 5
const progressMs = 5_000

export const checkCommand = defineCommand({
  name: 'check',
  summary: 'find the runs and objects that new code would stop',
  description:
    'Replays the live runs against the code in this folder, and opens the stored objects with its schemas.\nIt also finds the steps in catch and finally that a cancellation of these runs would skip.\nIt counts the runs that would execute an added step late, which does not fail the check.\nIt runs no body of a step, and changes no run or object.\nWithout files, it checks the modules of all live runs and schedules.\nIt fails if it lacks the code of a run or a schedule. A class with the name of a work stands for that work.',
  inputs: [
    argument('[files...]', 'modules, and files that export works, their classes, or services of objects'),
    option('--provider <work=export>', 'make this work from this class or factory; may be repeated', repeated),
    option('--skip <name>', 'leave out this work, module or service; may be repeated', repeated),
    option('--env-file <file>', 'give the code the variables of this file; may be repeated', repeated),
    option('--import <module>', 'load this module first; may be repeated', repeated),
    option('--config <file>', 'read these two settings from this file (default: cardumen.config.ts)'),
    timeOption('--timeout <time>', 'the limit for each run or object', 10_000),
    option('--json', 'print JSON, one line per finding and then the counts'),
  ],
  examples: [
    ['cardumen work check', 'before you deploy modules'],
    ['cardumen work check src/work.ts', 'the works and objects that this file exports'],
    ['cardumen work check build/orders.js --provider orders=OrdersService', 'a work whose provider is injected'],
    ['cardumen work check src/work.ts --skip billing', 'another application has the work billing'],
  ],
  exitCodes:
    '0 all would continue, 1 something would stop, fail or skip a step, or a run or schedule could not be checked, 2 wrong usage, 3 there is no system.',
  async run(options, files: string[]) {
    if (options.timeout <= 0) throw usageError('--timeout must be more than 0.')
    const providers = (options.provider ?? []).map(providerOf)
    const { memberSettingsOf } = await import('../shell/member-settings.ts')
    const { memberEnvironmentOf } = await import('../../core/node/local/member-environment.ts')
    const { ProjectFiles } = await import('../../compute/node/jobs/project-files.ts')
    const { stateFolderOf, workingProjectOf } = await import('../../core/node/local/state-folder.ts')
    const { CheckProcess } = await import('./check-process.ts')
    const { openCheckedState } = await import('./checked-state.ts')
    const { Checker } = await import('./checker.ts')
    const environment = memberEnvironmentOf({ ...options, ...(await memberSettingsOf(options)) })
    await using state = await openCheckedState(options)
    await using code = new CheckProcess(environment, options.timeout)
    const checker = new Checker(
      state,
      code,
      new ProjectFiles(workingProjectOf(stateFolderOf(options))),
      options.skip ?? [],
    )
    for (const file of files) await checker.addFile(file)
    for (const [name, exportName] of providers) await checker.addProvider(name, exportName)
    const report = new Report(options.json === true)
    for await (const checked of checker.check()) await report.add(checked)
    return report.end()
  },
})

function providerOf(text: string): [name: string, exportName: string] {
  const [, name, exportName] = /^([^=]+)=([^=]+)$/.exec(text) ?? []
  if (name !== undefined && exportName !== undefined) return [name, exportName]
  throw usageError(`--provider ${text} is not valid: give a work and an export, such as orders=OrdersService.`)
}

/** An object opens in spite of a doubt, but a run does not continue. */
function isHarmless({ verdict, isOnlyForNewRuns }: Incompatibility, kind: Checked['kind']): boolean {
  return verdict === 'late' || isOnlyForNewRuns === true || (verdict === 'unsure' && kind === 'object')
}

/** Keeps counts and a few examples, however many runs there are. */
class Report {
  readonly #isJson: boolean
  readonly #counts = {
    runs: 0,
    schedules: 0,
    objects: 0,
    stops: 0,
    fails: 0,
    unsure: 0,
    owes: 0,
    late: 0,
    pinned: 0,
    skipped: 0,
    unchecked: 0,
  }
  readonly #groups = new Map<
    string,
    Incompatibility & Pick<Checked, 'kind' | 'code'> & { count: number; keys: string[] }
  >()
  /** How many lack their code, by module, work or service. */
  readonly #unchecked = new Map<string, number>()
  #hasFailed = false
  #ungrouped = 0
  #progressAtMs = performance.now() + progressMs

  constructor(isJson: boolean) {
    this.#isJson = isJson
  }

  async add({ kind, key, code, outcome }: Checked): Promise<void> {
    if (outcome === 'skipped' || outcome === 'unchecked') this.#counts.skipped++
    else if (outcome === 'pinned') this.#counts.pinned++
    else if (kind !== 'module') this.#counts[`${kind}s`]++
    if (outcome === 'unchecked') {
      const owner = kind === 'object' ? `objects of ${code}` : `${kind}s of ${code.split(' ')[0]}`
      this.#unchecked.set(owner, (this.#unchecked.get(owner) ?? 0) + 1)
      if (kind !== 'object') this.#counts.unchecked++
    }
    if (performance.now() > this.#progressAtMs) {
      this.#progressAtMs = performance.now() + progressMs
      note(`Checked ${this.#checkedText()} so far.`)
    }
    if (typeof outcome === 'string') return
    if (outcome.verdict !== 'late') this.#counts[outcome.verdict]++
    if (outcome.lateSteps !== undefined) this.#counts.late++
    this.#hasFailed ||= !isHarmless(outcome, kind)
    if (this.#isJson) {
      print(JSON.stringify({ kind, key, code, ...outcome }))
      return await outputDrained()
    }
    const id = `${kind} ${code} ${outcome.problem.replaceAll(/\d+/g, '0')}`
    const group = this.#groups.get(id) ?? { ...outcome, kind, code, count: 0, keys: [] }
    if (group.count++ < keysShownMax) group.keys.push(key)
    if (this.#groups.size < groupsMax) this.#groups.set(id, group)
    else if (!this.#groups.has(id)) this.#ungrouped++
  }

  /** Returns the exit code. */
  end(): number {
    const { stops, fails, unsure, owes, late, pinned, unchecked } = this.#counts
    if (this.#isJson) print(JSON.stringify({ kind: 'summary', ...this.#counts }))
    else {
      for (const group of this.#groups.values()) {
        const { verdict, kind, code, count, keys, problem } = group
        const names = keys.join(', ') + (count > keys.length ? ` and ${count - keys.length} more` : '')
        print(
          `${styled(isHarmless(group, kind) ? 'yellow' : 'red', verdict)}: ${counted(count, kind)}${code && ` of ${oneLine(code)}`}: ${oneLine(names)}`,
        )
        print(`  ${oneLine(hiddenFields().inText(problem))}`)
      }
      if (this.#ungrouped > 0) print(`--json lists ${this.#ungrouped} more.`)
      const parts = [
        stops > 0 && `${stops} would stop`,
        fails > 0 && `${fails} would fail`,
        unsure > 0 && `${unsure} may not continue`,
        owes > 0 && `${owes} with steps that a cancellation skips`,
        unchecked > 0 && `${unchecked} more could not be checked`,
      ]
      const lateText = late > 0 ? `, and ${late} would execute an added step late` : ''
      print(`Checked ${this.#checkedText()}: ${parts.filter(Boolean).join(', ') || 'nothing would stop'}${lateText}.`)
    }
    if (pinned > 0) note(`Not checked: ${counted(pinned, 'pinned run')}.`)
    const owners = [...this.#unchecked].map(([owner, count]) => `${owner} (${count})`).join(', ')
    const advice =
      'Name the files that export their code, with --provider for a class or a factory, or leave them out with --skip.'
    if (owners !== '') note(`Not checked: ${oneLine(owners)}. ${advice}`)
    return this.#hasFailed || unchecked > 0 ? exitCode.failed : exitCode.ok
  }

  #checkedText(): string {
    const { runs, schedules, objects } = this.#counts
    return `${counted(runs, 'run')}, ${counted(schedules, 'schedule')} and ${counted(objects, 'object')}`
  }
}
