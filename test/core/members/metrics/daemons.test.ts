/** Real daemons fill the history without being asked. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { joinAsCommand } from '../../../../src/system/node/join.ts'
import { readSeries } from '../../../../src/core/members/metrics/sample-history.ts'
import { readMarks } from '../../../../src/core/members/metrics/history-annotations.ts'
import { samplerKey } from '../../../../src/core/members/metrics/sampler.ts'
import { Sandbox } from '../../../cli/fixtures/sandbox.ts'
import { slow } from '../../../support/effort.ts'
import { until } from '../../../support/until.ts'

test(
  'daemons keep the history: a killed sampler has died, stopped daemons have left, commands have no mark',
  slow,
  async () => {
    await using sandbox = new Sandbox()
    await sandbox.json(['up', '--members', '2'])
    const reader = await joinAsCommand('test', { home: sandbox.home })
    sandbox.use(reader)
    const { engine } = reader.internals.member
    const marks = async (): Promise<readonly string[]> =>
      (await readMarks(engine)).map(({ kind, member }) => `${member} ${kind}`)
    await until(async () => (await engine.get(samplerKey)) !== undefined, 'a daemon samples')
    const address = new TextDecoder().decode((await engine.get(samplerKey))?.value)
    const { id, pid } = reader.members().find((entry) => entry.address === address) ?? assert.fail()
    const other = id === 'm1' ? 'm2' : 'm1'
    process.kill(pid, 'SIGKILL')
    await until(async () => (await marks()).length > 0, 'the death is marked')
    await until(async () => {
      const { points } = await readSeries(engine, Date.now(), 900_000, other)
      return points.some(([, { residentBytes, work }]) => residentBytes > 0 && (work?.engineWrites ?? 0) > 0)
    }, "the other daemon's memory and writes are sampled")
    await sandbox.json(['down'])
    assert.deepEqual(await marks(), [`${other} left`, `${id} died`])
  },
)
