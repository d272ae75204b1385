/** `cardumen work queues`, against a member that executes the jobs. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { defineWork } from '../../src/cardumen.ts'
import { onlyIf, slow } from '../support/effort.ts'
import { Sandbox } from './fixtures/sandbox.ts'

it('lists, shows, pauses and resumes queues, and retries and cancels their jobs', slow, async () => {
  await using box = new Sandbox()
  const queues = async (words: string, expectedCode = 0): Promise<string> => {
    const { code, stdout, stderr } = await box.run(['work', 'queues', ...words.split(' ').filter(Boolean)])
    assert.equal(code, expectedCode, stderr)
    return stdout + stderr
  }
  const system = await box.member('m1')
  const file = join(box.folder, 'mail.mjs')
  writeFileSync(file, `export function send(to) { if (!to) throw new Error('no\\x1b[2J address') }`)
  const queue = system.queue('/q', { concurrency: 2, rate: { calls: 9, perMs: 100 } })
  const { send } = system.import<{ send: (to: string) => void }>(file)
  await assert.rejects((await send.with({ queue, key: 'bad' }).start('')).result())
  await send.with({ queue, key: 'late', delayMs: 86_400_000 }).start('ana')

  assert.match(await queues('/missing --pause', 1), /missing/)
  assert.match(await queues(''), /^PATH.*\n\/q +active +0 +0 +1 +1 +2 at once, 9 per 100 ms\n$/)
  assert.match(await queues('/q --failed'), /^\S+Z +bad +send .*no\\u001b\[2J address\n$/)
  assert.equal(await queues('/q --pause'), '/q: paused\n')
  assert.equal(await queues('/q --retry'), 'bad: retried\n')
  assert.match(await queues('/q'), /^state +paused\nready +1\n/m)
  assert.match(await queues('/q --cancel --json'), /"late","cancelled":true/)
  await queues('/q --resume')
  for (const key of ['bad', 'late']) await assert.rejects(system.runs.get(key).result(), { code: 'cancelled' })
  assert.partialDeepStrictEqual(JSON.parse(await queues('/q --json')), {
    isPaused: false,
    ready: 0,
    waiting: 0,
    owner: 'm1',
  })
  await queues('/q --pause --for 1h')
  assert.match(await queues('/q --count-done'), /^done +0\nresumes +\S+Z$/m)
  await send.with({ queue, key: 'next' }).start('ana')
  assert.match(await queues('/q --empty --dry-run'), /up to 1 job of/)
  assert.equal(await queues('/q --empty --json'), '{"key":"next","cancelled":true}\n')
  assert.equal(await queues('/q --remove bad --remove unknown'), '/q: 1 removed\n')
  assert.match(await queues('/q --clean cancelled --older-than 1h'), /^\/q: 0 removed\nSystem: /)
  assert.match(await queues('/q --clean cancelled --dry-run'), /up to 2 jobs of/)
  assert.match(await queues('/q --clean cancelled'), /^\/q: 2 removed\nSystem: /)
  assert.match(await queues('/q --for 1h', 2), /needs --pause/)
  assert.match(await queues('--pause', 2), /needs the path/)
  assert.match(await queues('/q --pause --cancel', 2), /not both/)
})

it('changes many only after a typed yes', {
  skip: slow.skip || onlyIf(process.platform === 'linux', 'with the script of util-linux').skip,
}, async () => {
  await using box = new Sandbox()
  const system = await box.member('m1')
  const queue = system.queue('/q')
  const { send } = system.open(defineWork('mail', { send: (_: number) => undefined }))
  for (const words of ['queues /q --empty', 'runs --state ready --cancel']) {
    await send.with({ queue }).startMany(Array.from({ length: 11 }, () => 0))
    const unasked = await box.run(['work', ...words.split(' ')])
    assert.match(`${unasked.code} ${unasked.stderr}`, /^1 .*no terminal.* 11 .*add --yes/s)
    for (const [answer, left] of [
      ['-n', 11],
      ['n', 11],
      ['y', 0],
    ] as const) {
      const { stdout } = await box.shell(
        `export -f cardumen; echo ${answer} | SHELL=/bin/bash script -qec 'cardumen work ${words}' /dev/null`,
      )
      assert.match(stdout, /11 .*\[y\/N\]/)
      assert.equal((await queue.describe()).ready, left)
    }
  }
})
