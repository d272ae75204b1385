/** The playground offers a planted bug only if its search finds it. `cardumen lab --break` finds the others with seeds. */
import type { AnyAlgorithm } from '../../src/lab/protocol/algorithm.ts'

/** The bugs that the explorer's model cannot show, by algorithm. */
export const simulatorBugs: Readonly<Record<string, readonly string[]>> = {
  // Messages take no time, and clocks do not drift.
  cristian: ['ignore-delay', 'stale-answer'],
  berkeley: ['ignore-delay'],
  'interval-averaging': ['ignore-delay'],
  // No run within the bounds shows these, since each client does little work.
  'atm-cells': ['no-checksum'],
  'chandy-misra-haas': ['one-lap'],
  'ousterhout-matrix': ['no-mailbox'],
  raft: ['execute-twice'],
  'remote-call': ['forget-reply'],
}

export function offeredBugs({ name, bugs = {} }: AnyAlgorithm): string[] {
  return Object.keys(bugs).filter((bug) => simulatorBugs[name]?.includes(bug) !== true)
}
