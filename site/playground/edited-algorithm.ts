/** Runs a student's version of an algorithm's file. In a browser, only the Worker of the sandbox may call this. */
import { headlineOf, isError, messageOf } from '../../src/base/thrown.ts'
import { erasureRefused } from '../../src/lab/course/counted-script.ts'
import { notLoaded } from '../../src/lab/course/student-module.ts'
import type { AnyAlgorithm } from '../../src/lab/protocol/algorithm.ts'
import { checkAlgorithm } from '../../src/lab/protocol/check-algorithm.ts'
import { withTypesErased } from './erasable-syntax.ts'

export interface Original {
  readonly algorithm: AnyAlgorithm
  /** The modules that its file imports, by the names that the file gives them. */
  readonly imports: Readonly<Record<string, object>>
}

type Exports = Record<string, Partial<AnyAlgorithm> | undefined>

const fileName = 'edited-machine.ts'
const solutionFields = ['initial', 'start', 'step', 'describe']

/** A solution keeps the clients, claims and assumptions of the original. An export with a name is a whole algorithm. */
export function editedAlgorithm({ algorithm, imports }: Original, code: string): AnyAlgorithm {
  const exports = exportsOf(code, imports)
  const machines = Object.values(exports).filter((each) => each?.step !== undefined || each?.initial !== undefined)
  const found = machines.find((each) => each?.name === algorithm.name) ?? exports.default ?? machines[0]
  if (found === undefined) throw new Error('The code exports no machine: export an object with initial and step.')
  const rest = Object.fromEntries(Object.entries(algorithm).filter(([name]) => !solutionFields.includes(name)))
  const edited = (found.name === undefined ? { ...rest, ...found } : { ...found }) as AnyAlgorithm
  checkAlgorithm(edited, 'machine')
  edited.initial = withLines(edited.initial.bind(found))
  edited.step = withLines(edited.step.bind(found))
  if (edited.start !== undefined) edited.start = withLines(edited.start.bind(found))
  return edited
}

function exportsOf(code: string, imports: Original['imports']): Exports {
  const script = scriptOf(code)
  const exports: Exports = {}
  const load = (name: string): object | undefined => {
    if (Object.hasOwn(imports, name)) return imports[name]
    throw new Error(`"${name}" cannot be imported here; use "import type" for types.`)
  }
  // Unlike `new Function`, this keeps the numbers of the lines.
  // oxlint-disable-next-line no-eval -- Running the student's code is the purpose of this file.
  const run = (0, eval)(`(function (exports, require) {${script}\n})\n//# sourceURL=${fileName}`) as (
    exports: Exports,
    require: typeof load,
  ) => void
  withLines(run)(exports, load)
  return exports
}

function scriptOf(code: string): string {
  try {
    return withTypesErased(code, { transforms: ['typescript', 'imports'], disableESTransforms: true })
  } catch (error) {
    // Sucrase's own errors have their line in their message.
    throw messageOf(error) === erasureRefused ? notLoaded(error) : error
  }
}

/** Adds the student's line to what a function throws. */
function withLines<Args extends unknown[], Result>(code: (...args: Args) => Result): (...args: Args) => Result {
  return (...args) => {
    try {
      return code(...args)
    } catch (cause) {
      const line = new RegExp(`${fileName}:(\\d+)`).exec(isError(cause) ? String(cause.stack) : '')?.[1]
      throw new Error(`${headlineOf(cause)}${line === undefined ? '' : ` (line ${line})`}`, { cause })
    }
  }
}
