/** The shell command that says how long the owner has been away. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { CommandProbe } from './owner-probe.ts'

describe('an idle command', { skip: process.platform === 'win32' }, () => {
  it('is run again for each reading', async () => {
    using probe = new CommandProbe('echo " 1200 "')
    assert.deepEqual([await probe.read(), await probe.read(), await probe.read()], [1_200, 1_200, 1_200])
  })

  it('may keep printing, and then is not run again', async () => {
    using probe = new CommandProbe('while true; do echo $$; sleep 0.01; done')
    assert.equal(await probe.read(), await probe.read())
  })

  for (const [command, message] of [
    ['echo idle', /printed "idle", not milliseconds/],
    ['echo -5', /printed "-5"/],
    ['echo "no display" >&2; exit 3', /exited with 3 and printed no time: no display/],
  ] as const)
    it(`says what is wrong with ${command}`, async () => {
      using probe = new CommandProbe(command)
      await assert.rejects(probe.read(), message)
    })
})
