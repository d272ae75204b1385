/** Planted bugs in shared memory. */
import type { Mutant } from './mutant.ts'

const owners = 'src/files/memory/segment-owners.ts'

const bugs: readonly Omit<Mutant, 'scenarios'>[] = [
  {
    name: 'memory-reader-keeps-writes',
    breaks: "A reader's death loses the writes of others.",
    file: owners,
    find: "purpose !== 'read' && ",
    replace: '',
  },
  {
    name: 'memory-creator-resigns',
    breaks: "A writer's death loses a segment that its creator has mapped for writing.",
    file: owners,
    find: "this.ask(source, 'hold',",
    replace: "this.ask(source, 'read',",
  },
  {
    name: 'memory-lent-keeps-writes',
    breaks: 'The end of a loan loses writes.',
    file: owners,
    find: "productTagsOf(entry)['lent'] !== undefined",
    replace: 'false',
  },
  {
    name: 'memory-leaves-unflushed',
    breaks: 'An owner that has no time to drain leaves before its flush.',
    file: owners,
    find: 'segment.handOver()',
    replace: 'segment',
  },
  {
    name: 'memory-evicts-changed-pages',
    breaks: 'An owner over its budget drops changed pages without storing them.',
    file: 'src/files/memory/segment-bytes.ts',
    find: 'this.#budgetBytes) {\n      this.#version = await this.#store(this.#version)',
    replace: 'this.#budgetBytes) {\n      this.#version = this.#versionOf(this.#version.blocks)',
  },
]

export const memoryMutants: readonly Mutant[] = bugs.map((bug) => ({ ...bug, scenarios: ['shared-memory'] }))
