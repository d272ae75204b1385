/** The options that `npm test` and `.ci/full` share: `--resume` and `--shard I/N`. */
import process from 'node:process'
import type { KeptResults } from './kept-results.ts'
import type { Shard } from './test-groups.ts'

export interface RunOptions {
  readonly resumes: boolean
  readonly shard?: Shard
  /** The other arguments. */
  readonly rest: readonly string[]
}

export const runOptionsHelp = `  --resume         skips what has passed on this tree; a failure counts until it is explained
  --shard I/N      runs the I-th of N shares, which take about the same time`

export function parseRunOptions(given: readonly string[]): RunOptions {
  const words = given.flatMap((word) => (word.startsWith('--shard=') ? word.split('=') : [word]))
  const [shardText = ''] = words.includes('--shard') ? words.splice(words.indexOf('--shard'), 2).slice(1) : ['1/1']
  const [index = 0, count = 0] = /^\d+\/\d+$/.test(shardText) ? shardText.split('/').map(Number) : []
  if (index < 1 || index > count)
    refuse(`The shard "${shardText}" is not valid: write --shard 2/3 for the second of three.`)
  return {
    resumes: words.includes('--resume'),
    ...(count > 1 && { shard: { index, count } }),
    rest: words.filter((word) => word !== '--resume'),
  }
}

export function checkCanResume({ resumes }: RunOptions, results: KeptResults): void {
  if (resumes && !results.canResume) refuse('--resume needs git and a clone, to tell whether the tree has changed.')
}

export function refuse(message: string): never {
  console.error(message)
  process.exit(1)
}

/** Aborts at a signal that would end this process, or when its output is closed, as by `| head`, so that it can first end the processes that it owns. */
export function interruption(): AbortSignal {
  const controller = new AbortController()
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => controller.abort())
  process.stdout.on('error', () => controller.abort())
  return controller.signal
}
