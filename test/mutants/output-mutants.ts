/** Planted bugs in the output and the resources of programs; `mutant.ts` explains the fields. */
import type { TestedMutant } from './mutant.ts'

export const outputMutants: readonly TestedMutant[] = [
  {
    name: 'log-notice-counts-once',
    breaks: 'A removed notice of many lines counts as one line.',
    file: 'src/work/runs/state/line-counts.ts',
    find: 'surplus += weightOf(line) - 1',
    replace: 'surplus += Math.min(1, weightOf(line)) - 1',
    test: { file: 'test/compute/line-counts.test.ts' },
  },
  {
    name: 'log-repeats-a-report',
    breaks: 'A report that is sent again is stored twice.',
    file: 'src/work/runs/state/line-counts.ts',
    find: 'if (place.end <= known) continue',
    replace: '',
    test: { file: 'test/compute/line-counts.test.ts' },
  },
  {
    name: 'log-forgets-a-lost-backlog',
    breaks: 'The lines that a dead daemon still held are not counted.',
    file: 'src/compute/detached/attempt-log.ts',
    find: ': this.#numbers.printed',
    replace: ': this.#numbers.end',
    test: { file: 'test/compute/line-counts.test.ts' },
  },
  {
    name: 'output-overwrites-another-start',
    breaks: "An attempt that was given up replaces its successor's file.",
    file: 'src/compute/node/detached/output-file.ts',
    find: "next.capability, { expected: this.#stored ?? 'absent', ",
    replace: 'next.capability, { ',
    test: { file: 'src/compute/node/detached/output-file.test.ts' },
  },
  {
    name: 'memory-counts-shared-pages-again',
    breaks: 'Each fork counts the pages of its parent.',
    file: 'src/os/tree-memory.ts',
    find: "bytesOf('Pss', rollup)",
    replace: "bytesOf('Rss', rollup)",
    test: { file: 'src/os/tree-memory.test.ts' },
  },
  {
    name: 'gpu-unit-is-the-card',
    breaks: 'A program gets a card that its host must not use.',
    file: 'src/compute/node/detached/pool/gpus.ts',
    find: 'gpus[Number(unit)]',
    replace: 'gpus[Number(unit)] && unit',
    test: { file: 'src/compute/node/detached/pool/gpus.test.ts' },
  },
]
