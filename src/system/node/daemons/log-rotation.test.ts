/** The log of a daemon that keeps running. */
import assert from 'node:assert/strict'
import { closeSync, mkdirSync, openSync, readFileSync, statSync, writeSync } from 'node:fs'
import { dirname } from 'node:path'
import { it } from 'node:test'
import { temporaryFolder } from '../../../../test/support/temporary-folder.ts'
import { keepLogShort, logPathOf } from './log-rotation.ts'

it('a long log is rotated under its open descriptor, and a flood keeps its end', ({ mock }) => {
  using folder = temporaryFolder()
  const path = logPathOf(folder.path, 'm1')
  const timer = mock.method(globalThis, 'setInterval', () => ({ unref() {} }))
  keepLogShort(folder.path, 'm1')
  timer.mock.restore()
  const check = timer.mock.calls[0]?.arguments[0] as unknown as () => void
  check()
  mkdirSync(dirname(path))
  const output = openSync(path, 'a')
  for (const text of [`${'x'.repeat(17 * 1_048_576)}end\n`, 'next\n']) {
    writeSync(output, text)
    check()
  }
  closeSync(output)
  assert.equal(readFileSync(path, 'utf8'), 'next\n')
  assert.equal(statSync(`${path}.old`).size, 16 * 1_048_576)
  assert.ok(readFileSync(`${path}.old`, 'utf8').endsWith('xend\n'))
})
