/** A real process that only calls, and gets no CPU between its requests. `src/system/callers.test.ts` has the finer cases. */
import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { describe, it } from 'node:test'
import { Surveyor } from '../../../src/admin/problems/problem-survey.ts'
import { memberId } from '../../../src/base/identifiers.ts'
import { join } from '../../../src/cardumen.ts'
import { MemberService, memberServiceName } from '../../../src/core/members/status/interface.ts'
import { slow } from '../../support/effort.ts'
import { needsPostgres, TestPostgres } from '../../support/postgres.ts'
import { temporaryFolder } from '../../support/temporary-folder.ts'
import { until } from '../../support/until.ts'
import { shop } from './fixtures/rejoining-services.ts'

async function assertHarmless(engine: string): Promise<void> {
  using home = temporaryFolder()
  const options = { home: home.path, engine }
  await using system = await join(options)
  const web = fork(new URL('./fixtures/calling-member.ts', import.meta.url), [JSON.stringify(options)], {
    silent: true,
  })
  using _ = { [Symbol.dispose]: () => void web.kill('SIGKILL') }
  const isMember = (): boolean => system.members().some(({ id }) => id === 'web')
  const assertNoProblem = async (): Promise<void> => {
    const { problems } = await new Surveyor(system.stateFolder, system).survey()
    assert.deepEqual(
      problems.filter(({ subject }) => subject === 'web'),
      [],
    )
  }
  await once(web, 'message')
  await system.open(MemberService, memberServiceName(memberId('web'))).measure({ isRecorded: true })

  web.kill('SIGSTOP')
  await system.serve(shop)
  await system.files.put('/report', 'stored')
  assert.ok(isMember(), 'the worker has waited for the end of its lease')
  await assertNoProblem()
  await until(() => !isMember())
  await assertNoProblem()

  web.send('request')
  web.kill('SIGCONT')
  assert.deepEqual((await once(web, 'message'))[0], ['shipped 42', true, 'stored', 4])
}

describe('a frozen caller holds up no worker, is not a problem, and answers its next request', slow, () => {
  it('on SQLite', () => assertHarmless(''))

  it('on PostgreSQL', needsPostgres, async () => {
    await using postgres = await TestPostgres.start()
    await assertHarmless(postgres.url)
  })
})
