/** The lab between live members: its algorithms over real sockets, `run` in a program, and the command's processes. */
import assert from 'node:assert/strict'
import type { ChildProcess } from 'node:child_process'
import { mkdtempSync, readdirSync } from 'node:fs'
import { join as joinPath } from 'node:path'
import { after, describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { memberOf } from '../../src/base/identifiers.ts'
import { join, type System } from '../../src/cardumen.ts'
import { protocol } from '../../src/lab.ts'
import { conduct } from '../../src/lab/live/conductor.ts'
import { machine as counter } from '../../src/lab/live/fixtures/counter.ts'
import { takePart } from '../../src/lab/live/live-member.ts'
import { variantOf } from '../../src/lab/protocol/variant.ts'
import { subjects } from '../../src/lab/subjects.ts'
import { openDisk } from '../../src/core/node/platform/folder-disk.ts'
import { type Ended, ended, isAlive, Sandbox } from '../cli/fixtures/sandbox.ts'
import { sample, slow } from '../support/effort.ts'
import { until } from '../support/until.ts'

const counterFile = fileURLToPath(import.meta.resolve('../../src/lab/live/fixtures/counter.ts'))
/** On a starved machine, the proposers of Paxos and the candidates of Raft overtake each other for many rounds. */
const quietMs = 240_000

describe('over real links', { ...slow, concurrency: 3 }, () => {
  const sandbox = new Sandbox()
  const joined = new Map<string, Promise<System>>()
  after(() => sandbox[Symbol.asyncDispose]())

  function member(name: string): Promise<System> {
    const joinNow = async (): Promise<System> => {
      const system = await join({ home: sandbox.home, name, leaseTtlMs: 120_000 })
      sandbox.use(system)
      return system
    }
    return joined.getOrInsertComputed(name, () => joinNow())
  }

  for (const algorithm of subjects.flatMap(({ algorithms }) => sample(algorithms)))
    it(`${algorithm.name} keeps its claims`, async () => {
      // Without this claim, a stall of the machine could use up the time of an algorithm that has no clients.
      let hasActed = false
      const acts = { name: 'acts', eventually: () => (hasActed ? undefined : 'nothing happened') }
      const variant = variantOf({ ...algorithm, claims: [...(algorithm.claims ?? []), acts] })
      const disk = await openDisk(joinPath(sandbox.folder, algorithm.name))
      const { violations, waiting, outcomes, messages } = await conduct(await member('conductor'), variant, {
        members: variant.algorithm.members.usual,
        quietMs,
        onEvent: ({ kind }) => (hasActed ||= kind === 'send' || kind === 'outcome'),
        launch: async (setup) => takePart(await member(memberOf(setup.life)), variant, setup, disk),
      })
      assert.deepEqual([violations, waiting], [[], []])
      assert.ok(outcomes.length + Object.keys(messages).length > 0, 'nothing happened')
    })
})

describe('run(system)', slow, () => {
  it("runs a program's own machine through a crash, and leaves the system as it was", async () => {
    await using sandbox = new Sandbox()
    await using system = await join({ home: sandbox.home })
    const kinds = new Set<string>()
    await protocol({ machine: counter }).run(system, { kill: 'm1', quietMs, onEvent: ({ kind }) => kinds.add(kind) })
    assert.deepEqual(kinds, new Set(['call', 'persist', 'send', 'outcome', 'crashed', 'restarted']))
    const broken = protocol({ machine: counter, step: () => void Math.random() })
    await assert.rejects(broken.run(system, { quietMs }), { code: 'rule-broken', message: /Math\.random/ })
    const claims = [{ name: 'never', atEnd: () => 'it ended' }]
    await assert.rejects(protocol({ machine: counter, claims }).run(system), {
      code: 'claim-broken',
      message: /"never"/,
    })
    await until(() => system.members().length === 1, 'the members have left')
    assert.ok(!readdirSync(system.stateFolder).some((name) => name.startsWith('lab-')))
  })
})

describe('cardumen lab', slow, () => {
  const stuck = ['ricart-agrawala', '--members', '2', '--live', '--break', 'ignore-crash', '--kill', 'm1']

  /** Fails if the command leaves a process or a file behind. */
  async function lab(
    args: readonly string[],
    afterKill?: (command: ChildProcess, pids: number[]) => void,
  ): Promise<Ended> {
    await using sandbox = new Sandbox()
    const temporary = mkdtempSync(joinPath(sandbox.folder, 't'))
    const command = sandbox.start(['lab', ...args], { env: { TMPDIR: temporary, XDG_RUNTIME_DIR: temporary } })
    const end = ended(command)
    let shown = ''
    command.stdout?.on('data', (chunk) => (shown += String(chunk)))
    const pids = (): number[] => shown.match(/(?<=process(?:es:[ \d]*)? )\d+/g)?.map(Number) ?? []
    if (afterKill !== undefined) await until(() => shown.includes('kill -9'), 'm1 is killed')
    afterKill?.(command, pids())
    await end
    assert.deepEqual(pids().filter(isAlive), [])
    assert.deepEqual(
      readdirSync(temporary).filter((name) => /^cardumen-(lab-|[\da-f]{16})/.test(name)),
      [],
    )
    return await end
  }

  it('prints the messages, delay and order of five processes', async () => {
    const { code, stdout, stderr } = await lab(['ricart-agrawala'])
    assert.deepEqual([code, stderr], [0, ''])
    assert.match(stdout, /^ricart-agrawala between 5 processes:( \d+){5}\n/)
    assert.match(stdout, /\nmessages +120: 60 REQUEST, 60 REPLY\ndelay +enter: .*\norder +entered:( m\d){15}\n/)
    assert.match(stdout, /\nholds +exclusion/)
  })

  it("kills a process of a user's machine, which recovers from its disk", async () => {
    const { code, stdout, stderr } = await lab([counterFile, '--kill', 'm2', '--verbose'])
    assert.deepEqual([code, stderr], [0, ''])
    const records = /m2 {2}kill -9 \d+[^]*m2 {2}starts again as process \d+, with (\d) record/.exec(stdout)?.[1]
    assert.ok(stdout.includes(`m2  = ${Number(records) + 3}\n`), stdout)
  })

  it('prints JSON', async () => {
    const { stdout } = await lab([counterFile, '--json'])
    assert.partialDeepStrictEqual(JSON.parse(stdout), { algorithm: 'counter', holds: true, records: 6 })
  })

  it('ends cleanly on Ctrl-C', async () => {
    const { code, stderr } = await lab(stuck, (command) => command.kill('SIGINT'))
    assert.equal(code, 130)
    assert.match(stderr, /^Planted bug: .*\n$/)
  })

  it('fails if one of its processes is killed from outside', async () => {
    const { code, stderr } = await lab(stuck, (_, [, pid]) => process.kill(pid ?? assert.fail('no pid'), 'SIGKILL'))
    assert.equal(code, 1)
    assert.match(stderr, /The process of m2 ended during the run, with SIGKILL/)
  })
})
