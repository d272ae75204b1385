/** What each policy lets a reader see, and what it costs, on whole members in virtual time. */
import assert from 'node:assert/strict'
import { describe, it, mock } from 'node:test'
import { notQuick } from '../../../../test/support/effort.ts'
import { equalBytes } from '../../../base/bytes.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { toUtf8 } from '../../../base/text.ts'
import { playOnHosts } from '../../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../../simulator/members/world.ts'
import { type Files, pieceBytesMax } from '../interface.ts'
import { pendingChangesMax } from './handle.ts'
import { cacheNames, type OpenFileOptions, transferNames } from './interface.ts'
import { Pieces } from './pieces.ts'

const path = '/a.txt'
const write = { mode: 'write' } as const
const session = { mode: 'write', semantics: 'session' } as const
const delayed = { mode: 'write', writes: 'delayed', delayMs: 5_000, accept: ['late-writes'] } as const
const central = { writes: 'central' } as const

interface Stage {
  readonly world: World
  readonly files: (member: string) => Files
  readonly open: (member: string, options?: OpenFileOptions) => ReturnType<Files['open']>
  /** The current version, as m4 reads it. */
  readonly stored: () => Promise<string>
}

/** The file contains "old" at first, and m1 serves the directory and the files. */
function play(director: (stage: Stage) => Promise<void>): Promise<void> {
  return playOnHosts(async (world) => {
    const files = (member: string): Files => world.system(member).files
    const open: Stage['open'] = (member, options) => files(member).open(path, options)
    await files('m1').put(path, 'old')
    await (await open('m1', { cache: 'none' })).text()
    await director({ world, files, open, stored: () => files('m4').text(path) })
  })
}

describe('UNIX semantics', () => {
  it('show each write to a reader that has the file cached', () =>
    play(async ({ open }) => {
      const [reader, writer] = [await open('m2'), await open('m3', write)]
      assert.equal(await reader.text(), 'old')
      await writer.write(1, 'wl')
      assert.equal(await reader.text(), 'owl')
    }))

  it('keep all of concurrent writes to different ranges, and all concurrent appends', () =>
    play(async ({ open, stored }) => {
      const handles = await Promise.all(['m1', 'm2', 'm3'].map((member) => open(member, write)))
      await Promise.all(handles.map((handle, at) => handle.write(at, `${at}`)))
      await Promise.all(handles.map((handle) => handle.append('+')))
      assert.equal(await stored(), '012+++')
    }))

  it('apply a write to the file of a folder that has replaced theirs, even if the rows have the same version', () =>
    play(async ({ files }) => {
      const others = files('m1')
      for (const name of ['blue', 'green']) await others.mkdir(name)
      await others.transaction((both) => Promise.all([both.put('/blue/f', 'blue'), both.put('/green/f', 'green')]))
      const writer = await files('m2').open('/blue/f', { ...write, ...central })
      await others.move('/blue', '/old')
      await others.move('/green', '/blue')
      await writer.append('+')
      assert.equal(await others.text('/blue/f'), 'green+')
    }))

  it('with maxAgeMs read an old version for that long', () =>
    play(async ({ world, files, open }) => {
      const reader = await open('m2', { maxAgeMs: 5_000, accept: ['stale-reads'] })
      await files('m3').put(path, 'new')
      assert.equal(await reader.text(), 'old')
      await world.sleep(5_000)
      assert.equal(await reader.text(), 'new')
    }))

  it('with delayed writes hide them for the delay, and then store one version', () =>
    play(async ({ world, files, open, stored }) => {
      const writer = await open('m2', delayed)
      for (const digit of '123') await writer.append(digit)
      await files('m3').put(path, 'new')
      assert.deepEqual([await writer.text(), await stored()], ['new123', 'new'])
      await world.sleep(6_000)
      assert.equal(await stored(), 'new123')
    }))

  it('with writes on close hide them until a flush, and lose the later ones in a crash', () =>
    play(async ({ world, open, stored }) => {
      const writer = await open('m2', { ...write, writes: 'on-close', accept: ['late-writes'] })
      await writer.append('1')
      await world.sleep(10_000)
      assert.equal(await stored(), 'old')
      await writer.flush()
      await writer.append('2')
      world.crash('m2')
      await world.sleep(20_000)
      assert.equal(await stored(), 'old1')
    }))

  for (const [executed, expected] of [
    ['no', 'old+'],
    ['unknown', 'old'],
  ] as const)
    it(`report a delayed write that failed with executed "${executed}", and then leave "${expected}"`, () =>
      play(async ({ world, files, open, stored }) => {
        const writer = await open('m2', delayed)
        const failure = new CardumenError('disk-full', 'No room.', { executed })
        mock.method(files('m2').withoutHashing(), 'put', () => Promise.reject(failure), { times: 1 })
        await writer.append('+')
        await world.sleep(6_000)
        await assert.rejects(writer.size(), { code: 'disk-full', message: /delayed write/ })
        await writer.close()
        assert.equal(await stored(), expected)
      }))

  it('keep the changes of a flush whose read was not answered', () =>
    play(async ({ files, open, stored }) => {
      const writer = await open('m2', delayed)
      await writer.append('+')
      const failure = new CardumenError('timed-out', 'No answer.', { executed: 'unknown' })
      mock.method(files('m2').withoutHashing(), 'stat', () => Promise.reject(failure), { times: 1 })
      await assert.rejects(writer.flush(), { executed: 'no' })
      await writer.close()
      assert.equal(await stored(), 'old+')
    }))

  it('create a file at the open, and do not bring back one that was removed', () =>
    play(async ({ files, open, stored }) => {
      await files('m1').remove(path)
      await assert.rejects(open('m2'), { code: 'name-unknown' })
      const [writer] = await Promise.all([open('m2', write), open('m3', write)])
      assert.equal(await stored(), '')
      await files('m1').remove(path)
      await assert.rejects(writer.append('x'), { code: 'name-unknown' })
      await writer.close()
      await assert.rejects(stored(), { code: 'name-unknown' })
    }))
})

describe('session semantics', () => {
  it('show changes to those who open after the close, and let the last close win', () =>
    play(async ({ open, stored }) => {
      const [first, second, idle] = [await open('m2', session), await open('m3', session), await open('m1', session)]
      await first.append('1')
      await second.append('2')
      await assert.rejects(first.flush(), { code: 'option-invalid' })
      assert.equal(await stored(), 'old')
      await first.close()
      assert.deepEqual([await stored(), await idle.text()], ['old1', 'old'])
      await second.close()
      await idle.close()
      assert.equal(await stored(), 'old2')
    }))

  it('without changes create a missing file, but keep one that has appeared meanwhile', () =>
    play(async ({ files, open, stored }) => {
      await files('m1').remove(path)
      const [first, second] = [await open('m2', session), await open('m3', session)]
      await first.close()
      assert.equal(await stored(), '')
      await files('m1').put(path, 'new')
      await second.close()
      assert.equal(await stored(), 'new')
    }))

  it('with early writes show an unfinished session', () =>
    play(async ({ open, stored }) => {
      await (await open('m2', { ...session, writes: 'write-through', accept: ['early-writes'] })).append('1')
      assert.equal(await stored(), 'old1')
    }))

  it('stay invisible when the changes no longer fit into memory', notQuick, () =>
    play(async ({ files, open, stored }) => {
      const spills = mock.method(files('m2').withoutHashing(), 'create')
      const writer = await open('m2', session)
      for (let count = 0; count <= pendingChangesMax; count++) await writer.append('x')
      assert.deepEqual([await stored(), spills.mock.callCount()], ['old', 1])
      await writer.close()
      assert.equal(await stored(), `old${'x'.repeat(pendingChangesMax + 1)}`)
    }),
  )
})

it('immutable semantics write only a new file, for the first that closes', () =>
  play(async ({ files, open, stored }) => {
    const immutable = { ...write, semantics: 'immutable' } as const
    const reader = await open('m1', { semantics: 'immutable' })
    await assert.rejects(open('m2', immutable), { code: 'name-exists' })
    await files('m1').remove(path)
    const [first, second] = [await open('m2', immutable), await open('m3', immutable)]
    await first.append('first')
    await assert.rejects(stored(), { code: 'name-unknown' })
    await first.close()
    await assert.rejects(second.close(), { code: 'name-exists' })
    assert.deepEqual([await stored(), await reader.text()], ['first', 'old'])
  }))

describe('central control', () => {
  it('lets readers share the file without asking, and makes a writer wait for them', () =>
    play(async ({ world, files, open }) => {
      const readers = [await open('m2', central), await open('m3', central)]
      const asked = mock.method(files('m2').withoutHashing(), 'stat')
      for (const reader of [...readers, ...readers]) assert.equal(await reader.text(), 'old')
      assert.equal(asked.mock.callCount(), 0)
      await assert.rejects(open('m4', { ...write, ...central, timeoutMs: 1_000 }), { code: 'timed-out' })
      const opening = open('m4', { ...write, ...central })
      await world.sleep(1_000)
      const next = open('m2', central)
      for (const reader of readers) await reader.close()
      const writer = await opening
      await writer.write(0, 'new')
      await writer.close()
      assert.equal(await (await next).text(), 'new')
    }))

  it('is the same under every path to the folder', () =>
    play(async ({ world, files }) => {
      const folder = await world.system('m1').directory.create('/folder')
      await files('m2').open('/folder/x', { ...write, ...central })
      const opening = files('m3')
        .at(folder)
        .open('x', { ...central, timeoutMs: 1_000 })
      await assert.rejects(opening, { code: 'timed-out' })
    }))

  it('is not blocked by a holder that died, or by an open that failed', () =>
    play(async ({ world, open }) => {
      await assert.rejects(open('m3', { ...write, ...central, semantics: 'immutable' }), { code: 'name-exists' })
      await (await open('m2', { ...session, ...central })).append(' and lost')
      world.crash('m2')
      assert.equal(await (await open('m3', central)).text(), 'old')
    }))

  it('does not let a reader that was paused beyond its lease read the old version', () =>
    play(async ({ world, open }) => {
      const reader = await open('m2', central)
      await reader.text()
      world.pause('m2')
      await (await open('m3', { ...write, ...central })).write(0, 'new')
      world.resume('m2')
      const read = world.on('m2', () => reader.text())
      assert.notEqual(await read.catch(() => 'failed'), 'old')
    }))

  it('misses a writer that does not use it, but does not undo its write', () =>
    play(async ({ files, open, stored }) => {
      const handle = await open('m2', { ...write, ...central })
      await files('m3').put(path, 'new')
      assert.equal(await handle.text(), 'old')
      await handle.append('+')
      assert.equal(await stored(), 'new+')
    }))
})

describe('a handle', () => {
  for (const transfer of transferNames)
    for (const cache of cacheNames)
      it(`with ${transfer} transfer and the cache ${cache} acts like an array of bytes`, notQuick, () =>
        play(async ({ world, open, stored }) => {
          const { random } = world
          let model = 'old'
          for (const options of [write, session, delayed]) {
            const handle = await open('m2', { ...options, transfer, cache, blockBytes: 7 })
            for (let step = 0; step < 16; step++) {
              const [at, text, kind] = [random.below(40), `<${step}>`.repeat(random.below(4)), random.below(3)]
              const padded = model.padEnd(at, '\0')
              await (kind === 0 ? handle.write(at, text) : kind === 1 ? handle.append(text) : handle.truncate(at))
              if (kind === 2) model = padded.slice(0, at)
              else if (kind === 1) model += text
              else if (text !== '') model = padded.slice(0, at) + text + padded.slice(at + text.length)
              const [offset, sizeBytes] = [random.below(40), random.below(30)]
              const bytes = await handle.read({ offset, sizeBytes })
              assert.deepEqual([...bytes], [...toUtf8(model.slice(offset, offset + sizeBytes))])
              bytes.fill(1)
            }
            await handle.close()
            assert.equal(await stored(), model)
          }
        }),
      )

  for (const [transfer, cache, fetches] of [
    ['whole', 'none', [1, 1, 1]],
    ['whole', 'client-memory', [1, 0, 1]],
    ['whole', 'client-disk', [1, 0, 0]],
    ['remote', 'none', [6, 6, 6]],
    ['remote', 'server-memory', [6, 6, 6]],
    ['remote', 'client-memory', [3, 0, 3]],
    ['remote', 'client-disk', [3, 0, 0]],
  ] as const)
    it(`with ${transfer} and ${cache} fetches ${fetches.join(', ')} times: first, again, after a restart`, () =>
      play(async ({ world, open }) => {
        const counted = mock.method(Pieces.prototype, 'fetch')
        const readTwice = async (): Promise<number> => {
          counted.mock.resetCalls()
          await using handle = await open('m2', { transfer, cache, blockBytes: 1 })
          assert.deepEqual([await handle.text(), await handle.text()], ['old', 'old'])
          return counted.mock.callCount()
        }
        const counts = [await readTwice(), await readTwice()]
        world.crash('m2')
        await world.restart('m2')
        counts.push(await readTwice())
        counted.mock.restore()
        assert.deepEqual(counts, fetches)
      }))

  it('reads and changes a range across the pieces that the server caches', notQuick, () =>
    play(async ({ files, open }) => {
      const bytes = new Uint8Array(pieceBytesMax + 9).map((_, at) => at % 251)
      await files('m1').put(path, bytes)
      const handle = await open('m2', { ...write, transfer: 'remote', cache: 'server-memory', blockBytes: 7 })
      const offset = pieceBytesMax - 9
      await handle.write(pieceBytesMax - 1, 'ab')
      bytes.set(toUtf8('ab'), pieceBytesMax - 1)
      assert.deepEqual(await handle.read({ offset }), bytes.subarray(offset))
      assert.ok(equalBytes(await files('m4').read(path), bytes))
    }),
  )

  it('keeps the order of calls, the bytes as they were passed, and the number of copies', () =>
    play(async ({ files, open, stored }) => {
      await files('m1').put(path, '', { copies: 3 })
      const handle = await open('m2', write)
      const bytes = toUtf8('a')
      const calls = [handle.append(bytes), handle.append('b'), handle.close()]
      bytes.fill(0)
      await Promise.all(calls)
      assert.equal(await stored(), 'ab')
      assert.partialDeepStrictEqual(await files('m1').stat(path), { copies: 3 })
    }))

  it('refuses what it cannot do', () =>
    play(async ({ world, files, open, stored }) => {
      const [reader, writer] = [await open('m2'), await open('m2', write)]
      await assert.rejects(reader.append('x'), { code: 'right-missing' })
      for (const wrong of [writer.write(-1, 'x'), writer.read({ offset: 0.5 }), writer.append(7 as never)])
        await assert.rejects(wrong, { code: 'option-invalid' })
      await assert.rejects(writer.write(2 ** 40, 'x'), { code: 'too-large' })
      await writer.close()
      await assert.rejects(writer.append('x'), { code: 'closed' })
      await files('m2').mkdir('/folder')
      await assert.rejects(files('m2').open('/folder'), { code: 'wrong-kind' })
      await assert.rejects(files('m2').open('/none/a', session), { code: 'name-unknown' })
      const readOnly = files('m2').at(world.system('m2').directory.restrict({ rights: ['read', 'owner'] }))
      await assert.rejects(readOnly.open(path, { ...session, ...central }), { code: 'right-missing' })
      assert.equal(await (await readOnly.open(path, central)).text(), await stored())
    }))
})
