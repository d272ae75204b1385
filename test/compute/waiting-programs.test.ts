/** Programs that wait for each other, reservations of attached programs, and what each person has used. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync, writeFileSync } from 'node:fs'
import { after, afterEach, before, describe, it } from 'node:test'
import { join, type System } from '../../src/cardumen.ts'
import { type Detached, findDetached, listDetached } from '../../src/compute/detached/inspect.ts'
import { readLedger } from '../../src/compute/pool/client.ts'
import { isAlive, Sandbox } from '../cli/fixtures/sandbox.ts'
import { slow } from '../support/effort.ts'
import { eventually } from '../support/eventually.ts'
import { until } from '../support/until.ts'

describe('programs that wait', () => {
  let sandbox: Sandbox
  let system: System
  const ledger = () => readLedger(system.internals.member.engine)
  const touch = (name: string) => writeFileSync(`${sandbox.folder}/${name}`, '')
  const untilFile = (name: string) => `until [ -e ${name} ]; do sleep 0.1; done`

  async function cardumen(line: string, expectedCode = 0, ...more: string[]): Promise<string> {
    const { code, stdout, stderr } = await sandbox.run([...line.split(' '), ...more])
    assert.equal(code, expectedCode, stdout + stderr)
    return stdout + stderr
  }

  function submit(nameAndFlags: string, script = 'exec sleep 600'): Promise<string> {
    return cardumen(`exec -d --name ${nameAndFlags} -- sh -c`, 0, script)
  }

  function reach(name: string, state: string): Promise<Detached> {
    return eventually(async () => {
      const found = await findDetached(system, name)
      assert.ok(found?.state === state, `${name} is ${found?.state}: ${found?.reason}`)
      return found
    })
  }

  async function attach(state: 'running' | 'waiting') {
    const command = sandbox.start(['exec', '--cores', '4', 'sleep', '600'])
    const exited = once(command, 'exit')
    return await eventually(async () => {
      const found = (await listDetached(system, false)).find((each) => each.program.heldFor && each.state === state)
      assert.ok(found !== undefined && (state === 'waiting' || found.pid !== undefined))
      return { command, exited, name: found.name, pid: found.pid ?? 0 }
    })
  }

  before(async () => {
    sandbox = new Sandbox()
    await sandbox.run('up --members 2 --cores 4 --resource gpu=2'.split(' '), { env: { CUDA_VISIBLE_DEVICES: '5,6' } })
    system = await join({ home: sandbox.home })
    sandbox.use(system)
  })
  afterEach(async () => {
    const runs = (await listDetached(system, false)).map(({ name }) => system.runs.get(name))
    await Promise.all(runs.map((run) => run.cancel()))
    await Promise.allSettled(runs.map((run) => run.result()))
    const { reservations, tickets } = await ledger()
    assert.deepEqual(
      [...reservations, ...tickets, ...(await Array.fromAsync(system.runs.list({ owesUndos: true })))],
      [],
    )
  })
  after(() => sandbox[Symbol.asyncDispose]())

  it('runs a program, a sweep and a gang in order, and reserves nothing meanwhile', async () => {
    await submit('one', untilFile('go'))
    assert.match(await submit('two --after one -n 2', 'test -e go && touch two{}'), /waiting.*starts after one/)
    await submit('three --after two --after one --gang 2', 'test -e two1 -a -e two2')
    // The names of these functions are stored, so they must not change.
    for (const [name, functionName] of Object.entries({ two: 'sweepAfter', three: 'execAfter' }))
      assert.partialDeepStrictEqual(await system.runs.get(name).describe(), { continued: { functionName } })
    assert.deepEqual((await ledger()).reservations, [])
    touch('go')
    await reach('three', 'done')
  })

  it('passes a failure down a pipeline, which can be retried in order', slow, async () => {
    assert.match(await cardumen('exec -d --after typo true', 1), /No detached program is named "typo"/)
    await submit('a', untilFile('fixed'))
    await submit('b --after a -n 2', 'touch b{}')
    await submit('c --after b --timeout 1h', 'test -e b2')
    await submit('cleanup --after-any c', 'true')
    assert.match(await cardumen('freeze c', 2), /starts after b/)
    assert.match(await cardumen('move a', 127), /no other host.*--to m\d/s)
    await cardumen('kill a')
    assert.match(await cardumen('wait b c', 1), /a was cancelled.*b has failed/s)
    await reach('cleanup', 'done')
    assert.match(await submit('late --after a', 'touch b1'), /did not start/)
    assert.ok(!existsSync(`${sandbox.folder}/b1`))
    assert.match(await cardumen('retry c', 1), /cardumen retry b/)
    for (const name of ['a', 'b', 'c']) await cardumen(`retry ${name}`)
    assert.equal((await reach('c', 'waiting')).program.options.timeoutMs, 3_600_000)
    assert.equal((await system.runs.get('c').describe()).deadlineAtMs, undefined)
    touch('fixed')
    await reach('c', 'done')
  })

  it('accepts an executable that a dependency builds, and fails if it has not', slow, async () => {
    await submit('build', `${untilFile('compile')}; cp /bin/true built`)
    for (const rest of ['single ./built', 'ranks --gang 2 ./built', 'typo1 --cores 1 ./biult', 'typo2 -n 2 ./biult'])
      await cardumen(`exec -d --after build --name ${rest}`)
    assert.match(await cardumen('exec -d --after build --cores 99 ./built', 127), /built" needs 99 cores/)
    touch('compile')
    for (const name of ['single', 'ranks']) await reach(name, 'done')
    for (const name of ['typo1', 'typo2']) assert.match((await reach(name, 'failed')).reason ?? '', /does not exist/)
    await cardumen('retry typo2')
    await reach('typo2', 'failed')
  })

  it('remembers a success when its name is reused, and across a restart', slow, async () => {
    await submit('left', untilFile('left'))
    await submit('right', untilFile('right'))
    await submit('both --after left --after right', 'true')
    touch('left')
    await eventually(async () => assert.deepEqual((await reach('both', 'waiting')).after, ['right']))
    await submit('left', 'false')
    await cardumen('down')
    await cardumen('up --members 2')
    touch('right')
    await reach('both', 'done')
  })

  it('gives an attached program its cores and cards, until it ends', async () => {
    const script = 'echo "$CARDUMEN_CORES $CUDA_VISIBLE_DEVICES"; exit 3'
    assert.equal(await cardumen('exec --cores 2 --resource gpu=1 sh -c', 3, script), '2 5\n')
    await eventually(async () => assert.deepEqual((await ledger()).reservations, []))
  })

  it('ends a reservation with its command, and a program with its reservation', slow, async () => {
    const first = await attach('running')
    const impatient = await attach('waiting')
    impatient.command.kill('SIGKILL')
    await reach(impatient.name, 'failed')
    assert.match(await submit('next --cores 1', 'true'), /To start a program at once/)
    assert.match(await cardumen(`freeze ${first.name}`, 2), /attached/)
    first.command.kill('SIGKILL')
    await reach('next', 'done')
    assert.doesNotMatch(await cardumen('status'), /of hold/)
    const second = await attach('running')
    await cardumen(`kill ${second.name}`)
    assert.deepEqual(await second.exited, [137, null])
    await until(() => !isAlive(first.pid) && !isAlive(second.pid), 'the programs have ended')
    assert.match(await cardumen(`retry ${second.name}`, 2), /attached/)
  })

  it('explains a parent that waits for a child only if it holds what the child needs', slow, async () => {
    await submit('parent --cores 2', 'echo $CARDUMEN_RESERVATION; exec sleep 600')
    const id = (await ledger()).reservations[0]?.id ?? ''
    await eventually(async () => assert.ok((await cardumen('logs parent')).includes(id)))
    const waitInParent = (name: string) =>
      once(sandbox.start(['wait', name], { env: { CARDUMEN_RESERVATION: id } }), 'exit')
    const declared = (count: number) =>
      eventually(async () =>
        assert.equal((await system.internals.member.engine.list('pool/waits/')).entries.length, count),
      )
    await submit('other --cores 2')
    await submit('small --cores 2', 'true')
    const patient = waitInParent('small')
    await declared(1)
    assert.match(await cardumen('waits'), /Found no deadlock/)
    await cardumen('kill other')
    await patient
    await submit('large --cores 3 -n 2')
    await submit('child --after large')
    const stuck = waitInParent('child')
    await declared(1)
    assert.match(await cardumen('waits', 1), /parent holds 2 cores and waits for child/)
    assert.match(await cardumen('ps parent --json'), /Suspected deadlock.*--after/)
    assert.match(await cardumen('status --check', 1), /Stuck: 1 detached program.*parent holds 2 cores/s)
    await cardumen('kill child')
    await stuck
    await cardumen('waits')
  })

  it('adds up what a person holds and has reserved, over all starts', slow, async () => {
    const gpuMsOf = async (name: string, state: string) => (await reach(name, state)).used?.gpuMs ?? 0
    await submit('twice --resource gpu --retries 1', 'sleep 0.1; false')
    assert.ok((await gpuMsOf('twice', 'failed')) > ((await reach('twice', 'failed')).durationMs ?? Infinity))
    await submit('many --resource gpu -n 5')
    for (const name of ['many/1', 'many/2']) await reach(name, 'running')
    const [own] = await sandbox.json<Record<string, unknown>[]>(['ps', '--people'])
    assert.partialDeepStrictEqual(own, { running: 2, waiting: 3, held: { cores: 2, gpu: 2 } })
    assert.ok(Number(own?.['gpuHours']) > 0)
    await cardumen('kill many')
    const ofItems = (await gpuMsOf('many/1', 'cancelled')) + (await gpuMsOf('many/2', 'cancelled'))
    assert.ok(ofItems > 0)
    assert.equal(await gpuMsOf('many', 'cancelled'), ofItems)
  })
})
