/** The process in which `work check` loads the user's code. It answers one question at a time (`check-process.ts`). */
import process from 'node:process'
import { attempt, messageOf } from '../../base/thrown.ts'
import { hasState, type ObjectService, type Service } from '../../kernel/service.ts'
import { isClass, ProgramModule } from '../../os/workers/program-module.ts'
import { workModuleOf } from '../../platform/work-modules.ts'
import { examineState, type ObjectRow } from '../../work/objects/inspect.ts'
import { isPinned, schemaOf } from '../../work/runs/read/inspect.ts'
import { defineWork, isWork, workKey, type WorkOptions } from '../../work/functions/interface.ts'
import { type CheckedCode, codeOfWork, dryRun } from '../../work/testing/dry-run.ts'
import type { Incompatibility } from '../../work/replay/changed-code/rehearsal.ts'
import type { Answer, Exported, Question } from './check-process.ts'

/** By the URL of a module, or the identifier of a work. */
const codes = new Map<string, CheckedCode>()
const services = new Map<string, ObjectService>()

async function load(url: string): Promise<Exported> {
  const module = await ProgramModule.load(url)
  codes.set(url, {
    find: (name) => module.find(name),
    exportNamed: (name) => module.find(name),
    exportNameOf: (wanted) => module.functionNames((value) => typeof value === 'function' && value === wanted)[0],
  })
  const found = { works: [] as string[], services: [] as string[], functions: module.functionNames() }
  const note = (value: unknown): boolean => {
    if (typeof value !== 'object' || value === null) return false
    if (isWork(value) && typeof value[workKey].name === 'string' && value[workKey].functions !== undefined) {
      codes.set(workModuleOf(value[workKey].name), codeOfWork(value))
      found.works.push(workModuleOf(value[workKey].name))
    } else if (hasState(value as Service) && typeof (value as Service).name === 'string') {
      services.set((value as Service).name, value as ObjectService)
      found.services.push((value as Service).name)
    }
    return false
  }
  module.functionNames((value) => attempt(() => note(value)) ?? false)
  return { ...found, classes: classNamesOf(module), hasPinned: module.functionNames(isPinned).length > 0 }
}

function classNamesOf(module: ProgramModule): string[] {
  return module.functionNames((value) => typeof value === 'function' && isClass(value))
}

/** Takes the place of what an application injects. It has every field and method, and does nothing. */
const dependency: object = new Proxy(function () {}, {
  get(_, key) {
    if (key === Symbol.iterator) return () => [].values()
    if (key === Symbol.toPrimitive) return () => ''
    return key === 'then' || typeof key === 'symbol' ? undefined : dependency
  },
  set: () => true,
  apply: () => dependency,
  construct: () => dependency,
})

/** Unless a factory returns a work, the classes that its file exports count as the work's errors. */
async function provide({ name, url, exportName }: Extract<Question, { kind: 'provide' }>): Promise<void> {
  const module = await ProgramModule.load(url)
  const source = module.find(exportName)
  // A class without a constructor of its own takes the arguments of its parent's.
  let length = 0
  for (let each: unknown = source; typeof each === 'function'; each = Reflect.getPrototypeOf(each))
    length ||= each.length
  const args = Array.from({ length }, () => dependency)
  const provider = (isClass(source) ? Reflect.construct(source, args) : await source(...args)) as object
  const errors = Object.fromEntries(classNamesOf(module).map((each) => [each, module.find(each) as unknown]))
  const work = isWork(provider) ? provider : defineWork(name, provider ?? {}, { errors } as WorkOptions)
  codes.set(workModuleOf(name), codeOfWork(work))
}

async function examine(row: ObjectRow): Promise<Incompatibility | undefined> {
  const contents = { load: () => Promise.resolve(row.state as Uint8Array) }
  const { refusal, kept, defaulted } = await examineState(contents, services.get(row.service) as ObjectService, row)
  if (refusal !== undefined) return { verdict: 'stops', problem: refusal.message.replaceAll(row.path, 'the object') }
  if (kept.length === 0 || defaulted.length === 0) return undefined
  const problem = `The object would keep the unknown ${kept.join(', ')}, and ${defaulted.join(', ')} would get a default. If that is a rename, add a migration.`
  return { verdict: 'unsure', problem }
}

async function answerTo(question: Question): Promise<Answer> {
  try {
    if (question.kind === 'load') return { exported: await load(question.url) }
    if (question.kind === 'provide') return await provide(question).then(() => ({}))
    if (question.kind === 'object') return { finding: await examine(question.row) }
    const { run } = question
    const code = codes.get(question.code) as CheckedCode
    const hasSchemas = schemaOf(attempt(() => code.find(run.functionName))) !== undefined
    return { finding: await dryRun(run, code, true), hasSchemas }
  } catch (error) {
    return { finding: { verdict: 'stops', problem: messageOf(error) } }
  }
}

// On a member too, an error that nothing catches does not end the other runs.
process.on('uncaughtException', () => undefined)
process.on('disconnect', () => process.exit())
process.on('message', (question: Question) => void answerTo(question).then((answer) => process.send?.({ answer })))
process.send?.({ answer: {} })
