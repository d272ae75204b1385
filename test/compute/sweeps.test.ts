/** Sweeps of `exec`, with `wait` and `retry`, on real daemons. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { userInfo } from 'node:os'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { reportsOf } from '../../src/admin/member-reports.ts'
import { slowStepProblems } from '../../src/admin/problems/steps.ts'
import { defineWork, join, step } from '../../src/cardumen.ts'
import { type Detached } from '../../src/compute/detached/inspect.ts'
import { type RunOptions, Sandbox } from '../cli/fixtures/sandbox.ts'
import { slow } from '../support/effort.ts'
import { eventually } from '../support/eventually.ts'
import { until } from '../support/until.ts'

describe('a batch queue', slow, () => {
  let sandbox: Sandbox
  const pathOf = (file: string): string => `${sandbox.folder}/${file}`
  const notes = (file: string): string[] =>
    existsSync(pathOf(file)) ? readFileSync(pathOf(file), 'utf8').trim().split('\n').sort() : []
  const listed = (...args: string[]) => sandbox.json<(Detached & { submitter: string })[]>(['ps', ...args])
  const submit = (name: string, flags: string, script: string, options?: RunOptions) =>
    output(['exec', '-d', '--name', name, ...flags.split(' '), 'sh', '-c', script], 0, options)

  async function output(args: readonly string[], expectedCode = 0, options?: RunOptions): Promise<string> {
    const { code, stdout, stderr } = await sandbox.run(args, options)
    assert.equal(code, expectedCode, stdout + stderr)
    return stdout + stderr
  }

  before(async () => {
    sandbox = new Sandbox()
    await output(['up', '--members', '2'])
  })
  after(() => sandbox[Symbol.asyncDispose]())

  it('retries items, keeps their logs and codes, and repeats only those that have failed', async () => {
    await submit('some', '-n 3 --retries 1', 'echo "item {}"; echo {} >> some; [ {} = 1 -o -e fixed ] || exit 1{}')
    assert.match(await output(['wait', 'some'], 12), /1 of 3 done, 2 failed/)
    assert.match(await output(['logs', 'some/3']), /item 3.*exited with 13.*Retry 1 of 1.*item 3/s)
    const rows = await listed('some')
    assert.equal(rows.map(({ name, exitCode }) => `${name}:${exitCode}`).join(' '), 'some:12 some/2:12 some/3:13')
    assert.ok(rows.every(({ submitter }) => submitter.startsWith(`${userInfo().username}@`)))
    assert.doesNotMatch(await output(['work', 'runs']), /owe/)
    await output(['retry', 'some/2'], 2)
    writeFileSync(pathOf('fixed'), '')
    assert.match(await output(['retry', 'some', '--wait']), /3 of 3 done/)
    assert.match(await output(['retry', 'some']), /nothing to repeat/)
    assert.equal(notes('some').join(''), '1222333')
    await submit('some', '-n 2', 'echo {} >> again')
    await output(['wait', 'some'])
    assert.deepEqual(notes('again'), ['1', '2'])
    const gone = await sandbox.run(['logs', 'some/3'])
    assert.notEqual(gone.code, 0, gone.stdout)
  })

  it('resumes a frozen program that then succeeds at once', async () => {
    await submit('brief', '--retries 0', '[ -e thawed ] || sleep 600')
    await output(['freeze', 'brief'])
    writeFileSync(pathOf('thawed'), '')
    await output(['freeze', 'brief', '--undo'])
    await output(['wait', 'brief'])
  })

  it("passes lines as they are, and the caller's variables", async () => {
    const lines = ["a $& 'b' {}", ...['x', 'y', 'z'].map((letter) => letter.repeat(25_000))]
    const options = { input: lines.join('\r\n\n'), env: { MINE: 'kept' } }
    const script = 'echo "$CARDUMEN_ITEM $MINE $0" > line$CARDUMEN_ITEM'
    const assertWritten = (): void => {
      for (const [index, line] of lines.entries())
        assert.deepEqual(notes(`line${index + 1}`), [`${index + 1} kept ${line}`])
      for (const index of lines.keys()) rmSync(pathOf(`line${index + 1}`))
    }
    await submit('lines', '--lines -', script, options)
    await output(['wait', 'lines'])
    assertWritten()
    await output(['exec', '--lines', '-', 'sh', '-c', script], 0, options)
    assertWritten()
    for (const input of ['\n', 'a\0', './a\0./b\0']) await output(['exec', '--lines', '-', 'true'], 2, { input })
  })

  it('takes a long sweep for no problem, and continues a killed one where it was', async () => {
    await submit('killed', '-n 4 --at-once 1', 'echo {} >> killed; [ {} = 1 -o -e go ] || sleep 600')
    await until(() => notes('killed').length === 2, 'the second item runs')
    await using system = await join({ home: sandbox.home })
    const gate = Promise.withResolvers<void>()
    const other = defineWork('other', { hang: () => step('hang', () => gate.promise) })
    await system.serve(other)
    await system.open(other).hang.start()
    // Once the younger step is reported, those of the sweep would be too.
    const slowSubjects = await eventually(async () => {
      const problems = slowStepProblems(await reportsOf(system), Date.now() + 86_400_000)
      assert.notEqual(problems.length, 0)
      return problems.map(({ subject }) => subject)
    }).finally(gate.resolve)
    assert.deepEqual(slowSubjects, ['hang'])
    await output(['retry', 'killed'], 1)
    await output(['freeze', 'killed'], 2)
    await output(['kill', 'killed'])
    await output(['wait', 'killed'], 143)
    writeFileSync(pathOf('go'), '')
    await output(['retry', 'killed', '--wait'])
    assert.equal(notes('killed').join(''), '12234')
  })

  it('gives the code of a single program and of a time limit, and takes the name of no other program', async () => {
    await submit('one/1', '--retries 0', 'echo ran >> one; exit 7')
    await output(['wait', 'one/1'], 7)
    await submit('one', '-n 2 --timeout 50ms', 'sleep 600')
    await output(['wait', 'one'], 1)
    await output(['wait', 'one/2', 'one/1'], 124)
    await output(['retry', 'one/1', '--wait'], 7)
    assert.equal(notes('one').length, 2)
  })

  it('refuses a sweep that no host can start', async () => {
    writeFileSync(pathOf('broken'), '#!/no/such/interpreter', { mode: 0o755 })
    assert.match(await output(['exec', '-d', '--name', 'broken', '-n', '9', './broken'], 127), /interpreter/)
    assert.deepEqual(await listed(), [])
  })

  it('gives the children of a script the time to stop, and no more', async () => {
    const saving = `trap 'while kill -0 $PPID; do :; done; sleep 0.2; touch saved; exit' TERM`
    for (const [name, trap, time] of [
      ['saves', saving, '5m'],
      ['deaf', `trap '' TERM`, '100ms'],
    ] as const) {
      writeFileSync(pathOf('child.sh'), `${trap}; touch ${name}; while :; do sleep 1 & wait; done`)
      await submit(name, `--stop-timeout ${time}`, 'sh child.sh; echo finished')
      await until(() => existsSync(pathOf(name)), 'the child runs')
      await output(['kill', name])
    }
    assert.ok(existsSync(pathOf('saved')))
  })

  it('repeats only the items of a daemon that dies, even if that daemon owns the sweep', async () => {
    const script = 'echo {} >> dead; until [ {} -le 3 -o -e over ]; do sleep 0.05; done'
    await submit('dead', '-n 8 --at-once 2', script)
    await until(() => notes('dead').length === 5, 'three items have ended, and two run')
    const { member } = await sandbox.json<{ member: string }>(['work', 'runs', 'dead'])
    const pid = await sandbox.pidOf(member)
    const attached = output(['exec', '-n', '6', '--retries', '1', 'sh', '-c', script.replace('dead', 'attached')])
    await until(() => notes('attached').length === 6, 'the attached runs have begun')
    process.kill(pid, 'SIGKILL')
    writeFileSync(pathOf('over'), '')
    await attached
    assert.match(await output(['wait', 'dead']), /8 of 8 done/)
    assert.match(notes('dead').join(''), /^12344?55?678$/)
  })
})
