/**
 * Judges a solution in a process of its own, which has a heap limit, no variables, and may read only this package.
 *
 * That contains mistakes. Code that means to can still forge its own verdicts (docs/course/grading.md).
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { lstatSync } from 'node:fs'
import { dirname, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import { attempt } from '../../base/thrown.ts'
import { ownPaths } from '../../compute/node/bundles/own-package.ts'
import { procFile } from '../../os/process-life.ts'
import { siblingModule } from '../../os/sibling-module.ts'
import type { Words } from '../course/exercise.ts'
import type { Verdict } from '../course/grade.ts'
import type { Judging } from '../course/judge-solution.ts'
import { ownNode } from '../../os/own-node.ts'

export interface GraderTask extends Judging {
  readonly exercise: string
  /** An absolute path, for messages. */
  readonly file: string
  readonly source: string
}

const heapMegabytesMax = 512
/** Includes buffers, which are outside the heap. It is known only where /proc exists. */
const residentMegabytesMax = 1_024
/** A last resort for what steps do not count, such as a regular expression: the processor time between two verdicts. */
const silenceCpuMsMax = 120_000
const pollMs = 50
const verdictCharactersMax = 100_000_000
const tooLarge: Words = { en: 'The solution uses too much memory.', es: 'La solución usa demasiada memoria.' }
const tooSlow: Words = { en: 'The solution is too slow.', es: 'La solución es demasiado lenta.' }
const ended: Words = { en: 'Its process was ended from outside.', es: 'Su proceso fue terminado desde fuera.' }

/**
 * Returns the verdicts, or why there is no grade: these limits depend on the computer, so they never cost points.
 * @throws if the process does not start, which is not the fault of the solution.
 */
export async function judgeInProcess(task: GraderTask, cpuMsMax = silenceCpuMsMax): Promise<Verdict[] | Words> {
  const child = spawn(
    ownNode(),
    [
      `--max-old-space-size=${heapMegabytesMax}`,
      '--permission',
      '--no-experimental-sqlite',
      ...readablePaths().map((path) => `--allow-fs-read=${path}`),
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
  let [usedMs, heardAtMs] = [0, 0]
  using _watch = setInterval(() => {
    // Without /proc the polls are counted, which a pause stops too.
    usedMs = cpuMsOf(child.pid ?? 0) ?? usedMs + pollMs
    if (usedMs - heardAtMs > cpuMsMax) stop(tooSlow)
    const kilobytes = Number(/^VmRSS:\s*(\d+)/m.exec(procFile(child.pid ?? 0, 'status') ?? '')?.[1])
    if (kilobytes > residentMegabytesMax * 1_024) stop(tooLarge)
  }, pollMs)
  const decoder = new TextDecoder()
  child.stdio[3]?.on('data', (chunk: Buffer) => {
    heardAtMs = usedMs
    if (output.length > verdictCharactersMax) stop(tooLarge)
    else output += decoder.decode(chunk, { stream: true })
  })
  // A process that ends before it has read its task is reported below.
  child.stdin?.on('error', () => undefined).end(JSON.stringify(task))
  const [code, signal] = (await once(child, 'close')) as [number | null, string | null]
  if (output === '' && signal === null)
    throw new Error(`The grader's process ended before it read ${task.file} (${code}).`)
  // V8 aborts when its heap is full.
  if (code !== 0 || stopped)
    return stopped ?? (signal === 'SIGABRT' || signal === 'SIGTRAP' || code === 134 ? tooLarge : ended)
  return output
    .split('\n')
    .map((line) => attempt((): unknown => JSON.parse(line)))
    .filter(isVerdict)
}

/** Node follows a link only if it may read it, and `node_modules` itself can be one. */
function readablePaths(): string[] {
  const paths = ownPaths()
  const links = paths.map(dirname).filter((folder) => lstatSync(folder).isSymbolicLink())
  return [...new Set([...links, ...paths.filter((path) => !links.some((link) => path.startsWith(link + sep)))])]
}

/** Linux counts in hundredths of a second. */
function cpuMsOf(pid: number): number | undefined {
  const fields = procFile(pid, 'stat')?.split(') ').at(-1)?.split(' ')
  return fields && (Number(fields[11]) + Number(fields[12])) * 10
}

function isVerdict(value: unknown): value is Verdict {
  const { checks, flaw = { text: '' } } = Object(value) as Partial<Verdict>
  const { text, trace = '', cause = '', labOptions = [] } = Object(flaw) as Record<string, unknown>
  if (!Array.isArray(checks) || !Array.isArray(labOptions)) return false
  return [text, trace, cause, ...(labOptions as unknown[])].every((each) => typeof each === 'string')
}
