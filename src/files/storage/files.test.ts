/** Files in a simulated world: m1 and m4 run on h1, m2 on h2, m3 on h3. */
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { describe, it } from 'node:test'
import { firstCaseOnly, notQuick, slow } from '../../../test/support/effort.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { toUtf8 } from '../../base/text.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import { allRights, rights } from '../../kernel/capabilities/rights.ts'
import { defineService } from '../../kernel/service.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../simulator/members/world.ts'
import type { Directory } from '../../core/naming/directory/client.ts'
import { objectIn } from '../../core/naming/file-objects.ts'
import type { System } from '../../system/system.ts'
import { FileService, type Files, pieceBytesMax } from './interface.ts'
import { decodeRecord, encodeRecord, recordKeyOf, recordPrefix } from './rows.ts'

const caseOptions = firstCaseOnly()

interface Stage {
  readonly files: Files
  readonly others: Files
  readonly system: System
  readonly world: World
}

const trustedMs = 1_000

function play(director: (stage: Stage) => Promise<void>): Promise<void> {
  return playOnHosts((world) => {
    const system = world.system('m1')
    return director({ files: system.files, others: world.system('m3').files, system, world })
  })
}

/** For tests that need neither another member nor a second copy. */
function playAlone(director: (stage: Pick<Stage, 'files' | 'system'>) => Promise<void>): Promise<void> {
  return playOnHosts(
    (world) => {
      const system = world.system('m1')
      return director({ files: system.files, system })
    },
    { members: 1, hosts: 1, sites: 1 },
  )
}

function patterned(sizeBytes: number): Uint8Array {
  const bytes = new Uint8Array(sizeBytes)
  for (let at = 0; at < sizeBytes; at++) bytes[at] = at % 251
  return bytes
}

async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const list: Item[] = []
  for await (const item of items) list.push(item)
  return list
}

async function pathsIn(files: Files, path = '/'): Promise<string[]> {
  return (await all(files.walk(path))).map((stat) => stat.path).sort()
}

async function recordCount({ internals: { member } }: System): Promise<number> {
  return (await member.engine.list(recordPrefix)).entries.length
}

function assertSame(actual: Uint8Array, expected: Uint8Array): void {
  assert.equal(Buffer.compare(actual, expected), 0, `${actual.length} bytes differ from ${expected.length}`)
}

describe('a file', () => {
  it('is read on another host by path and by capability, and an old version outlives its name', () =>
    play(async ({ files, others }) => {
      const first = await files.put('/a/b/c.txt', 'one', { parents: true, modifiedMs: 7 })
      assert.deepEqual([first.name, first.sizeBytes, first.modifiedMs, first.copies], ['c.txt', 3, 7, 2])
      assert.deepEqual({ ...(await others.stat('a/b/c.txt')) }, first)
      const second = await others.put('/a/b/c.txt', [toUtf8('t'), toUtf8('wo')])
      assert.ok(second.version > first.version)
      assert.deepEqual([await files.text('/a/b/c.txt'), await others.text(first.capability)], ['two', 'one'])
      assert.equal(await others.text((await files.create('')).capability), '')
    }))

  it('does not change with the bytes that were put or read', () =>
    play(async ({ files }) => {
      const buffer = Uint8Array.of(1)
      const { capability } = await files.create(function* () {
        for (; buffer[0] !== 4; buffer[0] = (buffer[0] ?? 0) + 1) yield buffer
      })
      ;(await files.read(capability)).fill(0)
      assert.deepEqual([...(await files.read(capability))], [1, 2, 3])
    }))

  for (const sizeBytes of [0, 10, 2 * pieceBytesMax + 1])
    it(`of ${sizeBytes} bytes cuts a range off at its end`, caseOptions(), () =>
      play(async ({ files }) => {
        const bytes = patterned(sizeBytes)
        const { capability } = await files.create(bytes, { copies: 1 })
        const edges = [0, 1, pieceBytesMax - 1, pieceBytesMax, Math.max(0, sizeBytes - 1), sizeBytes, sizeBytes + 1]
        for (const offset of edges)
          for (const length of [0, 2, Number.MAX_SAFE_INTEGER, undefined]) {
            const expected = bytes.subarray(offset, offset + (length ?? Infinity))
            assertSame(await files.read(capability, { offset, sizeBytes: length }), expected)
            assertSame(Buffer.concat(await all(files.stream(capability, { offset, sizeBytes: length }))), expected)
          }
      }),
    )

  it('is refused with wrong arguments, and leaves nothing', notQuick, () =>
    play(async ({ files, system }) => {
      const options = [{ copies: 0 }, { copies: 17 }, { sha256: 'x' }, { expected: -1 }, { durability: 'no' }, { x: 1 }]
      for (const each of options) await assert.rejects(files.put('/a', '', each as object), { code: 'option-invalid' })
      for (const source of [undefined, null, 1, {}, ['text'], () => 1])
        await assert.rejects(files.put('/a', source as never), { code: 'option-invalid' })
      for (const path of ['/', '/../a', '/a//b', '/a\0', `/${'x'.repeat(256)}`, undefined])
        await assert.rejects(files.put(path as string, ''), { code: 'name-invalid' })
      for (const range of [{ offset: -1 }, { sizeBytes: 0.5 }, { length: 1 }])
        await assert.rejects(files.read('/a', range as object), { code: 'option-invalid' })
      await assert.rejects(files.put('/a', 'x', { sha256: '0'.repeat(64) }), { executed: 'no', message: /SHA-256/ })
      await assert.rejects(files.put('/a', 'x', { signal: AbortSignal.abort() }), { code: 'cancelled' })
      await assert.rejects(files.put('/missing/a', 'x'), { code: 'name-unknown' })
      assert.deepEqual([await pathsIn(files), await recordCount(system)], [[], 0])
    }),
  )

  it('never replaces a folder or another kind of object, and is not one', () =>
    playAlone(async ({ files, system }) => {
      await files.mkdir('/folder')
      await system.internals.resources.open('/lock', 'lock', 'read')
      await system.directory.enter('/service', (await system.serve(defineService('other', {}), {})).capability)
      const { capability } = await files.put('/file', '')
      for (const path of ['/folder', '/lock', '/service'])
        for (const use of [
          () => files.put(path, ''),
          () => files.read(path),
          () => files.link(path, capability),
          () => files.copy('/file', path),
          () => files.move('/file', path, { overwrite: true }),
          () => files.move(path, '/file', { overwrite: true }),
          () => files.install([{ kind: 'remove', path }]),
        ])
          await assert.rejects(use(), { code: 'wrong-kind' })
      await assert.rejects(files.put('/file/below', '', { parents: true }), { code: 'not-a-directory' })
      await assert.rejects(all(files.list('/file')), { code: 'not-a-directory' })
      await assert.rejects(files.mkdir('/file', { parents: true }), { code: 'name-exists' })
      for (const stat of [false, true])
        assert.deepEqual(
          (await all(files.list('/', { stat }))).map(({ name, kind }) => `${name} ${kind}`),
          ['file file', 'folder folder', 'lock other', 'service other'],
        )
    }))

  it('is copied, linked, moved and removed', () =>
    play(async ({ files, others, system }) => {
      const { capability, digest } = await files.put('/a', 'one')
      assert.equal((await others.copy('/a', '/copy')).digest, digest)
      await others.link('/d/link', capability, { parents: true })
      await files.put('/b', 'two')
      await assert.rejects(files.move('/b', '/a'), { code: 'name-exists' })
      await files.move('/b', '/a', { overwrite: true })
      await files.move('/a', '/a', { overwrite: true })
      await files.move('/d', '/e')
      assert.deepEqual([await files.text('/a'), await files.text('/e/link')], ['two', 'one'])
      await assert.rejects(files.remove('/e'), { code: 'directory-not-empty' })
      await assert.rejects(files.remove('/a', { expected: 1 }), { code: 'name-clash' })
      await system.standard(capability).destroy()
      assert.equal((await all(files.list('/e', { stat: true })))[0]?.kind, 'other')
      await files.remove('/e', { recursive: true })
      assert.deepEqual([await pathsIn(files), await files.text('/copy')], [['a', 'copy'], 'one'])
    }))

  it('is no longer condemned after it was linked or touched', () =>
    playAlone(async ({ files, system }) => {
      const { engine } = system.internals.member
      const { capability } = await files.create('x')
      const key = recordKeyOf(objectIn(capability))
      const record = async () => decodeRecord((await engine.get(key)) ?? assert.fail(key))
      for (const revive of [
        () => files.link('/a', capability),
        () => files.install([{ kind: 'enter', path: '/b', capability }]),
        () => files.touch(capability),
        () => system.standard(capability).touch({}),
      ]) {
        await engine.put(key, encodeRecord({ ...(await record()), condemnedMs: 1 }))
        await revive()
        assert.equal((await record()).condemnedMs, undefined)
      }
      await files.stat(capability)
      await engine.delete(key)
      await assert.rejects(files.link('/c', capability), { code: 'object-unknown' })
    }))

  it('of another server is listed, read and copied', () =>
    play(async ({ others, world, system }) => {
      const bytes = toUtf8('foreign')
      const { capability } = await world.system('m2').serve(FileService, {
        stat: () => ({ sizeBytes: bytes.length, modifiedMs: 5, digest: undefined }),
        async *read({ offset = 0, sizeBytes = Infinity }) {
          yield bytes.subarray(offset, offset + sizeBytes)
        },
      })
      await system.files.link('/f', capability)
      assert.equal(await others.text('/f', { offset: 3 }), 'eign')
      assert.equal((await all(others.list()))[0]?.kind, 'file')
      assert.equal((await others.copy('/f', '/own')).modifiedMs, 5)
      await assert.rejects(others.setCopies('/f', 2), { code: 'operation-unsupported' })
      await assert.rejects(others.setModified('/f', 2), { code: 'operation-unsupported' })
    }))
})

describe('writers of one row', () => {
  it('have one winner if they expect a version, and the losers leave no record', notQuick, () =>
    play(async ({ files, others, system }) => {
      for (const round of [1, 2]) {
        const expected = round === 1 ? 'absent' : (await files.stat('/a')).version
        const puts = [files, files, others, others].map((each, at) => each.put('/a', String(at), { expected }))
        const codes = await Promise.all(
          puts.map((put) =>
            put.then(
              () => 'won',
              (error: CardumenError) => error.code,
            ),
          ),
        )
        assert.deepEqual(codes.toSorted(), ['name-clash', 'name-clash', 'name-clash', 'won'])
        assert.deepEqual([await files.text('/a'), await recordCount(system)], [String(codes.indexOf('won')), round])
      }
    }),
  )

  it('all succeed otherwise, and the highest version stays', () =>
    play(async ({ files, others }) => {
      const puts = await Promise.all([files, files, others, others].map((each, at) => each.put('/a', String(at))))
      const versions = puts.map(({ version }) => version)
      assert.equal(new Set(versions).size, 4)
      assert.equal(await files.text('/a'), String(versions.indexOf(Math.max(...versions))))
    }))

  it('share transactions with the writers of other rows in the folder', () =>
    play(async ({ files }) => {
      const puts = Array.from({ length: 64 }, (_, at) => files.put(`/d/${at}`, '', { parents: true, copies: 1 }))
      assert.ok(new Set((await Promise.all(puts)).map(({ version }) => version)).size <= 32)
      assert.equal((await pathsIn(files, '/d')).length, 64)
    }))

  for (const fate of ['not carried out', 'carried out', 'carried out and replaced'] as const)
    it(`look at the row if the answer is lost to a change that was ${fate}`, () =>
      play(async ({ files, others, system }) => {
        const store = await system.internals.files.store()
        const directoryAt = store.directoryAt.bind(store)
        store.directoryAt = (capability): Directory => {
          const directory = directoryAt(capability)
          const enter = directory.enter.bind(directory)
          directory.enter = async (...given) => {
            directory.enter = enter
            if (fate !== 'not carried out') await enter(...given)
            if (fate === 'carried out and replaced') await others.put('/a', 'later')
            throw new CardumenError('member-died', 'The answer is lost.', { executed: 'unknown' })
          }
          return directory
        }
        const put = files.put('/a', 'own')
        if (fate === 'carried out and replaced') await assert.rejects(put, { executed: 'unknown' })
        else assert.equal((await put).version, (await others.stat('/a')).version)
        assert.equal(await others.text('/a'), fate === 'carried out and replaced' ? 'later' : 'own')
      }))
})

describe('a loop of folders', () => {
  it('is walked once, and removing it spares what lies above', () =>
    playAlone(async ({ files, system }) => {
      await files.put('/keep', '')
      await files.put('/a/b/file', '', { parents: true })
      const { directory } = system
      await directory.enter('/a/b/root', directory.capability)
      await directory.enter('/a/b/up', (await directory.lookup('/a')).capability)
      assert.deepEqual(await pathsIn(files), ['a', 'a/b', 'a/b/file', 'a/b/root', 'a/b/up', 'keep'])
      await files.remove('/a', { recursive: true })
      assert.deepEqual(await pathsIn(files), ['keep'])
    }))
})

describe('an object whose server is away', () => {
  it('is marked in a listing, and fails a stat, a copy and a walk', () =>
    playAlone(async ({ files, system }) => {
      await files.put('/d/z', '', { parents: true })
      const served = await system.serve(defineService('away', {}), {})
      await system.directory.enter('/d/away', served.capability)
      await served.close()
      const code = 'address-unknown'
      for (const stat of [false, true])
        assert.deepEqual(
          (await all(files.list('/d', { stat }))).map(({ kind, unreachable }) => [kind, unreachable?.code]),
          [
            ['other', code],
            ['file', undefined],
          ],
        )
      for (const use of [
        () => files.stat('/d/away'),
        () => files.copy('/d/away', '/a'),
        () => files.put('/d/away', ''),
      ])
        await assert.rejects(use(), { code })
      const walked: string[] = []
      const walk = async (): Promise<void> => {
        for await (const { path } of files.walk()) walked.push(path)
      }
      await assert.rejects(walk(), { code, message: /^d\/away could not be reached/ })
      assert.deepEqual(walked, ['d', 'd/away', 'd/z'])
    }))
})

describe('a private file', () => {
  const moveTo = async (files: Files, kind: 'enter' | 'replace'): Promise<unknown> => {
    const { capability } = await files.stat('/private')
    const change = kind === 'enter' ? { kind } : { kind, expected: await files.stat('/to') }
    return await files.install([
      { kind: 'remove', path: '/private' },
      { ...change, path: '/to', capability },
    ])
  }
  const ways: Record<string, readonly [isTaken: boolean, act: (files: Files) => Promise<unknown>]> = {
    'moved over another': [true, (files) => files.move('/private', '/to', { overwrite: true })],
    'moved by an install': [false, (files) => moveTo(files, 'enter')],
    'moved over another by an install': [true, (files) => moveTo(files, 'replace')],
    copied: [false, (files) => files.copy('/private', '/to')],
    'copied over another': [true, (files) => files.copy('/private', '/to')],
    'edited into another path': [false, async (files) => (await files.edit('/private')).commit({ path: '/to' })],
    'replaced by a move': [
      true,
      async (files) => {
        await files.move('/to', '/private', { overwrite: true })
        await files.move('/private', '/to')
      },
    ],
    'removed during a session': [
      false,
      async (files) => {
        await files.move('/private', '/to')
        await using session = await files.open('/to', { mode: 'write', semantics: 'session' })
        await session.append('more')
        await files.remove('/to')
      },
    ],
  }
  for (const [name, [isTaken, act]] of Object.entries(ways))
    it(`stays private when it is ${name}`, () =>
      playAlone(async ({ files, system: { directory } }) => {
        await files.put('/private', 'secret')
        await directory.chmod('/private', ['all', 'read'])
        if (isTaken) await files.put('/to', 'public')
        await act(files)
        assert.deepEqual(await files.getMasks('/to'), [allRights, rights.read, 0, 0])
      }))

  it('stays private in its earlier versions', () =>
    playAlone(async ({ files, system: { directory } }) => {
      for (const text of ['one', 'two']) await files.put('/a', text)
      await directory.chmod('/a', ['all'])
      await files.undelete('/a', { as: 'b' })
      assert.deepEqual([await files.text('/b'), await files.getMasks('/b')], ['one', [allRights, 0, 0, 0]])
    }))

  it('leaves its copy to the column of its creator', () =>
    playAlone(async ({ files, system: { directory } }) => {
      await files.put('/a', 'x')
      const group = files.at(directory.restrict({ rights: ['create', 'read', 'modify', 'group'] }))
      await group.copy('/a', '/b')
      await (await group.edit('/b')).commit()
      await assert.rejects(files.copy('/a', '/c', { masksMax: ['all'] as never }), { code: 'option-invalid' })
    }))
})

describe('a name with accents', () => {
  for (const [stored, typed] of [
    ['NFD', 'NFC'],
    ['NFC', 'NFD'],
  ])
    it(`that is stored in ${stored} is found in ${typed}, and keeps its form`, notQuick, () =>
      playAlone(async ({ files }) => {
        const [path, given] = ['/año/canción'.normalize(stored), '/año/canción'.normalize(typed)]
        await files.put(path, 'a', { parents: true })
        await (await files.edit(given)).commit()
        await files.transaction(async (tx) => tx.put(given, `${await tx.text(given)}b`))
        await using handle = await files.open(given, { mode: 'write' })
        await handle.append('c')
        await files.remove(given)
        await files.undelete(given)
        await files.put('/año/new'.normalize(typed), '', { parents: true })
        const expected = ['año', 'año/canción', 'año/new'].map((each) => each.normalize(stored))
        assert.deepEqual([await files.text(given), await pathsIn(files)], ['abc', expected])
        await files.put(given, 'twin')
        assert.deepEqual([await files.text(path), await files.text(given)], ['abc', 'twin'])
      }),
    )
})

describe('a link to a folder', () => {
  for (const origin of ['a new system', 'an older system'])
    it(`only loses its name while the folder has another, if ${origin} stored them`, () =>
      playAlone(
        async ({
          files,
          system: {
            directory,
            internals: { member },
          },
        }) => {
          for (const path of ['/archive/inner/a', '/scratch/own/b', '/scratch/lent/c'])
            await files.put(path, '', { parents: true })
          await files.mkdir('/empty')
          const links = { '/scratch/1': '/archive', '/scratch/2': '/archive/inner', '/scratch/3': '/empty' }
          const more = { '/scratch/4': '/scratch/own', '/kept': '/scratch/lent', '/link': '/archive' }
          for (const [path, to] of Object.entries({ ...links, ...more }))
            await directory.enter(path, (await files.stat(to)).capability)
          if (origin === 'an older system')
            for (const { key } of (await member.engine.list('sole/')).entries) await member.engine.delete(key)
          const own = await files.stat('/scratch/own')
          await files.remove('/link')
          await files.remove('/scratch', { recursive: true })
          assert.deepEqual(await pathsIn(files), [
            'archive',
            'archive/inner',
            'archive/inner/a',
            'empty',
            'kept',
            'kept/c',
          ])
          await assert.rejects(all(files.list(own.capability)), { code: 'object-unknown' })
          assert.deepEqual(await all(files.list('/empty')), [])
          const archive = await files.stat('/archive')
          await files.remove('/archive', { recursive: true })
          await assert.rejects(all(files.list(archive.capability)), { code: 'object-unknown' })
        },
      ))

  it('only loses its name if it leads to the root of the system, which lies above every folder', () =>
    playAlone(async ({ files, system: { directory } }) => {
      await files.put('/keep', '')
      await files.mkdir('/home/a', { parents: true })
      await directory.enter('/home/a/root', directory.capability)
      await files.at(await files.stat('/home')).remove('/a', { recursive: true })
      assert.deepEqual(await pathsIn(files), ['home', 'keep'])
    }))

  it('is passed over and can be removed once it has expired, and does not hide a valid one', () =>
    play(async ({ files, system: { directory, clock }, world }) => {
      await files.put('/a/m/file', '', { parents: true })
      const lent = (await files.stat('/a/m')).capability.restrict({ expiresAtMs: clock.wallMs() + trustedMs })
      for (const path of ['/a/b', '/a/z', '/lent']) await directory.enter(path, lent)
      await world.sleep(2 * trustedMs)
      assert.deepEqual(await pathsIn(files, '/a'), ['b', 'm', 'm/file', 'z'])
      await files.remove('/lent')
      const { capability } = await files.stat('/a/m')
      await files.remove('/a', { recursive: true })
      assert.deepEqual(await pathsIn(files), [])
      await assert.rejects(all(files.list(capability)), { code: 'object-unknown' })
    }))
})

describe('the source of a file', () => {
  it('does not keep a put from being cancelled by staying silent, and is ended when it answers', () =>
    play(async ({ files, world }) => {
      const controller = new AbortController()
      const silence = Promise.withResolvers<void>()
      let isEnded = false
      async function* source(): AsyncGenerator<Uint8Array> {
        try {
          yield toUtf8('x')
          controller.abort()
          await silence.promise
          yield toUtf8('y')
        } finally {
          isEnded = true
        }
      }
      let code: string | undefined
      files.put('/a', source(), { signal: controller.signal }).catch((error: CardumenError) => (code = error.code))
      await world.until(() => code !== undefined, { withinMs: 60_000 })
      assert.equal(code, 'cancelled')
      silence.resolve()
      await world.until(() => isEnded, { withinMs: 60_000 })
    }))

  it('is destroyed if it is a stream and the put fails before reading it', () =>
    playAlone(async ({ files }) => {
      const stream = Readable.from([toUtf8('x')])
      await assert.rejects(files.put('/missing/a', stream), { code: 'name-unknown' })
      assert.ok(stream.destroyed)
    }))
})

describe('a file of another server', () => {
  const serve = async (system: System, state: { text: string; modifiedMs: number; digest?: string | undefined }) => {
    const { capability } = await system.serve(FileService, {
      stat: () => ({ sizeBytes: state.text.length, modifiedMs: state.modifiedMs, digest: state.digest }),
      async *read({ offset = 0, sizeBytes = Infinity }) {
        yield toUtf8(state.text).subarray(offset, offset + sizeBytes)
      },
    })
    return capability
  }

  it('cannot pass for a file of the system by claiming its digest', () =>
    play(async ({ files, system }) => {
      const { digest } = await files.put('/own', 'true')
      const linked = await files.link('/f', await serve(system, { text: 'fake', modifiedMs: 1, digest }))
      assert.equal(linked.digest, undefined)
      await assert.rejects(files.open('/f', { cache: 'client-memory' }), { code: 'wrong-kind' })
    }))

  it('is not mixed with an edit of its earlier state', () =>
    playAlone(async ({ files, system }) => {
      const state = { text: 'old text', modifiedMs: 1 }
      const edit = await files.edit(await serve(system, state))
      edit.modify(0, 'OLD')
      Object.assign(state, { text: 'new word', modifiedMs: 2 })
      await assert.rejects(edit.commit({ path: '/a' }), { code: 'output-refused' })
      assert.deepEqual(await pathsIn(files), [])
    }))
})

describe('the capability of a file', () => {
  it('allows only what its rights and operations say', () =>
    play(async ({ files, system }) => {
      const { capability } = await files.create('x')
      const uses = {
        read: (given: Capability) => files.read(given),
        modify: (given: Capability) => files.setCopies(given, 3),
        create: async (given: Capability) => (await files.edit(given)).commit(),
        admin: (given: Capability) => system.revoke(given),
        destroy: (given: Capability) => system.standard(given).destroy(),
      }
      const names = Object.keys(uses) as (keyof typeof uses)[]
      for (const name of names) {
        const without = capability.restrict({ rights: names.filter((other) => other !== name) })
        await assert.rejects(uses[name](without), { code: 'right-missing' })
      }
      await assert.rejects(files.edit(capability.restrict({ rights: 'read' })), { code: 'right-missing' })
      await assert.rejects(files.copy(capability.restrict({ rights: 'modify' }), '/a'), { code: 'right-missing' })
      await assert.rejects(files.read(capability.restrict({ operations: ['stat'] })), { code: 'right-missing' })
      await uses.modify(capability.restrict({ rights: 'modify' }))
      assert.deepEqual(await files.stat(capability).then((stat) => stat.kind === 'file' && stat.copies), 3)
    }))

  it('is refused when it is forged, expired, revoked or destroyed', () =>
    play(async ({ files, others, system, world }) => {
      const { capability } = await files.create('x')
      const forged = Capability.toBytes(capability).map((byte, at, { length }) => (at === length - 1 ? byte ^ 1 : byte))
      await others.read(capability)
      await assert.rejects(others.read(new Capability(forged)), { code: 'capability-refused' })
      const brief = capability.restrict({ expiresAtMs: system.clock.wallMs() + 300 })
      await files.read(brief)
      await world.sleep(300)
      await assert.rejects(files.read(brief), { code: 'capability-expired' })
      const lent = capability.restrict({ rights: 'read' })
      await others.read(lent)
      await system.revoke(capability, { branch: lent })
      await world.sleep(trustedMs)
      await assert.rejects(others.read(lent), { code: 'capability-revoked' })
      await others.read(capability)
      const fresh = await system.revoke(capability)
      await assert.rejects(files.read(capability), { code: 'capability-revoked' })
      assert.equal(await others.text(fresh), 'x')
      await system.directory.enter('/revoked', capability)
      await files.link('/valid', fresh)
      assert.deepEqual(
        (await all(others.list('/', { stat: true }))).map(({ kind }) => kind),
        ['other', 'file'],
      )
      await system.standard(fresh).destroy()
      await world.sleep(trustedMs)
      await assert.rejects(others.read(fresh), { code: 'object-unknown' })
    }))

  it('is answered by a server for callers that have only calls, also after its member has died', () =>
    play(async ({ files, world }) => {
      const { capability } = await files.put('/a', 'served')
      assert.match(await world.system('m4').standard('/a').info(), /file of 6 bytes/)
      world.crash('m4', 'process')
      await world.until(() => world.system('m3').members().length === 3, { withinMs: 60_000 })
      const file = world.system('m3').open(FileService, capability)
      assert.equal((await file.stat()).sizeBytes, 6)
      assertSame(Buffer.concat(await all(file.read({ offset: 1, sizeBytes: 2 }))), toUtf8('er'))
    }))

  it('cannot be put through a directory that has been removed', () =>
    play(async ({ files, others }) => {
      await files.mkdir('/d')
      const inside = files.at(await files.stat('/d'))
      await others.remove('/d')
      await assert.rejects(inside.put('/a', 'x'), { code: 'object-unknown' })
    }))

  it('comes through a directory with only the rights of that directory', () =>
    playAlone(async ({ files, system }) => {
      await files.put('/d/a', 'x', { parents: true })
      const folder = await system.directory.open('/d')
      await assert.rejects(files.at('/d' as never).text('/a'), { code: 'option-invalid' })
      const reader = files.at(folder.restrict({ rights: ['read', 'other'] }))
      assert.equal(await reader.text('/a'), 'x')
      for (const use of [() => reader.put('/b', ''), () => reader.remove('/a'), () => reader.edit('/a')])
        await assert.rejects(use(), { code: 'right-missing' })
      const writer = files.at(folder.restrict({ rights: ['create', 'read', 'modify', 'group'] }).capability)
      await writer.put('/e/b', 'y', { parents: true })
      await (await writer.edit('/e/b')).commit()
      await writer.remove('/e', { recursive: true })
      await system.directory.chmod('/d/a', ['all'])
      await assert.rejects(writer.put('/a', 'hidden'), { code: 'name-exists' })
      assert.equal(await files.text('/d/a'), 'x')
    }))
})

describe('an uncommitted version', () => {
  it('equals a model after any edits, and leaves the original as it was', slow, () =>
    play(async ({ files, system: { random } }) => {
      const original = patterned(pieceBytesMax + 100)
      const { capability } = await files.put('/a', original, { copies: 1 })
      const edit = await files.edit('/a')
      let model: Uint8Array = original
      for (let step = 1; step <= 60; step++) {
        const offset = [0, model.length, random.below(model.length), random.below(40)][random.below(4)] as number
        const bytes = new Uint8Array(random.below(30)).fill(step)
        const kind = (['modify', 'insert', 'delete'] as const)[step % 3] as 'modify' | 'insert' | 'delete'
        const removed = kind === 'insert' ? 0 : Math.min(bytes.length, model.length - offset)
        if (kind === 'delete') edit.delete(offset, removed)
        else edit[kind](offset, bytes)
        const added = kind === 'delete' ? [] : [bytes]
        model = Buffer.concat([model.subarray(0, offset), ...added, model.subarray(offset + removed)])
        bytes.fill(0)
        assert.equal(edit.sizeBytes, model.length)
        const from = Math.max(0, offset - 20)
        assertSame(await edit.read({ offset: from, sizeBytes: 80 }), model.subarray(from, from + 80))
        if (step % 30 === 0) assertSame(await files.read((await edit.commit()).capability), model)
      }
      assertSame(await files.read('/a'), model)
      assertSame(await files.read(capability), original)
    }),
  )

  it('has bounds, and does not overwrite a change of its path', () =>
    play(async ({ files, others }) => {
      const empty = await files.edit()
      empty.insert(0, 'abc')
      assert.throws(() => empty.insert(4, 'x'), { code: 'out-of-bounds' })
      assert.throws(() => empty.modify(4, 'x'), { code: 'out-of-bounds' })
      assert.throws(() => empty.delete(2, 2), { code: 'out-of-bounds' })
      assert.throws(() => empty.delete(-1, 1), { code: 'option-invalid' })
      await empty.commit({ path: '/a' })
      const edit = await files.edit('/a')
      edit.modify(2, 'de')
      await others.put('/a', 'other')
      await assert.rejects(edit.commit(), { code: 'name-clash' })
      await edit.commit({ path: '/b' })
      assert.deepEqual([await others.text('/a'), await others.text('/b')], ['other', 'abde'])
    }))
})

it('attributes last through copies, edits, transactions and changes of the record', () =>
  play(async ({ files, others }) => {
    for (const name of ['isExecutable', 'isSymbolicLink'] as const) {
      await files.put('/a', 'text', { [name]: true })
      await files.copy('/a', '/b')
      await (await files.edit('/b')).commit()
      await files.transaction((inside) => inside.put('/b', 'other'))
      await files.setCopies('/b', 1)
      assert.partialDeepStrictEqual(await others.stat('/b'), { [name]: true })
      assert.ok(!(name in (await files.put('/b', 'plain'))))
    }
  }))
