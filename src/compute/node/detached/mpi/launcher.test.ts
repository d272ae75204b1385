/** What mpiexec asks of its remote shell reaches a rank unchanged. */
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import process from 'node:process'
import { it } from 'node:test'
import { onlyIf } from '../../../../../test/support/effort.ts'
import { eventually } from '../../../../../test/support/eventually.ts'
import { Launcher } from './launcher.ts'

const onLinux = onlyIf(process.platform === 'linux', 'on Linux')

it(
  'a process on another host has the umask, the stack limit and the exact variables of mpiexec',
  onLinux,
  async (t) => {
    const launcher = new Launcher(['a', 'b'].map((name, rank) => ({ name, networkAddress: name, rank, ranks: 1 })))
    const everyByte = Array.from({ length: 255 }, (_, at) => `\\${(at + 1).toString(8)}`).join('')
    const settings = `umask 057; ulimit -Ss 3000; export TEXT="año's" BYTES="$(printf '${everyByte}')"`
    const probe = 'umask; ulimit -Ss; printenv TEXT BYTES; echo é'
    const env = { PATH: process.env['PATH'], ...launcher.variables }
    const shell = spawn('sh', ['-c', `${settings}; exec "$HYDRA_LAUNCHER_EXEC" b "$0"`, probe], {
      env,
      stdio: 'ignore',
    })
    const exited = once(shell, 'exit')
    t.after(() => {
      shell.kill()
      launcher.close()
    })
    await eventually(() => assert.equal(launcher.exchange(1, []).length, 1))
    const { id, script } = launcher.exchange(1, [])[0] ?? assert.fail()
    assert.deepEqual(execFileSync('sh', ['-c', script]), execFileSync('sh', ['-c', `${settings}; ${probe}`]))
    launcher.exchange(1, [{ id, code: 0 }])
    assert.deepEqual(await exited, [0, null])
  },
)
