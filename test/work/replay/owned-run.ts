/** The least owner of a run: it keeps the journal in memory, and executes the run on a pool when a test says so. */
import assert from 'node:assert/strict'
import type { CardumenError } from '../../../src/base/cardumen-error.ts'
import { decode, encode } from '../../../src/base/codec/codec.ts'
import type { Arrival, Entry, Execution, ExecutionEnd, ExecutionRequest } from '../../../src/work/model/journal.ts'
import type { JobPool } from '../../../src/compute/jobs/job-pool.ts'

export class OwnedRun {
  journal: Entry[] = []
  inbox: Arrival[] = []
  problem: string | undefined
  execution: Execution | undefined
  commitCount = 0
  /** Called after a batch was appended. */
  onBatch = (): void => this.execution?.recorded()
  readonly #pool: JobPool
  readonly #call: Pick<ExecutionRequest, 'moduleUrl' | 'functionName' | 'input'>

  constructor(pool: JobPool, moduleUrl: string, functionName: string, ...args: unknown[]) {
    this.#pool = pool
    this.#call = { moduleUrl, functionName, input: encode(args) }
  }

  execute(options: Partial<ExecutionRequest> = {}): Promise<ExecutionEnd> {
    const { journal, inbox } = this
    const request = {
      ...this.#call,
      key: 'run',
      journal,
      inbox,
      code: 'same' as const,
      valueBytesMax: 1_000,
      ...options,
    }
    return new Promise((resolve) => {
      this.execution = this.#pool.execute(request, {
        onProblem: (problem) => (this.problem = problem),
        onEntries: (entries) => {
          this.#commit(entries)
          this.onBatch()
        },
        onEnd: (end) => {
          if ('entries' in end) this.#commit(end.entries)
          resolve(end.kind === 'again' && options.resumes === undefined ? this.execute(options) : end)
        },
      })
      assert.ok(this.execution)
    })
  }

  #commit(entries: readonly Entry[]): void {
    this.commitCount++
    this.journal.push(...entries)
    this.inbox = this.inbox.filter(
      ({ id }) =>
        !entries.some(
          (entry) =>
            ('arrival' in entry && entry.arrival === id) || ('refuses' in entry && entry.refuses.arrival === id),
        ),
    )
  }
}

export function resultOf(end: ExecutionEnd | undefined): unknown {
  if (end?.kind === 'failed') throw errorOf(end)
  assert.equal(end?.kind, 'done')
  return decode(end.value)
}

export function errorOf(end: ExecutionEnd | undefined): CardumenError {
  assert.equal(end?.kind, 'failed')
  return decode(end.value) as CardumenError
}
