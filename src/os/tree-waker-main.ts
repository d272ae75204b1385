/** The process of a waker (`tree-waker.ts`): continues the trees if their owner falls silent, and kills them if it is gone. */
import process from 'node:process'
import { createInterface } from 'node:readline'
import { attempt } from '../base/thrown.ts'
import { signalTree } from './process-tree.ts'
import type { StoppedTree } from './tree-waker.ts'

/** The lease of a daemon. After this time it is taken for dead. */
const silenceMsMax = 10_000

// Killing all processes named "cardumen" or "node" must spare this one. It then ends by itself.
process.title = 'program-waker'
process.on('SIGTERM', () => undefined)
let trees: readonly StoppedTree[] = []
const silence = setTimeout(() => signalAll('SIGCONT'), silenceMsMax).unref()
for await (const line of createInterface(process.stdin)) {
  // The owner may die in the middle of a line.
  trees = attempt(() => JSON.parse(line) as StoppedTree[]) ?? trees
  silence.refresh()
}
signalAll('SIGKILL')

function signalAll(name: NodeJS.Signals): void {
  for (const { id, pid } of trees) signalTree(id, { pid, isSessionLeader: true, endsItself: false }, name)
}
