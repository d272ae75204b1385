/**
 * The scenario `files`: clients on three hosts put, replace, move, remove and read files, and change their number of
 * copies. Meanwhile any member repairs and collects, and copies rot on disk. After calm every file must get its copies;
 * then one host's disk is lost, and they must get them again.
 *
 * A file is changed by one client at a time, and never again after a change in doubt, which may still happen later.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { equalBytes } from '../../base/bytes.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { isDigest } from '../../platform/content-files.ts'
import { allWantedCopies, collect, repair, setGraceMs } from '../../files/storage/client.ts'
import { blockBytes } from '../../core/members/content-operations.ts'
import type { System } from '../../system/system.ts'
import { scenarioFactory, SystemRun, tolerate } from '../../simulator/runs/system-run.ts'

const graceMs = 2_000
/** Longer than the time for which a new file is left alone. */
const laterMs = 7_200_000

interface Content {
  readonly bytes: Uint8Array
  readonly digest: string
  /** The numbers of copies that its files may have. */
  readonly copyCounts: readonly number[]
}

interface TrackedFile {
  /** It is at one of these paths, with one of these contents; undefined means that it may not exist. */
  paths: string[]
  possible: (Content | undefined)[]
  readonly everPut: Content[]
  isBusy: boolean
}

export const filesScenario = scenarioFactory(() => FilesRun, {
  name: 'files',
  about: 'no acknowledged file is lost or read wrong, each gets its copies, and garbage goes',
  members: 4,
  membersMin: 3,
  hosts: 3,
  sites: 2,
  durationMs: 8_000,
})

class FilesRun extends SystemRun {
  readonly #contents: Content[] = []
  readonly #files: TrackedFile[] = []
  #names = 0

  protected async direct(): Promise<void> {
    const { world } = this
    await Promise.all([
      this.runClients({ perMember: 1, gapMsMax: 1_200 }, ({ member }) => this.#act(member).catch(tolerate)),
      this.runClients({ perMember: 1, gapMsMax: 5_000 }, ({ member }) => this.#lookAfter(member).catch(tolerate)),
    ])
    await world.calm()
    await this.expectAnywhere('a put', (system) => system.files.put('/calm', this.#newContent([2]).bytes))
    this.#files.push({ paths: ['/calm'], possible: this.#contents.slice(-1), everPut: [], isBusy: false })
    await this.#expectCopies(await this.#readAll())
    await this.#loseDisk()
    const named = await this.#readAll()
    await this.#expectCopies(named)
    await this.#expectNoGarbage(named)
    await this.#readAll()
  }

  async #act(member: string): Promise<void> {
    const chance = this.world.random.below(100)
    if (chance < 25 || this.#files.length === 0)
      this.#files.push({ paths: [`/f${this.#names++}`], possible: [undefined], everPut: [], isBusy: false })
    const file = chance < 25 ? (this.#files.at(-1) as TrackedFile) : this.pick(this.#files)
    const [path = ''] = file.paths
    const [current] = file.possible
    if (file.isBusy || chance >= 80) return await this.world.on(member, (system) => this.#read(system, file))
    const change = async (run: (system: System) => Promise<unknown>, to: string, content: Content | undefined) => {
      Object.assign(file, { isBusy: true, paths: [path, to], possible: [current, content] })
      await this.world.on(member, run)
      Object.assign(file, { isBusy: false, paths: [to], possible: [content] })
    }
    if (chance < 45 || current === undefined) {
      const isShared = this.#contents.length > 0 && this.world.random.below(3) === 0
      const content = isShared ? this.pick(this.#contents) : this.#newContent(this.pick([[1], [1, 2], [2], [2, 3]]))
      file.everPut.push(content)
      await change(
        ({ files }) => files.put(path, content.bytes, { copies: this.pick(content.copyCounts) }),
        path,
        content,
      )
      this.count('put')
    } else if (chance < 55) {
      const target = `/f${this.#names++}`
      await change(({ files }) => files.move(path, target), target, current)
    } else if (chance < 63) await change(({ files }) => files.remove(path), path, undefined)
    else await change(({ files }) => files.setCopies(path, this.pick(current.copyCounts)), path, current)
  }

  #newContent(copyCounts: readonly number[]): Content {
    const number = this.#contents.length
    const sizeBytes = this.world.random.below(400) === 0 ? blockBytes + 100 : 8 + number
    const bytes = new Uint8Array(sizeBytes).fill(number)
    const content = { bytes, digest: sha256(bytes).toHex(), copyCounts }
    this.#contents.push(content)
    return content
  }

  async #read({ files }: System, file: TrackedFile): Promise<void> {
    const path = this.pick(file.paths)
    const bytes = await files.read(path)
    const isKnown = file.everPut.some((content) => equalBytes(content.bytes, bytes))
    this.world.expect(isKnown, 'integrity', `${path} gave bytes that were never put there`)
  }

  /** Members repair without claiming the duty, as `cardumen verify` and a former owner of the service do. */
  #lookAfter(member: string): Promise<void> {
    return this.world.on(member, async (system) => {
      const chance = this.world.random.below(10)
      if (chance < 3) await this.#rot(system)
      if (chance < 8) return await this.#repair(system, this.pick([0, 0, 1]))
      await setGraceMs(system.internals.member.engine, graceMs)
      await collect(system.internals)
      return await system.internals.contents.upkeep()
    })
  }

  /** Leaves a damaged copy on a host that had none, so that it never takes the place of the last intact one. */
  async #rot(system: System): Promise<void> {
    const { files, local } = system.internals.contents
    if (this.#contents.length === 0) return
    const { digest, bytes } = this.pick(this.#contents)
    const name = `rot/${local.unique()}`
    await files.write(name, bytes.with(-1, 255))
    if (await files.link(name, digest)) this.count('rotten')
  }

  async #repair(system: System, checkedShare: number): Promise<void> {
    const report = await repair(system.internals, allWantedCopies(system.internals.member), { checkedShare })
    for (const what of ['added', 'replaced', 'dropped'] as const) if (report[what] > 0) this.count(what)
  }

  /** Returns the highest wanted number of copies for each content that a path names. */
  async #readAll(): Promise<Map<Content, number>> {
    const { world } = this
    const named = new Map<Content, number>()
    const look = async ({ files }: System, paths: readonly string[]) => {
      for (const path of paths) {
        try {
          const stat = await files.stat(path)
          return { bytes: await files.read(path), copies: stat.kind === 'file' ? stat.copies : 0 }
        } catch (error) {
          if (!isCardumenError(error, 'name-unknown')) throw error
        }
      }
      return undefined
    }
    for (const { paths, possible } of this.#files) {
      const found = await this.expectSuccess(`reading ${paths[0]}`, () =>
        world.on(this.pick(world.names), (system) => look(system, paths)),
      )
      const content = found && this.#contents.find(({ bytes }) => equalBytes(bytes, found.bytes))
      world.expect(
        found === undefined || content !== undefined,
        'integrity',
        `${paths[0]} has bytes that were never put`,
      )
      world.expect(possible.includes(content), 'durability', `${paths[0]} is not as it was acknowledged`)
      if (content !== undefined) named.set(content, Math.max(found?.copies ?? 0, named.get(content) ?? 0))
    }
    return named
  }

  /** The contents of each host, through one of its members. */
  #disks(): System['internals']['contents'][] {
    return this.world.names.slice(0, 3).map((name) => this.world.system(name).internals.contents)
  }

  /** Records that nothing names may ask for more copies, until they are collected. */
  #expectCopies(named: ReadonlyMap<Content, number>, isExact = false): Promise<void> {
    return this.expectAnywhere('repairing', async (system) => {
      await this.#repair(system, 1)
      for (const [{ digest, bytes }, copies] of named) {
        const stored = await Promise.all(this.#disks().map(({ local }) => local.readWhole(digest)))
        const isIntact = stored.map((each) => each instanceof Uint8Array && equalBytes(each, bytes))
        const count = isIntact.filter(Boolean).length
        // h2 is alone in its site.
        if (count < copies || (isExact && count > copies) || (copies > 1 && isIntact[1] !== true))
          throw new CardumenError(
            'content-missing',
            `${digest} should have ${copies} copies, but has ${isIntact.join()}`,
          )
      }
    })
  }

  async #loseDisk(): Promise<void> {
    const { world } = this
    const lost = this.pick(this.#disks()).files
    await this.expectAnywhere('removing the files with one copy', async ({ files }) => {
      for (const file of this.#files)
        for (const path of file.paths) {
          const stat = await files.stat(path).catch((error: unknown) => {
            if (!isCardumenError(error, 'name-unknown')) throw error
          })
          if (stat?.kind !== 'file' || stat.copies > 1) continue
          file.possible = [undefined]
          await files.remove(path)
        }
    })
    for (const folder of [undefined, 'pending', 'sums', 'drafts'])
      for (const name of await lost.list(folder)) await lost.remove(name)
    await world.sleep(1)
  }

  async #expectNoGarbage(named: ReadonlyMap<Content, number>): Promise<void> {
    const { world } = this
    for (const member of world.names)
      world.inject({ kind: 'clock-jump', member, atMs: 0, jumpMs: laterMs + this.clockJumpsMs })
    const needed = new Set([...named.keys()].map(({ digest }) => digest))
    await this.expectAnywhere('collecting', async (system) => {
      await setGraceMs(system.internals.member.engine, graceMs)
      await world.sleep(graceMs)
      const { condemned, waiting } = await collect(system.internals)
      // Such a record may share the content of a named file, and ask for more copies.
      const left = condemned.files + waiting.files > 0 ? ['records that nothing names'] : []
      for (const contents of this.#disks()) {
        await contents.upkeep()
        left.push(...(await contents.files.list('pending')))
        left.push(...(await contents.files.list()).filter((name) => isDigest(name) && !needed.has(name)))
      }
      if (left.length > 0) throw new CardumenError('timed-out', `garbage is left: ${left.join(', ')}`)
    })
    await this.#expectCopies(named, true)
  }
}
