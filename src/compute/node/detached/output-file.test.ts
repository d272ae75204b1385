/** The files of `exec --output`, in a simulated system whose answers get lost. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { Files } from '../../../files/storage/interface.ts'
import type { System } from '../../../system/system.ts'
import { simulate, type World } from '../../../simulate.ts'
import type { Program } from '../../detached/interface.ts'
import { OutputFile } from './output-file.ts'
import { outputPathOf, prepareOutput } from './output-pattern.ts'

function play(name: string, director: (system: System, world: World) => Promise<void>): void {
  it(name, async () => {
    await simulate({ members: 1, seeds: 1, faults: [], shrink: false, program: () => undefined }, (world) =>
      world.on('m1', (system) => director(system, world)),
    )
  })
}

async function opened(system: System, files: Files): Promise<OutputFile> {
  const { clock } = system.internals.member
  const file = new OutputFile({ files, clock, hasLeft: () => false, onFailure: () => undefined }, '/out/1')
  await file.open('now')
  return file
}

async function* slowly(world: World, chunks: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  for (const chunk of chunks) {
    yield chunk
    await world.sleep(6_000)
  }
}

play('a file has each byte once, when every first request and every first answer is lost', async (system, world) => {
  const files = system.files.withoutHashing()
  const link = files.link.bind(files)
  let calls = 0
  const unreliable: Files['link'] = async (...args) => {
    const turn = calls++ % 3
    if (turn === 2) return await link(...args)
    if (turn === 1) await link(...args)
    throw new CardumenError('engine-failed', 'The connection broke.', { executed: 'unknown' })
  }
  const put = files.put.bind(files)
  const unanswered: Files['put'] = async (...args) => {
    await put(...args)
    throw new CardumenError('engine-failed', 'The connection broke.', { executed: 'unknown' })
  }
  const chunks = Array.from({ length: 6 }, () => Uint8Array.from({ length: 500 }, () => world.random.below(256)))
  const file = await opened(system, Object.assign(files, { link: unreliable, put: unanswered }))
  await Array.fromAsync(file.copy(slowly(world, chunks)))
  assert.ok(Buffer.concat(chunks).equals(await files.read('/out/1')))
  assert.equal(calls, 3 * 3)
})

play("an earlier start cannot change its successor's file", async (system, world) => {
  const [earlier, later] = [await opened(system, system.files), await opened(system, system.files)]
  await Array.fromAsync(later.copy(slowly(world, [Buffer.from('new')])))
  await assert.rejects(Array.fromAsync(earlier.copy(slowly(world, [Buffer.from('old')]))), { code: 'changes-lost' })
  assert.equal(await system.files.text('/out/1'), 'new')
})

play('a pattern that cannot work is refused, and creates nothing', async (system) => {
  for (const [output, isSweep, folder, message] of [
    ['/out/', false, undefined, /does not name a file/],
    ['/out/{}/../all', true, undefined, /the same file for several/],
    ['/out/{}', false, undefined, /has no number/],
    ['out/{}', true, undefined, /folder is local/],
    ['{}', true, { path: '/out' }, /out/],
  ] as const)
    await assert.rejects(
      prepareOutput(system, { output, options: {}, origin: { folder } } as Program, { items: isSweep ? 2 : undefined }),
      message,
    )
  await assert.rejects(system.files.stat('/out'), { code: 'name-unknown' })
})

it("a pattern is relative to the program's folder, to its submitter's mount, or to the root", () => {
  const folder = { path: '/lab/study', mountPoint: '/mnt', mountedPath: '/lab' }
  const program = { options: { env: { CARDUMEN_ITEM: '7' } }, origin: { folder } } as unknown as Program
  const paths = ['{}/{}.txt', '/mnt/{}', '/mnt2/{}'].map((pattern) => outputPathOf(program, pattern))
  assert.deepEqual(paths, ['/lab/study/7/7.txt', '/lab/7', '/mnt2/7'])
})
