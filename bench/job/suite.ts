/**
 * Suite `job`: `npm start` in a fresh clone of the last commit, and the speed-up that the example prints.
 *
 * A clone has neither packages nor a compile cache; npm uses its own cache and registry as usual. The example measures
 * its speed-up itself, in interleaved runs of one process and of its members. The bound is one for two cores; with more
 * it is easy, with one it cannot be kept.
 */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { median } from '../harness/statistics.ts'
import type { Context, Row, Suite, SuiteResult } from '../harness/suite.ts'

const ROOT = fileURLToPath(new URL('../../', import.meta.url))
const COMMAND_TIMEOUT_MS = 300_000

interface FirstStart {
  /** Calls that the killed member had, and that ran again elsewhere. */
  readonly interrupted: number
  readonly wholeMs: number
  readonly exampleMs: number
}

export const jobSuite: Suite = {
  name: 'job',
  about: 'npm start on a fresh clone: its time, calls interrupted by the kill, speed-up without the kill',
  run,
}

async function run({ effort, folder, progress }: Context): Promise<SuiteResult> {
  const output = await outputOf(ROOT, 'npm', 'start', '--', '--rounds', String(effort.rounds))
  const speedUp = numberIn(output, /speed-up: (\d+\.\d+) on /)
  const rows: Row[] = [
    { what: 'speed-up on this machine’s cores', value: speedUp, unit: 'x', bound: { atLeast: 1.25, goal: 1.4 } },
  ]
  if (!existsSync(join(ROOT, '.git'))) return { rows, skipped: ['a fresh clone: needs a Git repository'], raw: [] }
  const starts: FirstStart[] = []
  while (starts.length < effort.rounds) {
    progress.say(`round ${starts.length + 1}/${effort.rounds} fresh clone`)
    starts.push(await startFreshClone(join(folder, 'clone')))
  }
  const of = (key: keyof FirstStart): number => median(starts.map((start) => start[key]))
  rows.push(
    { what: 'npm start on a fresh clone', value: of('wholeMs'), unit: 'ms', bound: { atMost: 40_000, goal: 15_000 } },
    { what: 'npm start on a fresh clone, after installing', value: of('exampleMs'), unit: 'ms' },
    { what: 'calls interrupted by the kill', value: of('interrupted'), unit: 'calls', bound: { atLeast: 1 } },
  )
  return { rows, skipped: [], raw: starts }
}

async function startFreshClone(clone: string): Promise<FirstStart> {
  await rm(clone, { recursive: true, force: true })
  await outputOf(ROOT, 'git', 'clone', '.', clone)
  const startedMs = performance.now()
  const output = await outputOf(clone, 'npm', 'start')
  return {
    interrupted: numberIn(output, /(\d+) calls? interrupted/),
    wholeMs: performance.now() - startedMs,
    exampleMs: 1_000 * numberIn(output, /total time: (\d+\.\d+) s/),
  }
}

async function outputOf(cwd: string, file: string, ...list: readonly string[]): Promise<string> {
  const env = { ...process.env, NODE_COMPILE_CACHE: undefined, FORCE_COLOR: undefined }
  return (await promisify(execFile)(file, list, { cwd, env, timeout: COMMAND_TIMEOUT_MS })).stdout
}

function numberIn(output: string, pattern: RegExp): number {
  const found = pattern.exec(output)?.[1]
  if (found === undefined) throw new Error(`the main job printed nothing like ${pattern}:\n${output}`)
  return Number(found)
}
