/** Which word of a command is its script. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { scriptWordOf } from './scripts.ts'

it('the script of a command is found, and its data is never taken for one', () => {
  for (const [line, expected] of [
    ['./job.sh data.sh', './job.sh'],
    ['/bin/bash -euo pipefail job data.sh', 'job'],
    ['sh -ec job.sh', undefined],
    ['bash -s job.sh', undefined],
    ['venv/bin/python3 -u -W ignore fit.py data.py', 'fit.py'],
    ['python3 fit data.py', 'fit'],
    ['python3 -m black fit.py', undefined],
    ['perl -pi -e s/a/b/ data.pl', undefined],
    ['Rscript --vanilla plot.R', 'plot.R'],
    ['wc job.sh', undefined],
  ] as const) {
    const [file = '', ...args] = line.split(' ')
    assert.equal(line.split(' ')[scriptWordOf(file, args) ?? -1], expected, line)
  }
})
