/**
 * Judges a solution in a process of its own, which has a heap limit, no variables, and may read only this package.
 *
 * That contains mistakes. Code that means to can still forge its own verdicts (docs/course/grading.md).
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import process from 'node:process'
import { fileURLToPath } from 'node:url'
import { attempt } from '../../base/thrown.ts'
import { ownPaths } from '../../node/bundles/own-package.ts'
import { procFile } from '../../os/process-life.ts'
import { siblingModule } from '../../os/sibling-module.ts'
import type { MachineExercise, Words } from '../course/exercise.ts'
import { failure, type Verdict } from '../course/grade.ts'
import type { Judging } from '../course/judge-solution.ts'

export interface GraderTask extends Judging {
  readonly exercise: string
  /** An absolute path, for messages. */
  readonly file: string
  readonly source: string
}

const heapMegabytesMax = 512
/** Includes buffers, which are outside the heap. It is known only where /proc exists. */
const residentMegabytesMax = 1_024
/** A last resort, far above what the counts of a level allow a machine with ordinary steps. */
const silenceMsMax = 60_000
const verdictCharactersMax = 100_000_000
const tooLarge: Words = { en: 'The solution uses too much memory.', es: 'La solución usa demasiada memoria.' }
const tooSlow: Words = { en: 'The solution is too slow.', es: 'La solución es demasiado lenta.' }
const ended: Words = { en: 'The solution has ended its process.', es: 'La solución terminó su proceso.' }

/** @throws if the process does not start, which is not the fault of the solution. */
export async function judgeInProcess(exercise: MachineExercise, task: GraderTask): Promise<Verdict[]> {
  const child = spawn(
    process.execPath,
    [
      `--max-old-space-size=${heapMegabytesMax}`,
      '--permission',
      '--no-experimental-sqlite',
      ...[...new Set(ownPaths())].map((path) => `--allow-fs-read=${path}`),
      fileURLToPath(siblingModule(import.meta.url, 'grader-main')),
    ],
    { env: {}, stdio: ['pipe', 'ignore', 'ignore', 'pipe'] },
  )
  let output = ''
  let stopped: Words | undefined
  const stop = (why: Words): void => {
    stopped ??= why
    child.kill('SIGKILL')
  }
  using silence = setTimeout(stop, silenceMsMax, tooSlow)
  using _memory = setInterval(() => {
    const kilobytes = Number(/^VmRSS:\s*(\d+)/m.exec(procFile(child.pid ?? 0, 'status') ?? '')?.[1])
    if (kilobytes > residentMegabytesMax * 1_024) stop(tooLarge)
  }, 50)
  const decoder = new TextDecoder()
  child.stdio[3]?.on('data', (chunk: Buffer) => {
    silence.refresh()
    if (output.length > verdictCharactersMax) stop(tooLarge)
    else output += decoder.decode(chunk, { stream: true })
  })
  // A process that ends before it has read its task is reported below.
  child.stdin?.on('error', () => undefined).end(JSON.stringify(task))
  const [code, signal] = (await once(child, 'close')) as [number | null, string | null]
  if (output === '') throw new Error(`The grader's process ended before it read ${task.file} (${signal ?? code}).`)
  // V8 aborts when its heap is full.
  const why = stopped ?? (signal !== null || code === 134 ? tooLarge : ended)
  const verdicts = output.split('\n').map((line) => attempt((): unknown => JSON.parse(line)))
  return [...verdicts.filter(isVerdict), failure(exercise, { text: why[task.language] })]
}

function isVerdict(value: unknown): value is Verdict {
  const { checks, flaw = { text: '' } } = Object(value) as Partial<Verdict>
  const { text, trace = '', labOptions = [] } = Object(flaw) as Record<string, unknown>
  if (!Array.isArray(checks) || !Array.isArray(labOptions)) return false
  return [text, trace, ...(labOptions as unknown[])].every((each) => typeof each === 'string')
}
