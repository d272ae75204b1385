/** Both mounts write the same files. The bytes of every `write` that has succeeded are in the file, or in a named conflict. */
import type { Files } from '../../files/storage/interface.ts'
import { judgeAdditions, judgeRewrites, tokenBytes, tokenOf } from './written-tokens.ts'
import { expectNone, mounts, type Setting, type TextsOf, tolerateInMount, type Workload } from './mount-workload.ts'

/** Appends to a log, and writes to slots of their own in a table. Both can always be merged. */
export class Additions implements Workload {
  readonly #setting: Setting
  readonly #written = { log: [] as string[][], table: [] as string[][] }
  #tokens = 0

  constructor(setting: Setting) {
    this.#setting = setting
  }

  play(mount: string): Promise<void> {
    const { random } = this.#setting.world
    return this.#setting.run(mount, async ({ kernel, system, open, aimFault }) => {
      const files = { log: await open('/log', 'a'), table: await open('/table', 'r+') }
      const own = { log: [] as string[], table: [] as string[] }
      this.#written.log.push(own.log)
      this.#written.table.push(own.table)
      for (let left = 1 + random.below(8); left > 0; left--) {
        const name = random.below(2) === 0 ? 'log' : 'table'
        const slot = this.#tokens++
        await kernel.write(files[name], tokenOf(slot), name === 'table' ? slot * tokenBytes : undefined)
        own[name].push(tokenOf(slot))
        if (random.below(3) === 0) {
          aimFault()
          // The other file takes further writes while both are being stored.
          void kernel.fsync(files[name]).catch(tolerateInMount)
        }
        await system.sleep(random.below(3) === 0 ? random.below(600) : 1)
      }
    })
  }

  async judge(_stored: Files, textsOf: TextsOf): Promise<void> {
    const { world, isHistoryShort } = this.#setting
    for (const [name, written] of Object.entries(this.#written)) {
      const texts = await textsOf(`/${name}`)
      expectNone(world, 'durability', name, judgeAdditions(written, texts))
      world.expect(isHistoryShort || texts.length === 1, 'merging', `${name} has a conflict`)
    }
  }
}

/** Both mounts empty a file, and then each writes a whole new text. */
export class Rewrites implements Workload {
  readonly #setting: Setting
  readonly #written = new Map<string, string[][]>()
  #rounds = 0
  #tokens = 0

  constructor(setting: Setting) {
    this.#setting = setting
  }

  async play(first: string): Promise<void> {
    const path = `/texts/${this.#rounds++}`
    await this.#setting.run(first, async ({ kernel, open }) => kernel.write(await open(path, 'wx'), 'old'))
    this.#written.set(path, [])
    const opening = new Set(mounts)
    const rewriting = mounts.map(async (mount) => {
      await this.#rewrite(mount, path, opening).catch(tolerateInMount)
      opening.delete(mount)
    })
    await Promise.all(rewriting)
  }

  async judge(_stored: Files, textsOf: TextsOf): Promise<void> {
    for (const [path, written] of this.#written)
      expectNone(this.#setting.world, 'durability', path, judgeRewrites(written, await textsOf(path)))
  }

  /** @param opening - the mounts that may still empty the file, which would rightly discard what is written before. */
  #rewrite(mount: string, path: string, opening: Set<string>): Promise<void> {
    const { random } = this.#setting.world
    return this.#setting.run(mount, async ({ kernel, system, open, aimFault }) => {
      const file = await open(path, 'w')
      opening.delete(mount)
      while (opening.size > 0) await system.sleep(20)
      const own: string[] = []
      this.#written.get(path)?.push(own)
      for (let left = 1 + random.below(3); left > 0; left--) {
        await system.sleep(random.below(20))
        const token = tokenOf(this.#tokens++)
        await kernel.write(file, token)
        own.push(token)
        if (random.below(3) > 0) continue
        aimFault()
        await kernel.fsync(file)
      }
    })
  }
}
