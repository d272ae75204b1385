/** A Buffer, a URL and a RegExp on each route. Older rows have a Buffer exactly as a Uint8Array, which stands for those here. */
import assert from 'node:assert/strict'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { it } from 'node:test'
import { defineService, defineTopic, defineWork, step, type System } from 'cardumen'
import { simulate } from 'cardumen/simulate'
import { checkJournals, saveJournal, testRun } from 'cardumen/testing'
import { z } from 'zod'
import { encode } from '../../src/base/codec/codec.ts'
import { capabilitiesIn } from '../../src/gateway/boundary.ts'
import { plain } from '../../src/core/node/local/plain-value.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

const { path: folder } = temporaryFolder()
const value = {
  file: Buffer.from('hi'),
  bytes: Uint8Array.of(1),
  url: new URL('https://a.test/?b'),
  pattern: /a\/b/giu,
}
const Echo = defineService('echo', { echo: { input: z.unknown(), output: z.unknown() } })
const Box = defineService(
  'box',
  { swap: { input: z.unknown(), output: z.unknown() } },
  { state: z.object({ held: z.unknown().default(0) }) },
)
const work = defineWork('values', {
  echo: (given: unknown) => given,
  async relay(given: unknown): Promise<unknown> {
    const kept = await step('keep', () => given)
    await step.sleep('rest', 60_000)
    return [await step.call('child', work.echo, kept), await step.receive('more', z.unknown())]
  },
})

function play(name: string, director: (system: System) => Promise<void>): void {
  it(name, async () => {
    await simulate({ members: 2, seeds: 1, faults: [], shrink: false, program: () => undefined }, async (world) => {
      await world.on('m1', async (system) => {
        await system.serve(work)
        await system.serve(Echo, { echo: (given) => given }, { name: 'echo' })
        await system.serve(Box, {
          swap(given, { state }) {
            const { held } = state
            state.held = given
            return held
          },
        })
      })
      await world.on('m2', director)
    })
  })
}

play('values keep their class in calls, runs, messages, objects and topics', async (system) => {
  assert.deepEqual(await system.open(Echo).echo(value), value)
  for (const given of [value, Buffer.alloc(70_000)]) {
    const run = await system.open(work).relay.start(given)
    await run.send('more', given)
    assert.deepEqual(await run.result(), [given, given])
  }
  const box = system.open(Box, '/boxes/a')
  await box.swap(value)
  assert.deepEqual(await box.swap(0), value)
  const topic = defineTopic('values', z.unknown())
  await system.publish(topic, value)
  for await (const message of system.readTopic(topic, { after: 0 })) return assert.deepEqual(message.value, value)
})

play('a start or a keyed call with a Buffer repeats one with the same plain bytes', async (system) => {
  // At the second size, only the mark makes the argument too large for its row.
  for (const size of [5, 65_531, 70_000]) {
    const echo = system.open(work).echo.with({ key: `echo-${size}` })
    await echo(new Uint8Array(size))
    assert.deepEqual(await echo(Buffer.alloc(size)), new Uint8Array(size))
    await assert.rejects(echo(Buffer.alloc(size, 1)), { code: 'run-exists' })
    const reversed = system.open(work).echo.with({ key: `reversed-${size}` })
    await reversed(Buffer.alloc(size))
    assert.deepEqual(await reversed(new Uint8Array(size)), Buffer.alloc(size))
  }
  const box = system.open(Box, '/boxes/a')
  for (const bytes of [Uint8Array.of(1), Buffer.of(1)]) assert.equal(await box.swap(bytes, { key: 'once' }), 0)
})

play('a gateway finds a capability before a large Buffer', async (system) => {
  const body = encode([system.directory.capability, Buffer.alloc(70_000)])
  assert.notDeepEqual([...capabilitiesIn(body)], [])
})

it('a journal matches items that were plain bytes, or could not be encoded', async () => {
  const over = (items: readonly unknown[]) =>
    defineWork('items', { each: () => step.map('item', items, () => 1).then(() => step.receive('end', z.unknown())) })
  const run = testRun(over([Uint8Array.of(1), new URLSearchParams()]).each)
  await run.skip()
  const path = join(folder, 'items.json')
  await saveJournal(run, path)
  // Older entries repeat the hash for an item that could not be encoded.
  const aged = (_: string, part: { name?: string; hash?: number } | null): unknown =>
    part?.name === 'item.1' ? { ...part, item: part.hash } : part
  await writeFile(path, JSON.stringify(JSON.parse(await readFile(path, 'utf8'), aged)))
  await checkJournals(folder, over([Buffer.of(1), value.url]))
  await assert.rejects(checkJournals(folder, over([Buffer.of(2), value.url])))
})

it('testRun keeps the values, and tools show them as texts', async () => {
  assert.deepEqual(await testRun(() => step('keep', () => value)).result(), value)
  assert.deepEqual(plain(value, false), { file: 'aGk=', bytes: 'AQ==', url: value.url.href, pattern: '/a\\/b/giu' })
})

play('an error shows a text in place of a number as a text', async (system) => {
  for (const given of ['five', '5'] as never[]) {
    const message = new RegExp(`is "${String(given)}";`)
    for (const option of ['attempts', 'delayMs', 'deadlineMs', 'retentionMs', 'priority', 'attemptTimeoutMs'])
      await assert.rejects(
        async () =>
          await system
            .open(work)
            .echo.with({ queue: system.queue('/queues/a'), [option]: given })
            .start(1),
        { message },
        option,
      )
    await assert.rejects(async () => await system.serve(work, { concurrency: given }), { message })
  }
})
