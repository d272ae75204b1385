/** Goes through the live runs, the schedules and the objects of a system, one at a time, and asks what new code makes of each. */
import { realpathSync, statSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { usageError } from '../../admin/errors.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { attempt } from '../../base/thrown.ts'
import { pagesOf } from '../../kernel/engine-rows.ts'
import { hostClock } from '../../os/host-clock.ts'
import type { Engine } from '../../platform/engine.ts'
import { detachedWork } from '../../platform/processes.ts'
import type { Project } from '../../platform/project.ts'
import { workModuleOf, workNameOf } from '../../platform/work-modules.ts'
import type { StoredValue } from '../../core/contents/interface.ts'
import { readableObjects } from '../../work/objects/inspect.ts'
import { latestNameOf, readMoves, type SavedRun, unpinnableProblemOf, Versions } from '../../work/runs/read/inspect.ts'
import { type ScheduleRow, scheduleTable, templateAt } from '../../work/schedules/inspect.ts'
import type { Incompatibility } from '../../work/replay/changed-code/rehearsal.ts'
import type { CheckProcess, Exported, Question } from './check-process.ts'
import type { CheckedState } from './checked-state.ts'

export interface Checked {
  readonly kind: 'run' | 'schedule' | 'object' | 'module'
  /** The key of a run, a path, or the identifier of a module. */
  readonly key: string
  /** The module or the work and the function, or the service. */
  readonly code: string
  /** `unchecked`: the code is not among the files. `skipped`: the user has left it out, or it is a detached program. */
  readonly outcome: Incompatibility | 'fits' | 'unchecked' | 'skipped' | 'pinned'
}

type Outcome = Checked['outcome']

/** Code that has looped or exited this often is not tried again, since each time costs the timeout and a process. */
const lossesMax = 3
const none = new Uint8Array(0)

/** A run, or what a schedule starts. */
interface StoredCall extends Pick<SavedRun, 'key' | 'module' | 'functionName' | 'carried'> {
  readonly input: StoredValue
}

export class Checker {
  readonly #state: CheckedState
  readonly #process: CheckProcess
  /** Finds modules in the project that is checked. Nothing may be announced through it. */
  readonly #versions: Versions
  /** The names of the works, modules and services that are left out. */
  readonly #skipped: ReadonlySet<string>
  /** By URL. */
  readonly #files = new Map<string, Exported>()
  /** By the identifier of a module or a work: its name in the process, or why it does not load. */
  readonly #codes = new Map<string, string | Incompatibility | undefined>()
  /** The URLs of the loaded modules that export pinned functions, by their identifiers. */
  readonly #withPins = new Map<string, string>()
  readonly #services = new Set<string>()
  readonly #losses = new Map<string, { readonly count: number; readonly finding: Incompatibility }>()
  /** What is known of functions for which only their existence counts. */
  readonly #existence = new Map<string, Outcome>()
  /** The functions whose middleware has accepted a run without a carried value. One job stands for their whole backlog. */
  readonly #needNoValue = new Set<string>()
  /** The `checked` functions. Each of their jobs is tried. */
  readonly #withSchemas = new Set<string>()

  constructor(state: CheckedState, process: CheckProcess, project: Project, skipped: readonly string[]) {
    // The code of detached programs is Cardumen's own, so no file of the user can export it.
    this.#skipped = new Set([...skipped, detachedWork])
    this.#state = state
    this.#process = process
    this.#versions = new Versions({ engine: state.engine as Engine, clock: hostClock }, project, undefined)
  }

  /** Limits the check to these modules and to what they export. @throws CardumenError `option-invalid`, `module-failed`. */
  async addFile(file: string): Promise<void> {
    if (attempt(() => statSync(file).isFile()) !== true) throw usageError(`There is no file ${file}.`)
    const url = pathToFileURL(realpathSync(file)).href
    const { exported, finding } = await this.#process.ask({ kind: 'load', url })
    if (exported === undefined)
      throw new CardumenError('module-failed', finding?.problem ?? file, {
        hint: 'If it needs variables or a loader, give --env-file or --import.',
      })
    if (exported.functions.length + exported.works.length + exported.services.length === 0)
      throw usageError(`${file} exports no function, no work with functions and no service of objects.`)
    this.#files.set(url, exported)
    const module = await this.#versions.idOf(url, false)
    this.#codes.set(module, url)
    if (exported.hasPinned) this.#withPins.set(module, url)
    for (const work of exported.works) this.#codes.set(work, work)
    for (const service of exported.services) this.#services.add(service)
  }

  /** Takes a work from a class or a factory that one of the files exports. @throws CardumenError `option-invalid`. */
  async addProvider(name: string, exportName: string): Promise<void> {
    const urls = [...this.#files].filter(([, { functions }]) => functions.includes(exportName)).map(([url]) => url)
    const [url] = urls
    if (url === undefined || urls.length > 1)
      throw usageError(
        `${urls.length} of the files export a class or a function ${exportName}: name exactly one that does.`,
      )
    this.#codes.set(workModuleOf(name), await this.#provide(name, url, exportName))
  }

  async #provide(name: string, url: string, exportName: string): Promise<string | Incompatibility> {
    const { finding } = await this.#process.ask({ kind: 'provide', name, url, exportName })
    if (finding === undefined) return workModuleOf(name)
    const advice = 'Name a file that exports the work, made with mocks of its dependencies.'
    return { verdict: 'unsure', problem: `The work could not be made from ${exportName}. ${advice} ${finding.problem}` }
  }

  /** The work `order-mails` is taken from a class `OrderMails`. */
  async #provideByName(name: string): Promise<string | Incompatibility | undefined> {
    const plain = (text: string): string => text.toLowerCase().replaceAll(/[._-]/g, '')
    for (const [url, { classes }] of this.#files) {
      const found = classes.find((each) => plain(each) === plain(name))
      if (found !== undefined) return await this.#provide(name, url, found)
    }
    return undefined
  }

  async *check(): AsyncGenerator<Checked> {
    const { engine, contents } = this.#state
    for await (const run of this.#state.liveRuns()) {
      if (typeof run === 'string') {
        yield { kind: 'run', key: run, code: '', outcome: unreadable('The stored row cannot be read.') }
        continue
      }
      const { key, row } = run
      const { functionName, input } = row.continuation ?? row
      const read = (): Promise<SavedRun | undefined> => this.#state.savedRunOf(run)
      // The next runs of a pinned function need a bundle of the new code.
      if (row.pin !== undefined) await this.#codeOf(row.module)
      const call = { key, module: row.module, functionName, input, carried: row.carried }
      const outcome = row.pin === undefined ? await this.#checkCall(call, read) : 'pinned'
      yield { kind: 'run', key, code: `${row.module} ${functionName}`, outcome }
    }
    for await (const { entries } of pagesOf(engine, scheduleTable.prefix))
      for (const entry of entries) {
        const { path, template }: Pick<ScheduleRow, 'path'> & Partial<ScheduleRow> = scheduleTable.read(entry)
        const outcome = template
          ? await this.#checkCall({ ...templateAt(template, Date.now()), key: path })
          : unreadable('The stored row cannot be read.')
        yield {
          kind: 'schedule',
          key: path,
          code: template ? `${template.module} ${template.functionName}` : '',
          outcome,
        }
      }
    for await (const row of readableObjects(engine)) {
      const question = async (): Promise<Question> => ({
        kind: 'object',
        row: { ...row, state: await contents.load(row.state) },
      })
      let outcome: Outcome = 'unchecked'
      if (this.#skipped.has(row.service)) outcome = 'skipped'
      else if (this.#services.has(row.service)) outcome = await this.#ask(row.service, question)
      yield { kind: 'object', key: row.path, code: row.service, outcome }
    }
    for (const [module, url] of this.#withPins) {
      const packed = await this.#state.packPinned(url)
      if (!('obstacle' in packed)) continue
      const problem = unpinnableProblemOf(module, packed.obstacle)
      yield { kind: 'module', key: module, code: '', outcome: { verdict: 'stops', problem } }
    }
  }

  async #checkCall(call: StoredCall, read?: () => Promise<SavedRun | undefined>): Promise<Outcome> {
    const { key, module, functionName } = call
    if (this.#skipped.has(module) || this.#skipped.has(workNameOf(module) ?? module)) return 'skipped'
    const code = await this.#codeOf(module)
    if (typeof code !== 'string') return code ?? 'unchecked'
    const subject = `${module} ${functionName}`
    const bare = { key: '', module, functionName, input: none, journal: [] }
    const existence =
      this.#existence.get(subject) ?? (await this.#ask(subject, () => ({ kind: 'run', code, run: bare })))
    this.#existence.set(subject, existence)
    if (existence !== 'fits') return existence
    const mayBeRefused =
      call.carried === undefined && workNameOf(module) !== undefined && !this.#needNoValue.has(subject)
    const outcome = await this.#ask(subject, async () => {
      const run = await read?.()
      if (run?.journal.length) return { kind: 'run', code, run }
      if (!mayBeRefused && !this.#withSchemas.has(subject)) return undefined
      return { kind: 'run', code, run: { ...bare, ...run, key, input: await this.#state.contents.load(call.input) } }
    })
    if (mayBeRefused && outcome === 'fits') this.#needNoValue.add(subject)
    return outcome
  }

  async #codeOf(module: string): Promise<string | Incompatibility | undefined> {
    if (!this.#codes.has(module)) this.#codes.set(module, await this.#load(module))
    return this.#codes.get(module)
  }

  async #load(stored: string): Promise<string | Incompatibility | undefined> {
    const module = latestNameOf(await readMoves(this.#state.engine), stored)
    if (this.#codes.has(module)) return this.#codes.get(module)
    const name = workNameOf(module)
    if (name !== undefined) return await this.#provideByName(name)
    const url = await this.#versions.urlInProject(module, [...this.#files.keys()])
    if (this.#files.size > 0) return url !== undefined && this.#files.has(url) ? url : undefined
    if (url === undefined)
      return {
        verdict: 'stops',
        problem: `This project has no module ${module}. If it was renamed, see "cardumen work move".`,
      }
    const { exported, finding } = await this.#process.ask({ kind: 'load', url })
    if (exported?.hasPinned === true) this.#withPins.set(module, url)
    return finding ?? url
  }

  async #ask(subject: string, prepare: () => Question | Promise<Question | undefined>): Promise<Outcome> {
    let question: Question | undefined
    try {
      question = await prepare()
    } catch (error) {
      if (!isCardumenError(error) || !['state-damaged', 'state-newer', 'content-missing'].includes(error.code))
        throw error
      return unreadable(error.message)
    }
    if (question === undefined) return 'fits'
    const losses = this.#losses.get(subject)
    if (losses?.count === lossesMax)
      return {
        verdict: 'unsure',
        problem: `This check was not tried, after ${lossesMax} others with this result: ${losses.finding.problem}`,
      }
    const { finding, isLost, hasSchemas } = await this.#process.ask(question)
    if (hasSchemas === true) this.#withSchemas.add(subject)
    if (isLost && finding) this.#losses.set(subject, { count: (losses?.count ?? 0) + 1, finding })
    return finding ?? 'fits'
  }
}

function unreadable(problem: string): Incompatibility {
  return { verdict: 'unsure', problem }
}
