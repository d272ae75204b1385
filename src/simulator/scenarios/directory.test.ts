/** The directory under every fault, with its server on the move. SEEDS=5000 runs so many seeds. */
import { describe, it } from 'node:test'
import { directoryScenario } from './directory.ts'
import { assertHolds } from './fixtures/swarm.ts'

describe('names in directories that change under those who look', () => {
  it('are linearizable, and moves, installs and look-ups of many are of one moment', async () => {
    const counts = new Map<string, number>()
    const kinds = ['enter', 'replace', 'remove', 'chmod', 'move'].map((kind) => `${kind} done`)
    const clashes = ['enter name-exists', 'replace name-clash', 'remove name-unknown', 'move name-exists']
    const installs = ['swap', 'both', 'replace'].map((kind) => `install ${kind}`)
    await assertHolds(directoryScenario(counts), 3, counts, [
      'lookup',
      'setlookup',
      'moved',
      ...kinds,
      ...clashes,
      ...installs,
    ])
  })
})
