/** The descendants of a child end with it, and its end is reported truly, on every route that starts one. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import process from 'node:process'
import { createInterface } from 'node:readline'
import { describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { signalExitCode } from '../../../src/cli/shell/exit-code.ts'
import { childProcesses } from '../../../src/compute/node/programs/child-processes.ts'
import type { ExitStatus, ProcessSpec } from '../../../src/platform/processes.ts'
import { popen, Process, run, Thread } from '../../../src/threads.ts'
import { procFile } from '../../../src/os/process-life.ts'
import { slow } from '../../support/effort.ts'
import { temporaryFolder } from '../../support/temporary-folder.ts'
import { until } from '../../support/until.ts'
import { isGone } from './fixtures/observing.ts'

const owner = new URL('./fixtures/tree-owner.ts', import.meta.url)
const signalsItself = new URL('./fixtures/signals-itself.ts', import.meta.url)
/** Prints the ids of a plain child, and of one that has a session of its own and has lost its parent. */
const family = 'sleep 600 >/dev/null & echo $! $(setsid sleep 600 >/dev/null & echo $!)'
const pidsIn = (line: string): number[] => line.trim().split(' ').map(Number)

async function allGone(pids: readonly number[]): Promise<void> {
  assert.ok(pids.length > 0 && pids.every((pid) => pid > 1), `${pids.join()} are process numbers`)
  await until(() => pids.every(isGone), 'the descendants are gone')
}

function script(text: string): ProcessSpec {
  return { module: 'file:///bin/sh', args: ['-c', text], env: {}, executable: { priority: 'normal' } }
}

async function outcomeOf(spec: ProcessSpec): Promise<{ status: ExitStatus; output: string }> {
  const ended = Promise.withResolvers<ExitStatus>()
  let output = ''
  await childProcesses.start(spec, {
    onOutput: (_, chunk) => void (output += Buffer.from(chunk).toString()),
    onInputDrain: () => undefined,
    onExit: ended.resolve,
  })
  return { status: await ended.promise, output }
}

describe('the descendants', () => {
  it('of an executable end with it', async () => {
    await allGone(pidsIn((await outcomeOf(script(family))).output))
  })

  it('of a program end with it', async () => {
    await allGone(pidsIn((await outcomeOf({ module: owner.href, args: ['itself', family], env: {} })).output))
  })

  it('of a killed popen end with it, also one without variables in a session of its own', slow, async () => {
    await using program = popen('sh', ['-c', 'env -i setsid sh -c "echo \\$\\$; exec sleep 600" & wait'])
    const { value = '' } = await program.lines().next()
    program.kill()
    await allGone(pidsIn(value))
  })

  it('that have left the tree continue', slow, async () => {
    const leaves = 'CARDUMEN_PROCESS_TREES= setsid sh -c "echo \\$\\$; exec sleep 600 >/dev/null 2>&1" &'
    const [pid = 0] = pidsIn((await outcomeOf(script(`echo $(${leaves})`))).output)
    await until(() => procFile(pid, 'comm') === 'sleep\n', 'it sleeps')
    process.kill(pid, 'SIGKILL')
  })

  for (const route of ['executable', 'program', 'popen', 'Process', 'job'])
    it(`of a running ${route} end when its owner is killed`, route === 'executable' ? {} : slow, async () => {
      using home = temporaryFolder()
      const child = spawn(process.execPath, [fileURLToPath(owner), route, `${family} $$; wait`], {
        stdio: ['ignore', 'pipe', 'inherit'],
        env: { ...process.env, CARDUMEN_HOME: home.path },
      })
      const [line] = (await once(createInterface(child.stdout), 'line')) as [string]
      child.kill('SIGKILL')
      await allGone(pidsIn(line))
    })
})

describe('death by a signal that Node has no name for', () => {
  const killed = { code: undefined, signal: 'SIG40' }

  it('is reported for an executable, also while its child holds its outputs', async () => {
    assert.deepEqual((await outcomeOf(script('sleep 600 & kill -40 $$'))).status, killed)
    assert.equal(signalExitCode('SIG40'), 168)
  })

  it('is reported for a program', async () => {
    assert.deepEqual((await outcomeOf({ module: signalsItself.href, args: [], env: {} })).status, killed)
  })

  it('is reported by run, also on another thread', slow, async () => {
    const args = ['sh', ['-c', 'kill -64 $$']] as const
    const expected = { exitCode: -64, signal: 'SIG64', stdout: '', stderr: '' }
    assert.deepEqual(await run(...args), expected)
    const thread = new Thread(new URL('../../../src/threads.ts', import.meta.url), 'run', { args })
    thread.start()
    assert.deepEqual(await thread.joinAsync(), expected)
  })

  it('is reported for a Process', slow, async () => {
    const child = new Process(signalsItself, 'die')
    child.start()
    await assert.rejects(child.joinAsync(), { code: 'thread-exited', message: /by SIG40/ })
    assert.equal(child.exitCode, -40)
  })
})
