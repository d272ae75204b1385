/** The hints of `status` that could do harm, without a lab: state folders stand for accounts. `status.test.ts` follows all hints. */
import assert from 'node:assert/strict'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import type { Problem, ProblemKind } from '../../src/admin/problems/system-problem.ts'
import { userName } from '../../src/os/user-name.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { eventually } from '../support/eventually.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'

describe('in a pool with --multi-user', needsPostgres, () => {
  const stack = new AsyncDisposableStack()
  let pool: Sandbox
  let ben: Sandbox

  async function run(account: Sandbox, line: string, CARDUMEN_PERSON = 'ben') {
    const ended = await account.run(line.split(' ').slice(1), { env: { CARDUMEN_PERSON } })
    assert.equal(ended.code, 0, ended.stderr)
    return ended
  }

  async function problemOf(account: Sandbox, kind: ProblemKind, person?: string): Promise<Problem | undefined> {
    const { stdout } = await run(account, 'cardumen status --json', person)
    return (JSON.parse(stdout) as { problems: Problem[] }).problems.find((each) => each.kind === kind)
  }

  const awaited = (...query: Parameters<typeof problemOf>): Promise<Problem> =>
    eventually(async () => {
      const found = await problemOf(...query)
      if (found !== undefined) return found
      // A death shows only when the lease has ended, and each look costs CPU.
      await delay(2_000)
      assert.fail(`There is no ${query[1]}.`)
    })

  before(async () => {
    const engine = stack.use(await TestPostgres.start()).newSystem()
    pool = stack.use(new Sandbox())
    ben = stack.use(new Sandbox())
    for (const account of [pool, ben]) stack.defer(async () => void (await account.run(['down', '--timeout', '0'])))
    await run(pool, `cardumen join ${engine} --name a --members 1 --multi-user ${pool.folder}/people`)
    await run(ben, `cardumen join ${engine} --name ben --no-start`)
  })
  after(() => stack.disposeAsync())

  it("the commands for a failed program reach only that one, and never a colleague's", async () => {
    for (const person of ['ben', 'ana']) {
      await run(ben, `cardumen exec --detach --name of-${person} false`, person)
      assert.equal((await ben.run(['wait', `of-${person}`])).code, 1)
    }
    const seenByBen = await awaited(ben, 'runs-failed')
    assert.match(seenByBen.why, /^of-ana is a program of ana\./)
    assert.deepEqual(seenByBen.commands, ['cardumen logs ana:of-ana'])
    await run(ben, (await awaited(ben, 'runs-failed', 'ana')).commands.at(-1) ?? '', 'ana')
    assert.partialDeepStrictEqual(await awaited(ben, 'runs-failed'), { count: 1, example: 'of-ben' })
  })

  it("a dead daemon's hint names its host and account, and is a command only there", async () => {
    process.kill(await pool.pidOf('a.m1'), 'SIGKILL')
    const { commands, next } = await awaited(ben, 'member-dead')
    assert.deepEqual(commands, [])
    assert.ok(next.endsWith(`On the host a, as the user ${userName()}, run "cardumen up --members 1".`), next)
    assert.deepEqual((await awaited(pool, 'member-dead')).commands, ['cardumen up --members 1'])
  })

  it("the pool's account restarts its host, and a person's own host lends no real home", async () => {
    await run(pool, 'cardumen up --members 1')
    assert.equal(await problemOf(ben, 'member-dead'), undefined)
    await run(ben, 'cardumen up --members 1')
    const { stdout } = await run(ben, 'cardumen exec --on ben printenv HOME', 'ana')
    assert.match(stdout, /\/(cardumen-files\/home|local-homes)\/ana\n$/)
  })

  it('an account remembers whose it is', async () => {
    await run(ben, 'cardumen up --members 1 --person ana')
    assert.match((await run(ben, 'cardumen exec --on ben printenv HOME', '')).stdout, /\/ana\n$/)
  })
})
