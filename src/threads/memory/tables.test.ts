/** The tables of the arena: rows are taken once, come back, and are seen by every thread. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import { getEnvironmentData, Worker } from 'node:worker_threads'
import { slow } from '../../../test/support/effort.ts'
import { anyCharacter, fc } from '../../../test/support/seeded-properties.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { wait } from '../waiting/wait-table.ts'
import {
  adoptArena,
  arena,
  header,
  nameBytesMax,
  partyNamesAt,
  readText,
  type RowTable,
  takeRow,
  wordsPerRow,
  writeText,
} from './arena.ts'
import {
  addParty,
  forgetPartiesStartedBy,
  parties,
  party,
  partyKind,
  partyState,
  partyText,
  partyWord,
  removeParty,
  self,
  setPartyWord,
} from './parties.ts'
import {
  addPrimitive,
  assertOpen,
  forgetPrimitivesReservedBy,
  isOpen,
  primitive,
  primitiveName,
  primitiveRow,
  primitives,
  publishPrimitive,
  removePrimitive,
} from './primitives.ts'

const options = { name: 'A', kind: partyKind.thread, state: partyState.running, pid: process.pid, threadId: 7 } as const

test('a thread keeps its party, and the main thread is named "main"', () => {
  assert.equal(self(), self())
  assert.equal(partyText(self()), 'the main thread')
})

test('a party that was removed is no longer among the parties', () => {
  const id = addParty(options)
  assert.ok([...parties()].includes(id))
  removeParty(id)
  assert.ok(![...parties()].includes(id))
})

test('the number of a party that ended comes up again only after a hundred others', () => {
  const first = addParty(options)
  removeParty(first)
  for (let other = 0; other < 100; other++) {
    const id = addParty(options)
    assert.notEqual(id, first)
    removeParty(id)
  }
})

test('numbers stay small however many parties there were', () => {
  for (let other = 0; other < 1_000; other++) {
    const id = addParty(options)
    assert.ok(id < 200, `number ${id}`)
    removeParty(id)
  }
})

test('a party beyond the capacity of the table is refused with the limit', () => {
  const taken: number[] = []
  try {
    assert.throws(
      () => {
        for (;;) taken.push(addParty(options))
      },
      (error) => isCardumenError(error, 'capacity-reached') && error.message.includes('1023 threads'),
    )
    assert.equal(new Set(taken).size, taken.length)
  } finally {
    for (const id of taken) removeParty(id)
  }
})

test('a new party in an old row inherits no interrupt', () => {
  const first = addParty(options)
  setPartyWord(first, party.interrupt, 1)
  removeParty(first)
  for (let id = 0; id !== first; removeParty(id)) {
    id = addParty(options)
    assert.equal(partyWord(id, party.interrupt), 0)
  }
})

for (const [what, words] of Object.entries({ party, primitive, wait, header }))
  test(`each word of a ${what} has an index of its own`, () => {
    const offsets = Object.values(words)
    assert.equal(new Set(offsets).size, offsets.length)
    if (what !== 'header') assert.ok(Math.max(...offsets) < wordsPerRow)
  })

test('a party that a dead thread had begun to start is taken back, and no other', () => {
  const starting = { ...options, state: partyState.starting }
  const [begun, running, ofAnother] = [addParty(starting), addParty(starting), addParty(options)]
  setPartyWord(running, party.state, partyState.running)
  forgetPartiesStartedBy(ofAnother)
  assert.ok([begun, running, ofAnother].every((id) => [...parties()].includes(id)))
  forgetPartiesStartedBy(self())
  assert.deepEqual(
    [begun, running, ofAnother].map((id) => [...parties()].includes(id)),
    [false, true, true],
  )
  for (const id of [running, ofAnother]) removeParty(id)
})

test('a primitive that a dead thread was filling is taken back, and no other', () => {
  const [filled, half] = [addPrimitive('lock', 'L1'), addPrimitive('lock', 'L2')]
  publishPrimitive(filled, 'lock')
  const isTaken = ({ index }: { index: number }): boolean => Atomics.load(arena().words, primitiveRow(index)) !== 0
  forgetPrimitivesReservedBy(self() + 1)
  assert.deepEqual([filled, half].map(isTaken), [true, true])
  forgetPrimitivesReservedBy(self())
  assert.deepEqual([filled, half].map(isTaken), [true, false])
  removePrimitive(filled)
})

test('a primitive is passed over until it is published, and named after that', () => {
  const row = addPrimitive('lock', 'L1')
  const isSeen = (): boolean => [...primitives()].some(({ index }) => index === row.index)
  assert.equal(isSeen(), false)
  publishPrimitive(row, 'lock')
  assert.equal(isSeen(), true)
  assert.equal(primitiveName(row.index), 'L1')
  removePrimitive(row)
})

test('a reference to a removed primitive is refused, even after its row is reused', () => {
  const row = addPrimitive('event', undefined)
  publishPrimitive(row, 'event')
  removePrimitive(row)
  assert.equal(isOpen(row), false)
  assert.throws(
    () => assertOpen(row),
    (error) => isCardumenError(error, 'closed'),
  )
  // A second removal does not affect the row's new owner.
  const others = Array.from({ length: 3 }, () => addPrimitive('event', undefined))
  removePrimitive(row)
  for (const other of others) {
    assert.ok(isOpen(other))
    removePrimitive(other)
  }
})

test('a text comes back whole where it fits, and cut where it does not', slow, async () => {
  const at = partyNamesAt
  await fc.assert(
    fc.property(fc.string({ unit: anyCharacter, maxLength: 90 }), (text) => {
      writeText(arena(), at, nameBytesMax, text)
      const read = readText(arena(), at, nameBytesMax)
      const bytes = new TextEncoder().encode(text)
      if (bytes.length <= nameBytesMax - 2) assert.equal(read, new TextDecoder().decode(bytes))
      else assert.ok(new TextEncoder().encode(read).length <= nameBytesMax + 2)
    }),
  )
  writeText(arena(), at, nameBytesMax, '')
})

test('threads that take rows at the same time never take the same one', async () => {
  const words = new Int32Array(new SharedArrayBuffer(16 * 4 * 1_024))
  const table: RowTable = { at: 16, first: 1, rows: 900, rotatingRows: 64, next: 0, high: 1 }
  Atomics.store(words, 0, 1)
  const module = new URL('./fixtures/take-rows.ts', import.meta.url)
  const workers = [1, 2].map((mark) => new Worker(module, { workerData: { words, table, mark } }))
  const taken = await Promise.all(workers.map(async (worker) => (await once(worker, 'message'))[0] as number[]))
  const all = taken.flat()
  assert.equal(new Set(all).size, 800)
  assert.equal(all.length, 800)
  assert.equal(Atomics.load(words, 1), Math.max(...all) + 1)
  assert.equal(takeRow(words, { ...table, rows: 801, high: 2 }, 1), undefined)
})

test('another memory is not taken for the arena of this process', () => {
  const ours = arena()
  assert.equal(adoptArena(ours.buffer), ours)
  assert.throws(
    () => adoptArena(new SharedArrayBuffer(ours.buffer.byteLength)),
    (error) => isCardumenError(error, 'thread-state'),
  )
  assert.equal(getEnvironmentData('cardumen.threads.arena'), ours.buffer)
})

test('the memory of this thread is known as such while other threads change it', async () => {
  const { buffer, words } = arena()
  const count = `const { workerData } = require('node:worker_threads')
    for (;;) Atomics.add(workerData.words, workerData.at, 1)`
  const worker = new Worker(count, { eval: true, workerData: { words, at: header.sequence } })
  const before = Atomics.load(words, header.sequence)
  while (Atomics.load(words, header.sequence) === before) await new Promise(setImmediate)
  for (let look = 0; look < 10_000; look++) assert.equal(adoptArena(structuredClone(buffer)).buffer, buffer)
  await worker.terminate()
  assert.throws(() => adoptArena(new SharedArrayBuffer(buffer.byteLength)), { code: 'thread-state' })
})
