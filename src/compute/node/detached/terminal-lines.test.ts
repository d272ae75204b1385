/** Lines and progress bars, however their bytes arrive. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { TerminalLines } from './terminal-lines.ts'

it('a line is what a terminal would show, wherever the output is cut', () => {
  for (const [output, expected] of [
    ['año\n\n  \nend', ['año', '', '  ', 'end']],
    ['one\r\n\r\ntwo\r\r\n', ['one', '', 'two']],
    ['\r0%\r50%\r100%\nnext\n', ['100%', 'next']],
    ['0%\r99%\r   \r\u001B[K', ['99%']],
  ] as const) {
    const bytes = Buffer.from(output)
    for (let cut = 0; cut <= bytes.length; cut++) {
      const lines = new TerminalLines()
      assert.deepEqual(
        [lines.add(bytes.subarray(0, cut)), lines.add(bytes.subarray(cut)), lines.end()].flat(),
        expected,
      )
    }
  }
})

it('a progress bar is shown at once, then ever less often, and no state twice', () => {
  const lines = new TerminalLines()
  const shown: string[] = []
  for (let second = 0; second < 1_000; second++)
    shown.push(...lines.add(Buffer.from(`\r${second}`)), ...lines.progress(second * 1_000))
  assert.deepEqual(shown.slice(0, 3), ['0', '1', '2'])
  assert.equal(Number(shown.at(-1)) - Number(shown.at(-2)), 30)
  lines.add(Buffer.from('\rdone'))
  assert.deepEqual(
    [lines.progress(2e6), lines.progress(3e6), lines.add(Buffer.from('\nhalf a li'))],
    [['done'], [], []],
  )
  assert.deepEqual(lines.progress(4e6), [])
})

it('a long line stays one line, and counts the characters that it lacks', () => {
  const lines = new TerminalLines()
  for (let part = 0; part < 20; part++) assert.deepEqual(lines.add(Buffer.alloc(100_000, 'x')), [])
  const [, kept = '', more] = /^(x+)… \[(\d+) more characters]$/.exec(lines.end().join()) ?? []
  assert.equal(kept.length + Number(more), 2_000_000)
})
