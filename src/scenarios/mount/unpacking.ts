/**
 * Programs fill and change a new folder, as `tar` and an editor do. What was acknowledged is there, with its mode and time.
 * In half of the rounds the other mount must see each change at its next `open`, and may then make the next one.
 */
import { messageOf } from '../../base/thrown.ts'
import { type Files, folderModeDefault, permissionsOf } from '../../files/storage/interface.ts'
import { errnoOf } from '../../files/mount/client.ts'
import { pick } from '../../simulator/random-streams.ts'
import { mounts, type Program, type Setting, takeoverMs, type Workload } from './mount-workload.ts'

/** A folder has no text. In an expectation, a missing mode or time matches any. */
interface Entry {
  readonly text?: string
  readonly mode?: number
  readonly modifiedMs?: number
}

/** Entries by their paths. */
type Tree = Readonly<Record<string, Entry | undefined>>

export class Unpacking implements Workload {
  readonly #setting: Setting
  readonly #rounds: Round[] = []

  constructor(setting: Setting) {
    this.#setting = setting
  }

  async play(mount: string): Promise<void> {
    const round = new Round(this.#setting, `/unpacked/${this.#rounds.length}`)
    this.#rounds.push(round)
    try {
      await round.play(mount)
    } catch (error) {
      // No other program uses the folder, so only an outage is a reason to fail.
      const errno = errnoOf(error)
      this.#setting.world.expect(errno === 'EIO', 'refusal', `${round.top}: ${errno} (${messageOf(error)})`)
      throw error
    }
  }

  async judge(stored: Files): Promise<void> {
    const found = await treeBelow(stored, '/unpacked')
    for (const { top, acknowledged, inDoubt } of this.#rounds) {
      const paths = Object.keys({ ...found, ...acknowledged, ...inDoubt }).filter((path) =>
        `${path}/`.startsWith(`${top}/`),
      )
      const differing = (tree: Tree): string[] => paths.filter((path) => !matches(found[path], tree[path]))
      const complaints = differing(acknowledged).map((path) => differenceAt(path, found[path], acknowledged[path]))
      const holds = complaints.length === 0 || differing({ ...acknowledged, ...inDoubt }).length === 0
      this.#setting.world.expect(holds, 'durability', complaints.join('; '))
    }
  }
}

class Round {
  readonly top: string
  acknowledged: Tree = {}
  /** The change that has had no answer. It takes effect wholly or not at all. */
  inDoubt: Tree = {}
  readonly #setting: Setting

  constructor(setting: Setting, top: string) {
    this.#setting = setting
    this.top = top
  }

  async play(first: string): Promise<void> {
    const { random } = this.#setting.world
    const isShared = random.below(2) === 0
    let writer = first
    for (let left = 3 + random.below(8); left > 0; left--) {
      const before = this.acknowledged
      const startedMs = this.#setting.world.nowMs
      await this.#setting.run(writer, (program) => this.#step(program))
      if (!isShared) continue
      const reader = mounts.find((mount) => mount !== writer) as string
      for (const [path, entry] of Object.entries(this.acknowledged))
        if (entry !== before[path]) await this.#expectShown(reader, path, startedMs)
      if (random.below(3) === 0) writer = reader
    }
  }

  #step(program: Program): Promise<void> {
    const { kernel, caller, home } = program
    const { random } = this.#setting.world
    const { top, acknowledged: tree } = this
    const below = `${top}/below`
    const paths = [`${top}/a`, `${top}/b`, ...(tree[below] === undefined ? [] : [`${below}/c`])]
    const path = pick(random, paths)
    const entry = tree[path]
    program.aimFault()
    if (tree[top] === undefined) return this.#mkdir(program, top)
    if (random.below(4) === 0 && tree[`${below}/c`] === undefined) {
      if (tree[below] === undefined) return this.#mkdir(program, below)
      // Few rounds get this far.
      program.aimFault(2)
      return this.#apply({ [below]: undefined }, () => kernel.rmdir(caller, home + below))
    }
    if (entry === undefined) return this.#write(program, path, 'wx')
    switch (pick(random, ['rewrite', 'rename', 'rename', 'archive', 'unlink', 'chmod', 'truncate'] as const)) {
      case 'rewrite':
        return this.#write(program, path, 'w')
      case 'rename': {
        const target = pick(
          random,
          paths.filter((each) => each !== path),
        )
        return this.#apply({ [path]: undefined, [target]: entry }, () =>
          kernel.rename(caller, home + path, home + target),
        )
      }
      case 'archive':
        return this.#archive(program, path, entry)
      case 'unlink':
        return this.#apply({ [path]: undefined }, () => kernel.unlink(caller, home + path))
      case 'chmod':
        return this.#apply({ [path]: { ...entry, mode: 0o700 } }, () =>
          kernel.change(caller, home + path, { mode: 0o700 }),
        )
      case 'truncate': {
        const shortened = { text: (entry.text as string).slice(0, 3), mode: entry.mode as number }
        return this.#apply({ [path]: shortened }, () => kernel.change(caller, home + path, { sizeBytes: 3 }))
      }
    }
  }

  /** Links a file, and moves one of its two names into another folder, where it is a file of its own. */
  async #archive(program: Program, path: string, entry: Entry): Promise<void> {
    const { kernel, caller, home } = program
    const below = `${this.top}/below`
    if (this.acknowledged[below] === undefined) await this.#mkdir(program, below)
    const [link, target] = [`${path}.link`, path.startsWith(below) ? `${this.top}/a` : `${below}/c`]
    await this.#apply({ [link]: entry }, () => kernel.link(caller, home + path, home + link))
    const moved = pick(this.#setting.world.random, [path, link])
    program.aimFault(4)
    await this.#apply({ [moved]: undefined, [target]: entry }, () => kernel.rename(caller, home + moved, home + target))
    this.#setting.count('split off')
    if (moved === path)
      await this.#apply({ [link]: undefined, [path]: entry }, () => kernel.rename(caller, home + link, home + path))
    await this.#apply({ [target]: { ...entry, mode: 0o660 } }, () =>
      kernel.change(caller, home + target, { mode: 0o660 }),
    )
  }

  async #mkdir({ kernel, caller, home }: Program, path: string): Promise<void> {
    const mode = pick(this.#setting.world.random, [0o700, 0o750, 0o755])
    await this.#apply({ [path]: { mode } }, () => kernel.mkdir(caller, home + path, mode))
  }

  async #write({ kernel, caller, open }: Program, path: string, flags: 'w' | 'wx'): Promise<void> {
    const { random } = this.#setting.world
    const mode = this.acknowledged[path]?.mode ?? 0o600
    // Equal texts share their contents, which a sweep may be removing just then.
    const text = `${random.below(pick(random, [3, 1_000_000]))} bottles`
    const file = await this.#apply({ [path]: { text: '', mode } }, () => open(path, flags, mode))
    await this.#apply({ [path]: { text, mode } }, () => kernel.write(file, text))
    const attributes = { mode: pick(random, [0o640, 0o644, 0o755]), modifiedMs: 1_000 * random.below(1_000_000) }
    await this.#apply({ [path]: { text, ...attributes } }, () => kernel.change(caller, file, attributes))
  }

  async #apply<Result>(change: Tree, call: () => Promise<Result>): Promise<Result> {
    this.inDoubt = change
    const result = await call()
    this.acknowledged = { ...this.acknowledged, ...change }
    this.inDoubt = {}
    return result
  }

  async #expectShown(mount: string, path: string, changedAtMs: number): Promise<void> {
    const setting = this.#setting
    const expected = this.acknowledged[path]
    const look = () => setting.run(mount, (program) => entryAt(program, path))
    let shown = await look()
    if (!matches(shown, expected) && setting.takeoverAtMs() > changedAtMs - takeoverMs) {
      setting.count('shown late')
      await setting.world.sleep(takeoverMs)
      shown = await look()
    }
    setting.world.expect(matches(shown, expected), 'visibility', `on ${mount}, ${differenceAt(path, shown, expected)}`)
    setting.count('shown')
  }
}

/** Reads every file. It fails if a name leads to a missing record or to missing bytes. */
async function treeBelow(stored: Files, folder: string): Promise<Tree> {
  const tree: Record<string, Entry> = {}
  for await (const { name } of stored.list(folder)) {
    const path = `${folder}/${name}`
    const stat = await stored.stat(path)
    if (stat.kind === 'folder') {
      tree[path] = { mode: stat.mode ?? folderModeDefault }
      Object.assign(tree, await treeBelow(stored, path))
    } else {
      const text = await stored.text(stat.capability)
      tree[path] = { text, modifiedMs: stat.modifiedMs, ...(stat.kind === 'file' && { mode: permissionsOf(stat) }) }
    }
  }
  return tree
}

async function entryAt({ kernel, caller, home }: Program, path: string): Promise<Entry | undefined> {
  try {
    const { kind, mode, modifiedMs } = await kernel.stat(home + path)
    return kind === 'folder' ? { mode } : { text: await kernel.text(caller, home + path), mode, modifiedMs }
  } catch (error) {
    if (errnoOf(error) !== 'ENOENT') throw error
    return undefined
  }
}

function matches(found: Entry | undefined, expected: Entry | undefined): boolean {
  if (found === undefined || expected === undefined) return found === expected
  const { text, mode = found.mode, modifiedMs = found.modifiedMs } = expected
  return found.text === text && found.mode === mode && found.modifiedMs === modifiedMs
}

function differenceAt(path: string, found: Entry | undefined, expected: Entry | undefined): string {
  return `${path} is ${JSON.stringify(found ?? 'absent')} instead of ${JSON.stringify(expected ?? 'absent')}`
}
