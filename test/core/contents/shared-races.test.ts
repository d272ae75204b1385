/** A writer and a sweep of the same bytes, each stopped before every one of its steps. The store is a map. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { join, type System } from '../../../src/cardumen.ts'
import { concatBytes } from '../../../src/base/bytes.ts'
import { CardumenError } from '../../../src/base/cardumen-error.ts'
import { contentHashes } from '../../../src/core/node/platform/content-folder.ts'
import type { Engine } from '../../../src/platform/engine.ts'
import type { ObjectStore } from '../../../src/platform/object-store.ts'
import { bytesOf } from '../../../src/core/contents/fixtures/stored-files.ts'
import {
  draftLifeMs,
  encodeReference,
  graceMsDefault,
  referenceKey,
  objectRowPrefix,
} from '../../../src/core/contents/interface.ts'
import { SharedStore } from '../../../src/core/contents/shared-store.ts'
import { temporaryFolder } from '../../support/temporary-folder.ts'
import { sweepLater } from './fixtures/later.ts'

const objects = new Map<string, Uint8Array[]>()
const memory: ObjectStore = {
  name: 's3://memory',
  partBytes: 1_048_576,
  put: async (object, bytes) => void objects.set(object, [bytes]),
  beginUpload: async () => 'upload',
  async putPart(object, _, index, bytes) {
    objects.set(object, Object.assign(objects.get(object) ?? [], { [index]: bytes }))
    return ''
  },
  completeUpload: async () => {},
  read: async (object, offset, sizeBytes) => objects.get(object)?.[offset / memory.partBytes]?.slice(0, sizeBytes),
  remove: async (object) => void objects.delete(object),
}
const small = bytesOf(1_000)
const large = bytesOf(1_100_000)
let system: System

/** The store and the engine, with `before` ahead of each call. */
function party(before: () => Promise<void> | void = () => {}) {
  const { member } = system.internals
  const guarded = <Target extends object>(target: Target): Target =>
    new Proxy(target, {
      get(_, name) {
        const value: unknown = Reflect.get(target, name)
        if (typeof value !== 'function') return value
        return (...inputs: unknown[]) => Promise.resolve(before()).then(() => value.apply(target, inputs) as unknown)
      },
    })
  const engine: Engine = guarded(member.engine)
  const store = guarded(memory)
  const { clock, crypto } = member
  const shared = new SharedStore({ engine, clock, crypto, hashes: contentHashes, openBucket: async () => store })
  return {
    shared,
    sweep: (laterMs = draftLifeMs) => sweepLater(member, shared, laterMs, engine),
    write(bytes: Uint8Array, holder: string) {
      const hold = encodeReference({ sizeBytes: bytes.length, atMs: 0, isStored: true, isFile: true })
      const rowsOf = ({ digest }: { digest: string }) => ({
        then: [referenceKey(digest, holder), holder].map((key) => ({ kind: 'put', key, value: hold }) as const),
      })
      return bytes === small
        ? shared.addBytes(store, bytes, { rowsOf })
        : shared.add(shared.openUpload(store), [bytes], { rowsOf })
    },
  }
}

/** Runs `round` with a party that runs `meanwhile` before its first step, then before its second, and so on. */
async function atEachStep(
  meanwhile: () => Promise<unknown>,
  round: (stopped: ReturnType<typeof party>) => Promise<void>,
) {
  for (let stop = 0, steps = 1; stop <= steps; stop++) {
    steps = 0
    await round(party(async () => void (steps++ === stop && (await meanwhile()))))
    for (const holder of ['first', 'second']) await system.internals.member.engine.delete(holder)
    await party().sweep()
    assert.deepEqual(
      [...objects.keys()].filter((name) => !name.startsWith('cardumen-')),
      [],
      `at step ${stop}`,
    )
    assert.deepEqual((await system.internals.member.engine.list(objectRowPrefix)).entries, [])
  }
}

async function assertReadable(bytes: Uint8Array, { shared } = party()): Promise<void> {
  const location = await shared.locate(await contentHashes.digestOf(bytes))
  assert.ok(location !== undefined)
  assert.equal(Buffer.compare(concatBytes(await Array.fromAsync(shared.blocks(location))), bytes), 0)
}

async function leaveUnheld(bytes: Uint8Array): Promise<void> {
  await party().write(bytes, 'first')
  await system.internals.member.engine.delete('first')
}

describe('in a shared store', () => {
  const folder = temporaryFolder()
  before(async () => {
    system = await join({ home: folder.path })
    await party().shared.choose(memory.name)
  })
  after(() => system.close())

  for (const [what, bytes] of [
    ['a value', small],
    ['an upload', large],
  ] as const) {
    it(`${what} survives a sweep of the same bytes that was stopped anywhere`, () =>
      atEachStep(
        () => party().write(bytes, 'second'),
        async (stopped) => {
          await leaveUnheld(bytes)
          await stopped.sweep()
          if (await system.internals.member.engine.get('second')) await assertReadable(bytes)
        },
      ))

    it(`${what} whose writer was stopped for a day is either whole or refused`, () =>
      atEachStep(
        () => party().sweep(),
        async (stopped) => {
          await leaveUnheld(bytes)
          const failure = await stopped.write(bytes, 'second').then(
            () => undefined,
            (error: CardumenError) => error.code,
          )
          if (failure === undefined) return await assertReadable(bytes)
          assert.deepEqual([failure, await system.internals.member.engine.get('second')], ['store-failed', undefined])
        },
      ))

    it(`${what} that two write at once is stored once`, () =>
      atEachStep(
        () => party().write(bytes, 'first'),
        async (stopped) => {
          await stopped.write(bytes, 'second')
          await assertReadable(bytes)
          // An object that was replaced waits for the grace.
          await party().sweep(graceMsDefault)
          assert.equal(objects.size, 2)
        },
      ))

    it(`${what} that fails at any step leaves only what a sweep removes`, () =>
      atEachStep(
        () => Promise.reject(new CardumenError('engine-failed', 'It is away.')),
        async (stopped) => {
          await party().write(bytes, 'first')
          await stopped
            .write(bytes, 'second')
            .catch((error: CardumenError) => assert.equal(error.code, 'engine-failed'))
          await assertReadable(bytes)
        },
      ))
  }

  it('a reader follows a content whose object is replaced under it', () =>
    atEachStep(
      () => party().write(large, 'second'),
      async (stopped) => {
        await party().write(large, 'first')
        await assertReadable(large, stopped)
      },
    ))
})
