/** `exec`: an executable on some host, as if it ran here. */
import assert from 'node:assert/strict'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, mkdirSync } from 'node:fs'
import { join as joinPath } from 'node:path'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { join } from '../../src/cardumen.ts'
import { markDrained } from '../../src/core/members/drained-hosts.ts'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { type Machine, Machines } from '../hosts/enrolment/fixtures/machines.ts'
import { slow } from '../support/effort.ts'
import { until } from '../support/until.ts'
import { ended, isAlive, Sandbox } from './fixtures/sandbox.ts'

/** Prints the ids of a shell, of a child in its process group, and of one in a group of its own. */
const family = ['bash', '-c', 'sleep 600 & a=$!; set -m; sleep 600 & echo $$ $a $!; wait']

async function nextOutput(child: ChildProcess): Promise<string> {
  return String((await once(child.stdout ?? child, 'data'))[0])
}

describe('exec on one host', () => {
  const sandbox = new Sandbox()
  before(() => sandbox.member('m1'))
  after(() => sandbox[Symbol.asyncDispose]())

  it('needs no members', async () => {
    await using alone = new Sandbox()
    const { code, stdout } = await alone.run(['exec', '--', 'sort'], { input: 'b\na\n' })
    assert.deepEqual([code, stdout], [0, 'a\nb\n'])
  })

  it('passes on arguments, variables, the folder and the exit code', async () => {
    const args = ['--no-color', '', '$(id)', '{}', '--', '-n']
    const script = 'printf "%s|" "$A" "$(pwd)" "$@"; exit 9'
    const { code, stdout } = await sandbox.run(['exec', '-e', 'A=é', 'sh', '-c', script, 'sh', ...args])
    assert.deepEqual([code, stdout.split('|')], [9, ['é', sandbox.folder, ...args, '']])
  })

  it('has an exit code and a message for each way to fail', async () => {
    for (const [args, code, message] of [
      [['no-such-executable'], 127, /^error \[executable-unavailable\]: .*not found in PATH/],
      [['-n', '99', 'no-such-executable'], 127, /not found in PATH[^]*Runs from 33 on were not started/],
      [['--timeout', '50ms', 'sleep', '600'], 124, /ended at its time limit/],
      [['--memory', '1M', process.execPath, '-e', 'setInterval(Date, 1e3)'], 137, /ended at its memory limit/],
      [['sh', '-c', 'kill -TERM $$'], 143, /ended by SIGTERM/],
      [['--memory', 'much', 'true'], 2, /500M or 2G/],
      [['--at-once', '2', 'true'], 2, /needs -n/],
    ] as const) {
      const end = await sandbox.run(['exec', ...args])
      assert.match(end.stderr, message)
      assert.equal(end.code, code)
    }
  })

  it('passes on each signal as it is, also from kill', slow, async () => {
    const names = ['HUP', 'USR1', 'USR2', 'QUIT', 'TERM', 'INT'] as const
    const script = `for (const name of ${JSON.stringify(names)}) process.on('SIG' + name, () => console.log(name))
      process.stdin.resume(); console.log(process.pid)`
    const child = sandbox.start(['exec', process.execPath, '-e', script])
    const pid = (await nextOutput(child)).trim()
    const [answer] = await Promise.all([nextOutput(child), sandbox.run(['kill', pid, '-s', 'USR1'])])
    assert.equal(answer, 'USR1\n')
    for (const name of names) {
      child.kill(`SIG${name}`)
      assert.equal(await nextOutput(child), `${name}\n`)
    }
    child.stdin?.end()
    assert.equal((await ended(child)).code, 0)
  })

  it('ends quietly, with its executable, when its reader closes', slow, async () => {
    const { stdout, stderr } = await sandbox.shell(`cardumen exec -- sh -c 'exec yes $$' | head -n 1`)
    assert.match(stdout + stderr, /^\d+\n$/)
    await until(() => !isAlive(Number(stdout)), 'the executable is gone')
  })

  it('leaves no process behind when the command is killed', async () => {
    const child = sandbox.start(['exec', ...family])
    const pids = (await nextOutput(child)).split(' ').map(Number)
    assert.equal(pids.filter(isAlive).length, 3)
    child.kill('SIGKILL')
    await until(() => !pids.some(isAlive), 'all are gone')
  })

  it('leaves no process behind when the member is killed', slow, async () => {
    await using own = new Sandbox()
    await own.run(['up', '--members', '1'])
    const child = own.start(['exec', ...family])
    const pids = (await nextOutput(child)).split(' ').map(Number)
    assert.equal(pids.filter(isAlive).length, 3)
    const end = ended(child)
    process.kill(await own.pidOf('m1'), 'SIGKILL')
    const { code, stderr } = await end
    assert.match(stderr, /error \[(member-died|address-unknown)\]/)
    assert.equal(code, 1)
    await until(() => !pids.some(isAlive), 'all are gone')
  })

  it('with -n keeps lines whole, and exits as the first failed run did', slow, async () => {
    // Each run has begun its line before any ends it.
    const script =
      'printf "run {}"; touch begun{}; until [ $(ls begun* | wc -l) = 4 ]; do sleep 0.02; done; printf " ends"; exit $(({} - 1))'
    const { code, stdout, stderr } = await sandbox.run(['exec', '-n', '4', 'sh', '-c', script])
    assert.deepEqual(stdout.split('\n').toSorted(), ['', 'run 1 ends', 'run 2 ends', 'run 3 ends', 'run 4 ends'])
    assert.match(stderr, /Run 4 on m1 exited with 3\./)
    assert.equal(code, 1)
  })

  it('with --at-once waits for a free slot, and starts no more after Ctrl-C', slow, async () => {
    const child = sandbox.start(['exec', '-n', '3', '--at-once', '1', 'sh', '-c', 'echo {}; exec sleep 600'])
    assert.equal(await nextOutput(child), '1\n')
    child.kill('SIGINT')
    const { code, stdout, stderr } = await ended(child)
    assert.deepEqual([code, stdout], [130, ''])
    assert.match(stderr, /Runs from 2 on were not started/)
  })
})

describe('exec on two hosts', slowWithEtcd, () => {
  const machines = new Machines()
  const { a } = machines
  let b: Machine
  before(async () => {
    await machines.init(1)
    b = await machines.join('b', 1)
  })
  after(() => machines[Symbol.asyncDispose]())

  it('names every host that lacks the executable', async () => {
    a.write('tool', '#!/bin/sh\n')
    const { code, stderr } = await a.run(['exec', './tool'])
    assert.match(stderr, /No host can run "\.\/tool"\. a: \S+ is not executable; b: \S+ does not exist\./)
    assert.equal(code, 127)
  })

  it('finds the only host that has it, at the same path in the project', async () => {
    for (const machine of [a, b]) mkdirSync(joinPath(machine.folder, 'sub'))
    chmodSync(b.write('sub/where', '#!/bin/sh\npwd\n'), 0o755)
    const workingFolder = joinPath(a.folder, 'sub')
    assert.equal(await a.output(['exec', './where'], { workingFolder }), joinPath(b.folder, 'sub'))
    assert.equal(await a.output(['exec', joinPath(workingFolder, 'where')]), b.folder)
  })

  it('pipes a large output from one host to the other', async () => {
    const { stdout, stderr } = await a.shell(
      'seq 1000000 | cksum; seq 1000000 | cardumen exec --on b -- tac | cardumen exec --on a -- tac | cksum',
    )
    assert.match(stdout + stderr, /^(\d+ 6888896\n)\1$/)
  })

  it('avoids a drained host', async () => {
    await using system = await join({ home: a.home })
    await markDrained(system.internals.member.engine, 'a')
    assert.equal(await a.output(['exec', '-n', '3', 'pwd']), [b.folder, b.folder, b.folder].join('\n'))
    await assert.rejects(system.exec('true', { on: 'a' }), { message: /The host a is drained/ })
  })
})
