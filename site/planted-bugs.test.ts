/** "Find the bug from here" finds every planted bug that a playground offers. It needs no built site. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sourceFiles } from '../scripts/source-files.ts'
import { root } from '../scripts/tools.ts'
import { modelOf } from '../src/lab/protocol/algorithm-model.ts'
import { variantOf } from '../src/lab/protocol/variant.ts'
import { algorithms } from '../src/lab/subjects.ts'
import { answer } from './playground/answer.ts'
import { simulatorBugs } from './playground/offered-bugs.ts'
import { PlayedRun } from './playground/played-run.ts'
import { search } from './playground/search.ts'

const inLessons = sourceFiles(root, ['docs'], ['.md']).flatMap(({ text }) => [
  ...text.matchAll(/```sh playground\n.*cardumen lab (\S+) --members (\d+)/g),
])

for (const algorithm of algorithms) {
  const { name } = algorithm
  const { settings } = answer(algorithm, { variant: name, moves: [] })
  const offered = settings.find((setting) => setting.name === 'break')?.values.filter(Boolean) ?? []
  for (const bug of offered) {
    const variant = variantOf(algorithm, { bug })
    const { min, max } = variant.algorithm.members
    const sizes = inLessons.filter(([, each]) => each === name).map(([, , members]) => Number(members))
    for (const members of new Set([modelOf(variant).members.length, ...sizes]))
      test(`the search finds the bug ${bug} of ${name} with ${members} members, however slow the computer is`, () => {
        const run = new PlayedRun(variant, Math.min(max, Math.max(min, members)))
        assert.equal(search(run, false, 0).verdict, 'violated')
        const { violation, departures } = run.view()
        assert.ok(violation)
        assert.deepEqual(departures, [])
      })
  }
}

test('the lessons offer all bugs of their algorithms, and every bug that is left out exists', () => {
  assert.ok(inLessons.length >= 24)
  for (const [, name = ''] of inLessons) assert.equal(simulatorBugs[name], undefined, name)
  for (const [name, bugs] of Object.entries(simulatorBugs))
    for (const bug of bugs) assert.ok(algorithms.find((each) => each.name === name)?.bugs?.[bug], `${name}: ${bug}`)
})
