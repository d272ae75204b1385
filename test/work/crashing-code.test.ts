/** Code that kills its process is set aside after five crashes, and the server that is restarted then stays up. */
import assert from 'node:assert/strict'
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import process from 'node:process'
import { describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { z } from 'zod'
import { crashedObjectProblems } from '../../src/admin/problems/work-problems.ts'
import { defineService, defineWork, join } from '../../src/cardumen.ts'
import { furtherVariant } from '../support/effort.ts'
import { eventually } from '../support/eventually.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

const program = fileURLToPath(new URL('./fixtures/crashing-server.ts', import.meta.url))
const command = fileURLToPath(new URL('../../bin/cardumen.js', import.meta.url))
const Room = defineService(
  'room',
  { ping: {}, openSlowly: {}, open: {}, tidy: {}, count: { output: z.number(), reads: true } },
  { state: z.object({}) },
)
const shop = defineWork<{ order(): void }>('shop')
const patiently = { timeoutMs: 120_000 }

/** Restarts the server after each crash. */
class Supervisor implements AsyncDisposable {
  crashes = 0
  #child: ChildProcess | undefined
  readonly #ended: Promise<void>

  constructor(...args: string[]) {
    this.#ended = this.#keep(args)
  }

  async #keep(args: readonly string[]): Promise<void> {
    do {
      this.#child = spawn(process.execPath, [program, ...args], { stdio: ['pipe', 'inherit', 'inherit'] })
      await once(this.#child, 'exit')
    } while (this.#child.signalCode === 'SIGKILL' && ++this.crashes < 9)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#child?.stdin?.end()
    await this.#ended
  }
}

async function stageOf(kind: string) {
  const stack = new AsyncDisposableStack()
  const home = stack.use(temporaryFolder()).path
  const system = stack.use(await join({ home, logger: { warn() {}, error() {} } }))
  const room = system.open(Room, '/rooms/big')
  const serve = (stage = 'broken') => new Supervisor(home, kind, stage)
  const assertStaysUp = async (server: Supervisor): Promise<void> => {
    await eventually(() => assert.equal(server.crashes, 5))
    await system.open(Room, '/rooms/other').ping(undefined, patiently)
    assert.equal(server.crashes, 5)
  }
  const followHint = async (): Promise<void> => {
    const [found] = await crashedObjectProblems(system)
    const words = found?.commands.at(-1)?.split(' ').slice(1) ?? assert.fail()
    execFileSync(process.execPath, [command, ...words], { env: { ...process.env, CARDUMEN_HOME: home }, stdio: 'pipe' })
    assert.deepEqual(await crashedObjectProblems(system), [])
  }
  return Object.assign(stack, { system, room, serve, assertStaysUp, followHint })
}

describe('code that crashes its process', furtherVariant, () => {
  it('is set aside in an alarm, unlike its neighbour, and can be retried', async () => {
    await using stage = await stageOf('alarm')
    const neighbour = stage.system.open(Room, '/rooms/small')
    {
      await using server = stage.serve()
      await neighbour.openSlowly(undefined, patiently)
      await stage.room.open(undefined, patiently)
      await stage.assertStaysUp(server)
      await eventually(async () => assert.equal(await neighbour.count(), 1))
    }
    await using _fixed = stage.serve('fixed')
    assert.equal(await stage.room.count(undefined, patiently), 0)
    await stage.followHint()
    await eventually(async () => assert.equal(await stage.room.count(), 1))
  })

  it('is set aside in a migration, and can be retried', async () => {
    await using stage = await stageOf('migration')
    {
      await using _first = stage.serve('first')
      await stage.room.tidy(undefined, patiently)
    }
    {
      await using server = stage.serve()
      await assert.rejects(stage.room.count(undefined, patiently), { code: 'member-died' })
      await assert.rejects(stage.room.count(undefined, patiently), { code: 'state-refused', message: /set aside/ })
      await stage.assertStaysUp(server)
    }
    await using _fixed = stage.serve('fixed')
    await stage.followHint()
    assert.equal(await stage.room.count(undefined, patiently), 1)
  })

  it('is given up in a transaction', async () => {
    await using stage = await stageOf('handler')
    await using server = stage.serve()
    const read = stage.system.transaction((objects) => objects.open(Room, '/rooms/big').count(), patiently)
    await assert.rejects(read, { code: 'member-died', message: /5 owners have died/ })
    await stage.assertStaysUp(server)
  })

  for (const kind of ['undo', 'failure handler'])
    it(`is stopped in the ${kind} of a run`, async () => {
      await using stage = await stageOf(kind)
      await using server = stage.serve()
      await stage.system.open(shop).order.start()
      await stage.assertStaysUp(server)
      await eventually(async () =>
        assert.equal((await Array.fromAsync(stage.system.runs.list({ state: 'stopped' }))).length, 1),
      )
    })
})
