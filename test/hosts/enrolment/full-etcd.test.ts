/** An etcd that fills up with ended runs: what an operator sees, and how the system continues. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { isCardumenError } from '../../../src/base/cardumen-error.ts'
import type { RunHandle } from '../../../src/cardumen.ts'
import { EtcdInspector, isFilling } from '../../../src/engines/etcd/etcd-inspector.ts'
import { enrolledHost } from '../../../src/core/node/hosts/host-file.ts'
import { slowWithEtcd, startEtcd } from '../../engines/fixtures/etcd.ts'
import { until } from '../../support/until.ts'
import { assertFails, Machine } from './fixtures/machines.ts'

const quotaBytes = 4 * 1_048_576

test('a filling etcd warns, a full one can be seen, and a purge lets the system continue', slowWithEtcd, async () => {
  // etcd counts a write when it commits its batch, which by default holds a tenth of a second of them.
  await using etcd = await startEtcd({ flags: [`--quota-backend-bytes=${quotaBytes}`, '--backend-batch-limit=1'] })
  await using a = new Machine('a')
  const env = { CARDUMEN_ENGINE_PASSWORD: 'of root' }
  await a.output(['init', '--engine', etcd.access('shop').address, ...a.locationArguments(1)], { env })
  const system = await a.member('caller')
  const module = a.write(
    'jobs.mjs',
    `import { step } from 'cardumen'
    export const keep = () => 1
    export const wait = () => step.receive('go', { '~standard': { version: 1, validate: (value) => ({ value }) } })`,
  )
  const jobs = system.import<{ keep(text: string): number; wait(): string }>(pathToFileURL(module))
  const waiting = await jobs.wait.with({ key: 'waiting' }).start()
  let count = 0
  const addJobs = (length: number): Promise<RunHandle[]> =>
    Promise.all(
      Array.from({ length }, () =>
        jobs.keep.with({ key: `job-${count++}`, delayMs: 0 }).start(randomBytes(7_500).toString('hex')),
      ),
    )
  const output = async (words: string): Promise<string> => {
    const { stdout, stderr } = await a.run(words.split(' '))
    return stdout + stderr
  }
  assert.doesNotMatch(await output('status'), /space/)

  using inspector = new EtcdInspector(enrolledHost(a.stateFolder).engine)
  // Each round is on etcd's disk before the next begins, so that none goes far beyond the mark.
  while (!isFilling(await inspector.inspect())) await Promise.all((await addJobs(4)).map((job) => job.result()))
  assert.match(await output('status'), /running out of space: .* of 4\.2 MB \([789]\d %\)/)
  assert.match(await output('doctor'), /warn {2}etcd: .*running out of space/s)
  await until(() => a.log('agent').includes('running out of space'), 'the log warns')
  await a.output(['host', 'ready'])

  await assert.rejects(
    async () => {
      for (;;) await addJobs(4)
    },
    (error) => isCardumenError(error, 'disk-full') && error.hint?.includes('--purge') === true,
  )
  await until(async () => (await a.run(['host', 'ready'])).code === 1, 'the host is not ready')
  assert.match(await output('host ready'), /not ready: etcd is out of space/)
  assert.match(a.log('agent'), /etcd is out of space/)
  assert.match(await a.output(['status']), /a\.m1 .*etcd is out of space/s)
  assert.match(await a.output(['work', 'runs', '--state', 'done']), /job-0 +keep +done/)
  assert.match(await a.output(['work', 'runs', 'waiting']), /state +waiting/)
  assert.match(await output('doctor'), /fail {2}etcd: .*out of space/s)

  await assertFails(a.run(['work', 'runs', '--yes', '--purge', '--prefix', 'job-1']), /only the user "root"/)
  assert.match(await a.output(['work', 'runs', '--yes', '--purge'], { env }), /^Purged \d+ runs/)
  await until(async () => (await a.run(['host', 'ready'])).code === 0, 'the host is ready')
  assert.doesNotMatch(await output('status'), /space/)
  await waiting.send('go', 'on')
  assert.equal(await waiting.result(), 'on')
  await until(async () => {
    const states = (await Array.fromAsync(system.runs.list())).map(({ state }) => state)
    return states.every((state) => state === 'done')
  }, 'the jobs that had to wait are done')
  await assert.rejects(system.runs.get('job-0').describe(), { code: 'run-unknown' })
})
