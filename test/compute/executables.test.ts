/** `system.exec` with real executables, on members of one host. */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { getPriority } from 'node:os'
import { join as joinPath } from 'node:path'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { type ExecOptions, join, type RemoteProgram, type System } from '../../src/cardumen.ts'
import { defineService } from '../../src/kernel/service.ts'
import { Run } from '../../src/compute/interface.ts'
import { isAlive, Sandbox } from '../cli/fixtures/sandbox.ts'
import { slow } from '../support/effort.ts'
import { until } from '../support/until.ts'

/** Prints the ids of a shell, of a child in its process group, and of one in a group of its own. */
const family = 'sleep 600 & a=$!; set -m; sleep 600 & echo $$ $a $!'

describe('an executable', () => {
  const sandbox = new Sandbox()
  let system: System
  before(async () => {
    await sandbox.member('m1')
    await sandbox.member('m2')
    system = await join({ home: sandbox.home })
    sandbox.use(system)
    await until(() => system.internals.member.servers('run').length === 2, 'both members are seen')
  })
  after(() => sandbox[Symbol.asyncDispose]())

  const bash = (script: string, options?: ExecOptions): Promise<RemoteProgram> =>
    system.exec('bash', { args: ['-c', script], ...options })

  function file(name: string, content: string | Uint8Array, mode = 0o755): string {
    writeFileSync(joinPath(sandbox.folder, name), content, { mode })
    return joinPath(sandbox.folder, name)
  }

  it('gets its arguments as they are, without a shell', async () => {
    const args = ['a b', `"q" 'r'`, '$(echo no)', '`id`;|&>', '', '*', 'ñandú 🐟', '-n', 'two\nlines', '{}']
    const program = await system.exec('printf', { args: ['%s\\0', ...args] })
    assert.deepEqual((await program.stdout.text()).split('\0'), [...args, ''])
  })

  it('gets variables, folder and input, and gives both outputs and its code', async () => {
    const path = file('odd $name%.sh', '#!/bin/sh\necho "$A $(pwd)"; cat /dev/stdin >/dev/stderr; exit 7\n')
    const options = { env: { A: 'b c' }, workingFolder: sandbox.folder, stdin: 'in', on: 'm2' }
    const program = await system.exec(path.replace(sandbox.folder, '.'), options)
    assert.deepEqual(await Promise.all([program.stdout.text(), program.stderr.text(), program.exit]), [
      `b c ${sandbox.folder}\n`,
      'in',
      { code: 7, signal: undefined },
    ])
    assert.equal(program.memberId, 'm2')
  })

  it('is refused with the reason if it cannot run', slow, async () => {
    const foreign = Buffer.from(readFileSync('/bin/sh')).fill(0x16, 18, 19)
    for (const [name, options, message] of [
      ['no-such-executable', {}, /^No host can run "no-such-executable"\. \S+: not found in PATH\.$/],
      ['true', { env: { PATH: sandbox.folder } }, /not found in PATH/],
      ['./absent', {}, /absent does not exist/],
      [file('plain', '#!/bin/sh\n', 0o644), {}, /plain is not executable/],
      [sandbox.folder, {}, /is not a file/],
      [file('bare', 'echo a shell ran this\n'), {}, /neither a Linux binary nor a script/],
      [file('foreign', foreign), {}, /was not built for/],
      [file('orphan', '#!/no/such/shell\n'), {}, /its interpreter or loader does not exist/],
      ['true', { args: Array.from({ length: 900 }, () => 'x'.repeat(10_000)) }, /too long for this host/],
      ['true', { arch: 'vax' }, /its architecture is \w+, not vax/],
      ['true', { workingFolder: '/no/such/folder' }, /the working folder \/no\/such\/folder does not exist/],
    ] as const)
      await assert.rejects(system.exec(name, options), { code: 'executable-unavailable', message })
    await assert.rejects(system.exec('true', { on: 'nowhere' }), { code: 'name-unknown' })
    await assert.rejects(system.exec('true', { signal: AbortSignal.abort() }), { code: 'cancelled' })
    await assert.rejects(system.exec(''), { code: 'option-invalid' })
    for (const options of [
      { args: ['a\0'] },
      { args: 'ab' },
      { env: { 'A=B': 'c' } },
      { stdin: 5 },
      { priority: 'high' },
      { timeoutMs: 0 },
      { timeoutMs: 2 ** 31 },
    ])
      await assert.rejects(system.exec('true', options as ExecOptions), { code: 'option-invalid' })
  })

  it('is neither looked for nor started without the right "create"', async () => {
    const capability = system.internals.member.servers('run')[0]?.capability
    assert.ok(capability)
    const run = system.open(Run, capability.restrict({ rights: ['read', 'modify', 'destroy'] }))
    const query = { file: 'true' }
    await assert.rejects(run.findExecutable(query), { code: 'right-missing' })
    const start = run.exec({ query, args: [], env: {}, capabilities: {}, terms: { priority: 'normal' } })
    await assert.rejects(start, { code: 'right-missing' })
  })

  it('passes over a member that refuses the question, and says why', async () => {
    await using old = await join({ home: sandbox.home, name: 'old' })
    await old.serve(
      defineService('run', { processes: { right: 'read' } }),
      { processes: () => undefined },
      { name: 'run' },
    )
    await until(() => system.internals.member.servers('run').length === 3, 'it is seen')
    assert.equal((await (await system.exec('true')).exit).code, 0)
    await assert.rejects(system.exec('true', { on: 'old' }), {
      message: /findExecutable/,
    })
  })

  it('loses nothing in a pipe whose reader starts late', slow, async () => {
    const bytes = 20_000_000
    const source = await bash(`head -c ${bytes} /dev/zero`, { on: 'm1' })
    const sum = await system.exec('sha256sum', { stdin: source.stdout, on: 'm2' })
    assert.equal((await sum.stdout.text()).slice(0, 64), hash('sha256', Buffer.alloc(bytes)))
  })

  it('waits while its output is not read, and so does its input', slow, async () => {
    const chunk = new Uint8Array(65_536)
    let sent = 0
    let read = 0
    let aheadMax = 0
    async function* input(): AsyncGenerator<Uint8Array> {
      for (; sent < 32 * 1_048_576; sent += chunk.length) yield await Promise.resolve(chunk)
    }
    const program = await system.exec('cat', { stdin: input() })
    await until(() => sent > 1_048_576, 'the first buffers are full')
    for await (const part of program.stdout) {
      read += part.length
      aheadMax = Math.max(aheadMax, sent - read)
      await program.info()
      await program.info()
    }
    assert.equal(read, sent)
    assert.ok(aheadMax < 8 * 1_048_576, `${aheadMax} bytes were on their way`)
  })

  it('gets SIGPIPE when its reader ends early', async () => {
    const yes = await system.exec('yes', { on: 'm1' })
    const head = await system.exec('head', { args: ['-n', '2'], stdin: yes.stdout, on: 'm2' })
    assert.deepEqual([await head.stdout.text(), (await head.exit).code], ['y\ny\n', 0])
    assert.equal((await yes.exit).signal, 'SIGPIPE')
  })

  it('is killed, and fails, if its input breaks off', async () => {
    async function* input(): AsyncGenerator<string> {
      yield await Promise.resolve('half\n')
      throw new Error('the source broke')
    }
    const program = await system.exec('sort', { stdin: input() })
    await assert.rejects(program.exit, /the source broke/)
    assert.equal(await program.stdout.text(), '')
  })

  it('runs at the priority that was asked for', async () => {
    const program = await system.exec('nice', { priority: 'low' })
    assert.equal(Number(await program.stdout.text()), Math.min(19, getPriority() + 10))
  })

  it('has its priority lowered while it runs, together with its children', async () => {
    const program = await bash(`${family}; read go`)
    const output = program.stdout[Symbol.asyncIterator]()
    const line = (await output.next()).value ?? []
    const pids = String(Buffer.from(line)).split(' ').map(Number)
    await program.setPriority('lowest')
    assert.deepEqual(
      pids.map((pid) => getPriority(pid)),
      [19, 19, 19],
    )
    await program.endInput()
    await program.exit
  })

  it('is ended at its time limit, even if it is suspended', slow, async () => {
    const program = await bash('kill -STOP $$; sleep 600', { timeoutMs: 200 })
    assert.equal((await program.exit).limit, 'time')
  })

  it('reports its end while its output is unread, and keeps that output', { ...slow, timeout: 60_000 }, async () => {
    const program = await system.exec('yes', { timeoutMs: 1_000 })
    assert.equal((await program.exit).limit, 'time')
    assert.match(await program.stdout.text(), /^[y\n]*$/)
  })

  it('does not delay the close of its member with unread output', { ...slow, timeout: 60_000 }, async () => {
    await using own = await join({ home: sandbox.home, name: 'own' })
    const program = await own.exec('yes', { on: 'own', timeoutMs: 1_000 })
    await program.exit
    await own.close({ timeoutMs: 600_000 })
  })

  it('is killed when a child of it takes too much memory, and not below the limit', slow, async () => {
    const hog = 'const kept = Buffer.alloc(150e6, 1); setInterval(() => kept, 1e3)'
    const program = await bash(`"${process.execPath}" -e '${hog}'; exit 0`, { memoryMegabytesMax: 100 })
    assert.deepEqual(await program.exit, { code: undefined, signal: 'SIGKILL', limit: 'memory' })
    const modest = await system.exec('sleep', { args: ['0.5'], memoryMegabytesMax: 100, timeoutMs: 600_000 })
    assert.deepEqual(await modest.exit, { code: 0, signal: undefined })
  })

  it('takes its children with it when it ends', async () => {
    const pids = (await (await bash(family)).stdout.text()).split(' ').map(Number)
    assert.equal(pids.length, 3)
    await until(() => !pids.some(isAlive), 'all are gone')
  })
})
