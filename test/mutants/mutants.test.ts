/** The list of planted bugs fits the sources as they are, and what plants and finds them does so exactly. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { failedTestOf, findingOf } from './finding.ts'
import { withMutant } from './mutant.ts'
import { mutants, testedMutants } from './mutants.ts'
import { isInGate } from '../../scripts/outside-gate.ts'
import { root } from '../../scripts/tools.ts'

const planted = { name: 'a-bug', file: 'a.ts', find: 'a < b', replace: 'a <= b' }
const ended = { errors: '', isHung: false, code: 0 }

describe('the list of planted bugs', () => {
  it('has at least thirty, each with a name of its own', () => {
    assert.ok(mutants.length >= 30)
    const names = [...mutants, ...testedMutants].map(({ name }) => name)
    assert.equal(new Set(names).size, names.length)
  })

  for (const mutant of mutants) {
    it(`${mutant.name} fits its file`, () => {
      assert.notEqual(withMutant(readFileSync(join(root, mutant.file), 'utf8'), mutant), '')
      assert.ok(mutant.scenarios.length > 0)
    })
  }

  for (const { test, ...bug } of testedMutants) {
    it(`${bug.name} fits its file and its test, whose file is in the gate`, () => {
      assert.notEqual(withMutant(readFileSync(join(root, bug.file), 'utf8'), bug), '')
      assert.ok(readFileSync(join(root, test.file), 'utf8').includes(test.title ?? ''))
      assert.ok(isInGate(test.file))
    })
  }
})

describe('planting a bug', () => {
  it('changes the one place that it names, and nothing else', () => {
    assert.equal(withMutant('if (a < b) return', planted), 'if (a <= b) return')
  })

  it('takes the replacement literally, without patterns', () => {
    assert.equal(withMutant('x', { ...planted, find: 'x', replace: '$& $1' }), '$& $1')
  })

  it('is refused if the text is not there, or is there twice, or would not change', () => {
    assert.throws(() => withMutant('if (a > b) return', planted), /does not contain the text/)
    assert.throws(() => withMutant('a < b && a < b', planted), /2 times/)
    assert.throws(() => withMutant('a < b', { ...planted, replace: 'a < b' }), /changes nothing/)
    assert.throws(() => withMutant('a < b', { ...planted, find: '' }), /does not contain the text/)
  })
})

describe('a search for a planted bug', () => {
  it('gives the finding that it prints at its end, or none', () => {
    const finding = { seed: 2, claim: 'exclusion', text: 'two are inside' }
    const output = ['{"seed":1}', 'noise', '{"seed":2}', JSON.stringify({ finding }), ''].join('\n')
    assert.deepEqual(findingOf({ ...ended, output }), finding)
    assert.equal(findingOf({ ...ended, output: '{"seed":1}\n{"finding":null}\n' }), undefined)
  })

  it('takes a run that never ends for found, at the seed that it had begun', () => {
    const finding = findingOf({ ...ended, output: '{"seed":1}\n{"seed":2}\n', isHung: true, code: null })
    assert.deepEqual([finding?.seed, finding?.claim], [2, 'hangs'])
  })

  it('takes a run that ends its process for found, with what it said', () => {
    const finding = findingOf({ ...ended, output: '{"seed":1}\n', errors: 'out of memory', code: 134 })
    assert.deepEqual([finding?.seed, finding?.claim], [1, 'crashes'])
    assert.match(finding?.text ?? '', /134: out of memory/)
  })

  it('fails if the planted code could not even be read', () => {
    assert.throws(() => findingOf({ ...ended, output: '', errors: 'SyntaxError', code: 1 }), /SyntaxError/)
  })
})

describe('a test of a planted bug', () => {
  const failure = (name: string, type: string): string => `  not ok 1 - ${name}\n    ---\n    failureType: '${type}'\n`

  it('gives the test that has failed, or none', () => {
    for (const type of ['testCodeFailure', 'unhandledRejection', 'uncaughtException']) {
      const output = failure('a limit holds', type) + failure('claims', 'subtestsFailed')
      assert.equal(failedTestOf({ ...ended, output, code: 1 }), 'a limit holds')
    }
    assert.equal(failedTestOf({ ...ended, output: '# pass 3\n' }), undefined)
  })

  it('fails if the tests were skipped, or could not be loaded or set up', () => {
    const setup = failure('a limit holds', 'cancelledByParent') + failure('claims', 'hookFailed')
    for (const ending of [{ output: '# pass 0\n' }, { output: '', code: 1 }, { output: setup, code: 1 }])
      assert.throws(() => failedTestOf({ ...ended, ...ending }), /could not be run/)
  })
})
