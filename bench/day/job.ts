/** The jobs of a working day, and the check that each has run. Every contender gets the same jobs in the same order. */
import { createHash } from 'node:crypto'

export const FUNCTIONS = ['mail', 'invoice', 'webhook', 'thumbnail', 'report'] as const
export const STEPS = ['fetch', 'process', 'store'] as const
export const ATTEMPTS = 3

/** They make 1,024 characters in base64. */
const TEXT_BYTES = 768
const GROUPS = 50
const TAGS = 10
/** Only the first jobs of a sample may have a delay, so that its end does not wait for a timer or a poll. */
const DELAYABLE_SHARE = 0.75

export type Range = readonly [min: number, max: number]

/** The argument of a job's function. */
export interface Payload {
  readonly key: string
  readonly durationMs: number
  readonly hasSteps: boolean
  readonly isPrinting: boolean
  readonly text: string
}

/** A contender ignores the options that it does not offer. */
export interface Job {
  readonly name: (typeof FUNCTIONS)[number]
  readonly payload: Payload
  readonly tag: string | undefined
  /** 2 or 3, which every contender runs after the jobs that have no priority. */
  readonly priority: 2 | 3 | undefined
  readonly group: string | undefined
  readonly delayMs: number | undefined
}

/** A job, or one of its steps, that a worker has run to its end. */
export interface Execution {
  readonly key: string
  readonly beganAtMs: number
}

export function drawJobs(seed: string, count: number, durationsMs: Range, hasSteps = false, groups?: number): Job[] {
  return Array.from({ length: count }, (_, index) =>
    drawJob(`${seed}-${index}`, durationsMs, hasSteps, index < count * DELAYABLE_SHARE, groups),
  )
}

/** The job without its options, and without a printed line. */
export function asPlain({ name, payload, group }: Job, keepsGroup: boolean): Job {
  const plain = { ...payload, isPrinting: false }
  return {
    name,
    payload: plain,
    tag: undefined,
    priority: undefined,
    group: keepsGroup ? group : undefined,
    delayMs: undefined,
  }
}

function drawJob(
  key: string,
  durationsMs: Range,
  hasSteps: boolean,
  isDelayable: boolean,
  groups: number | undefined,
): Job {
  const bytes = (topic: string, outputLength: number): Buffer =>
    createHash('shake128', { outputLength }).update(`${key} ${topic}`).digest()
  const below = (topic: string, end: number): number => bytes(topic, 4).readUInt32BE() % end
  const within = (topic: string, [min, max]: Range): number => min + below(topic, max - min + 1)
  const oneIn = (topic: string, count: number): boolean => below(`has ${topic}`, count) === 0
  return {
    name: FUNCTIONS[below('function', FUNCTIONS.length)] as Job['name'],
    payload: {
      key,
      durationMs: within('duration', durationsMs),
      hasSteps,
      isPrinting: oneIn('line', 5),
      text: bytes('text', TEXT_BYTES).toString('base64'),
    },
    tag: oneIn('tag', 5) ? `campaign-${below('tag', TAGS)}` : undefined,
    priority: oneIn('priority', 5) ? (within('priority', [2, 3]) as 2 | 3) : undefined,
    group: groups !== undefined || oneIn('group', 2) ? `tenant-${below('group', groups ?? GROUPS)}` : undefined,
    delayMs: isDelayable && oneIn('delay', 10) ? within('delay', [10, 100]) : undefined,
  }
}

/** How long the jobs would take if each began the moment that a slot was free. */
export function idealMs(jobs: readonly Job[], slots: number): number {
  const freeAtMs = new Array<number>(slots).fill(0)
  for (const { payload } of jobs) {
    const earliestMs = Math.min(...freeAtMs)
    freeAtMs[freeAtMs.indexOf(earliestMs)] = earliestMs + payload.durationMs
  }
  return Math.max(...freeAtMs)
}

export function executionCount({ hasSteps }: Payload): number {
  return hasSteps ? STEPS.length : 1
}

/** Throws unless each job, or each of its steps, has run exactly once, and nothing else has run. */
export function checkExecutions(jobs: readonly Job[], executions: readonly Execution[]): void {
  const byKey = Map.groupBy(executions, ({ key }) => key)
  for (const { payload } of jobs) {
    const count = byKey.get(payload.key)?.length ?? 0
    const expected = executionCount(payload)
    if (count !== expected) throw new Error(`The job ${payload.key} has ${count} executions instead of ${expected}.`)
    byKey.delete(payload.key)
  }
  const [stray] = byKey.keys()
  if (stray !== undefined) throw new Error(`The job ${stray} ran, but does not belong to this sample.`)
}
