/** Runs a real shell and `env`, with a trace of their arguments. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import process from 'node:process'
import { it } from 'node:test'
import { pastShells } from './past-shells.ts'

it('a variable with an odd name arrives whole, and is no argument on the way', {
  skip: process.platform === 'win32',
}, () => {
  const value = 'hunter2 "a" \'b\' \\n $HOME #\n'
  const { command, env } = pastShells({ command: ['/usr/bin/printenv', 'db.password'], env: { 'db.password': value } })
  const [shell = '', ...args] = command
  const { stdout, stderr } = spawnSync(shell, ['-x', ...args], { env, encoding: 'utf8' })
  assert.equal(stdout, `${value}\n`)
  assert.match(stderr, /exec \/usr\/bin\/env/)
  assert.doesNotMatch(stderr, /hunter2/)
})
