/** What `status --check` lets pass. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { z } from 'zod'
import { defineWork, join } from '../../src/cardumen.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { slow } from '../support/effort.ts'

async function check(box: Sandbox, ...flags: string[]): Promise<unknown[]> {
  const { code, stdout } = await box.run(['status', '--check', '--json', ...flags])
  const { problems } = JSON.parse(stdout) as { problems: { kind: string }[] }
  return [code, ...problems.map(({ kind }) => kind)]
}

it('a tuple that keeps returning is reported until it is released, and fails no check', slow, async () => {
  await using box = new Sandbox()
  await using system = await join({ home: box.home })
  const warnings: string[] = []
  system.internals.member.notices.add((text) => warnings.push(text))
  const space = system.tuples('/spaces/tasks', z.object({}))
  await space.out({})
  for (let take = 0; take < 110; take++) await (await space.in({}))[Symbol.asyncDispose]()
  assert.equal(warnings.filter((text) => text.includes('/spaces/tasks')).length, 1)
  assert.deepEqual(await check(box), [0, 'tuples-returning'])
  await (await space.in({})).release()
  assert.deepEqual(await check(box), [0])
})

it('with --due-only, work that is not due needs no worker', slow, async () => {
  await using box = new Sandbox()
  await using system = await join({ home: box.home })
  await system.schedule('/schedules/leap', '0 0 29 2 *', system.open(defineWork<{ send(): void }>('mail')).send)
  assert.deepEqual([await check(box), await check(box, '--due-only')], [[1, 'schedule-unserved'], [0]])
})
