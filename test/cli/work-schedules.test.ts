/** `cardumen work schedules`, against a program that declares a schedule and executes its runs. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { defineWork } from '../../src/cardumen.ts'
import { slow } from '../support/effort.ts'
import { Sandbox } from './fixtures/sandbox.ts'

it('lists, shows, pauses, runs and removes a schedule, also one that has lost its name', slow, async () => {
  await using box = new Sandbox()
  const work = async (words: string, expectedCode = 0): Promise<string> => {
    const { code, stdout, stderr } = await box.run(`work schedules ${words}`.trim().split(' '))
    assert.equal(code, expectedCode, stderr)
    return stdout + stderr
  }
  const system = await box.member('m1')
  const file = join(box.folder, 'report.mjs')
  writeFileSync(file, "export const report = () => 'sent'")
  await system.schedule('/leap', '0 2 29 2 *', system.import<{ report(): string }>(file).report, {
    timeZone: 'Asia/Tokyo',
  })

  assert.match(await work(''), /^\/leap +0 2 29 2 \* +Asia\/Tokyo +report +\d+-02-28T17:00:00Z/m)
  assert.match(
    await work('/leap'),
    /^fires +at 02:00 on day 29 of the month in February \(Asia.Tokyo\)$[^]*^next +\S+, \S+, \S+$/m,
  )
  assert.equal(await work('/leap --pause'), '/leap: paused\n')
  assert.match(await work('/leap'), /^next +paused$/m)
  const { started } = JSON.parse(await work('/leap --run-now --json')) as { started: string }
  assert.equal(await system.runs.get(started).result(), 'sent')
  await work('/leap --resume')
  assert.partialDeepStrictEqual(JSON.parse(await work('--json')), { path: '/leap', isPaused: false })
  assert.match(await work('--pause', 2), /needs the path/)
  assert.match(await work('/leap --pause --run-now', 2), /--pause or --run-now, not both/)
  assert.match(await work('/other --remove', 1), /other/)
  await system.directory.remove('/leap')
  await work('/leap --remove')
  assert.equal(await work(''), 'There are no schedules.\n')
})

it('tells the program that has declared a schedule that it was removed', slow, async () => {
  await using box = new Sandbox()
  const system = await box.member('m1')
  const file = join(box.folder, 'report.mjs')
  writeFileSync(file, "export const report = () => 'sent'")
  const schedule = await system.schedule('/leap', '0 2 29 2 *', system.import<{ report(): string }>(file).report)
  await system.schedules.get('/leap').remove()
  await assert.rejects(schedule.describe(), { code: 'object-unknown' })
  await assert.rejects(schedule.runNow(), { code: 'object-unknown' })
  await assert.rejects(system.schedules.get('/leap').describe(), { code: 'name-unknown' })
})

it(
  'rm and enter deal with the name of a removed schedule, and with a schedule whose name was removed',
  slow,
  async () => {
    await using box = new Sandbox()
    const system = await box.member('m1')
    const { send } = system.open(defineWork<{ send(): void }>('mail'))
    const declare = () => system.schedule('/leap', '0 2 29 2 *', send)
    const schedule = await declare()
    const succeed = async (...args: string[]): Promise<void> => {
      const { code, stderr } = await box.run(args)
      assert.equal(code, 0, stderr)
    }
    await schedule.remove()
    await succeed('rm', '--destroy', '/leap')
    await (await declare()).pause()
    for (const [command, option, isPaused] of [
      ['enter', '--restore', true],
      ['rm', '--destroy', false],
    ] as const) {
      await system.directory.remove('/leap')
      await assert.rejects(declare(), { code: 'name-clash', hint: new RegExp(`"cardumen ${command} ${option} /leap"`) })
      await succeed(command, option, '/leap')
      assert.equal((await (await declare()).describe()).isPaused, isPaused)
    }
  },
)
