/**
 * The scenario `directory-watch`: watchers of directories must be told of every change that they may see, once and in
 * order, despite faults of the directory's server, the links and their own members.
 *
 * Clients change two directories, whose server moves and dies. Each member has one watcher for each column; watchers
 * stop from time to time and continue later from where they were. What they were told is compared with the engine's
 * log. At the end, the start of the log is dropped, and a watch from that far back must report this.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { signalSource } from '../../base/signal.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import { allRights, rights } from '../../kernel/capabilities/rights.ts'
import type { Directory } from '../../core/naming/directory/client.ts'
import type { System } from '../../system/system.ts'
import type { World } from '../../simulator/members/world.ts'
import { type DirectoryStep, stepsOf, toldOf } from './directory-changes.ts'
import { keepMoving, offerDirectory, unlessExists } from './directory-locations.ts'
import { scenarioFactory, SystemRun } from '../../simulator/runs/system-run.ts'

const directories = ['a', 'b'] as const
const names = ['x', 'y', 'z'] as const
const columns = [allRights, rights.read | rights.group, rights.read | rights.other] as const
const lastName = 'last'
const moveGapMsMax = 1_500
const expiryBaseMs = 2 ** 42
/** More bytes than the engine's log keeps, written in values of the largest size. */
const floodBytes = 18_000_000
const floodValueBytes = 500_000

const retryDelayMs = 100
/** On average, the watcher stops after this many events. */
const stopsOnceIn = 6

type DirectoryEvent = ReturnType<Directory['watch']> extends AsyncIterable<infer Event> ? Event : never

interface WatcherOptions {
  readonly world: World
  readonly member: string
  readonly directory: string
  readonly held: number
  readonly open: (system: System) => Directory
}

export const directoryWatchScenario = scenarioFactory(() => WatchRun, {
  name: 'directory-watch',
  about: 'watchers of directories are told of each change that they may know of, once and in order',
  members: 3,
  durationMs: 6_000,
  program: offerDirectory,
})

class WatchRun extends SystemRun {
  protected override readonly withinMs = 60_000
  readonly #opened = new Map<string, Capability>()
  readonly #watchers: DirectoryWatcher[] = []
  #drawn = 0

  protected async direct(): Promise<void> {
    const { world } = this
    await this.#begin()
    const watching = Promise.all(this.#watchers.map((watcher) => watcher.run()))
    const moving = keepMoving(world, moveGapMsMax, () => this.count('moved'))
    const working = this.workUntilCalm({ perMember: 1, gapMsMax: 250 }, ({ member }) => this.#change(member))
    await Promise.all([working, moving])
    for (const directory of directories) await this.#checkDirectory(directory)
    await watching
    await this.#forget()
  }

  async #begin(): Promise<void> {
    const { world } = this
    for (const name of directories)
      await this.expectAnywhere(`making the directory ${name}`, async ({ directory: root }) => {
        await root.create(name).catch(unlessExists)
        this.#opened.set(name, (await root.lookup(name)).capability)
      })
    for (const member of world.names)
      for (const held of columns) {
        const directory = this.pick(directories)
        const open = (system: System) => this.#open(system, directory).restrict({ rights: held })
        const watcher = new DirectoryWatcher({ world, member, directory, held, open })
        this.#watchers.push(watcher)
        await this.expectSuccess(`the sequence of ${directory}`, () => watcher.begin())
      }
  }

  async #change(member: string): Promise<void> {
    const [directory, name] = [this.pick(directories), this.pick(names)]
    const path = `${directory}/${name}`
    const kind = this.pick(['enter', 'enter', 'enter', 'replace', 'chmod', 'chmod', 'remove', 'move', 'install'])
    await this.world.on(member, async ({ directory: root }) => {
      switch (kind) {
        case 'enter':
          return root.enter(path, this.#capability(root), { masks: this.#masks() })
        case 'replace':
          return root.replace(path, this.#capability(root), { expected: (await root.lookup(path)).version })
        case 'chmod':
          return root.chmod(path, this.#masks())
        case 'remove':
          return root.remove(path)
        case 'move':
          return root.move(path, `${this.pick(directories)}/${this.pick(names)}`)
        default:
          return root.install(
            directories.map((each) => ({
              kind: 'enter',
              path: `${each}/${name}`,
              capability: this.#capability(root),
              masks: this.#masks(),
            })),
          )
      }
    })
    this.count(kind)
  }

  /** Randomly shows a row to the group and to others. */
  #masks(): readonly number[] {
    const seenBy = (bits: number): number => (this.world.random.below(2) === 0 ? 0 : bits)
    return [allRights, seenBy(rights.read | rights.group), seenBy(rights.read | rights.other)]
  }

  #capability(root: Directory): Capability {
    return root.capability.restrict({ expiresAtMs: expiryBaseMs + ++this.#drawn })
  }

  #open(system: System, directory: string): Directory {
    const capability = this.#opened.get(directory)
    return capability === undefined ? system.directory : system.openDirectory(capability)
  }

  /** Makes a last change that all watchers see, waits for them and compares what they were told. */
  async #checkDirectory(directory: string): Promise<void> {
    const path = `${directory}/${lastName}`
    const last = await this.expectAnywhere('the last change', async ({ directory: root }) => {
      await root.enter(path, root.capability, { masks: [allRights, allRights, allRights] }).catch(unlessExists)
      return (await root.lookup(path)).version
    })
    const capability = this.#opened.get(directory)
    if (last === undefined || capability === undefined) return
    const { object } = Capability.partsOf(capability)
    const steps = await this.expectAnywhere('reading the log', ({ internals }) =>
      stepsOf(internals.member.engine, object, last),
    )
    if (steps === undefined) return
    for (const watcher of this.#watchers.filter((each) => each.options.directory === directory)) {
      await watcher.until(last, this.withinMs)
      watcher.check(steps)
      this.count('told')
    }
    await this.#checkListing(directory, steps)
  }

  /** Checks that the listing for each column matches the log, as far as the column may see it. */
  async #checkListing(directory: string, steps: readonly DirectoryStep[]): Promise<void> {
    const { world } = this
    for (const held of columns) {
      const known = new Set<string>()
      for (const step of steps)
        for (const [kind, name = ''] of toldOf(step, held).map((text) => text.split(' ')))
          if (kind === 'removed') known.delete(name)
          else known.add(name)
      const listed = await this.expectSuccess('listing', () => this.#listed(directory, held))
      const expected = [...known].toSorted().join(' ')
      const isRight = listed === undefined || listed === expected
      world.expect(
        isRight,
        'listing',
        `${directory}, rights ${held.toString(16)}: "${listed}" instead of "${expected}"`,
      )
    }
  }

  #listed(directory: string, held: number): Promise<string> {
    return this.world.on('m1', async (system) => {
      const listed: string[] = []
      for await (const { name } of this.#open(system, directory).restrict({ rights: held }).list()) listed.push(name)
      return listed.toSorted().join(' ')
    })
  }

  /**
   * Makes the engine drop the start of its log. A watcher that was told of nothing since then must be told so, and can
   * start again.
   */
  async #forget(): Promise<void> {
    const { world } = this
    const value = new Uint8Array(floodValueBytes)
    for (let bytes = 0; bytes < floodBytes; bytes += floodValueBytes)
      await this.expectAnywhere('filling the log', ({ internals }) => internals.member.engine.put('flood', value))
    const [directory] = directories
    const told = await world.on('m1', async (system) => {
      const root = this.#open(system, directory)
      try {
        for await (const event of root.watch('/', { from: 1 })) return `of ${event.sequence}`
        return 'nothing'
      } catch (error) {
        return isCardumenError(error) ? error.code : String(error)
      }
    })
    world.expect(told === 'compacted', 'compacted', `a watch from long ago was told ${told}`)
    this.count(told)
  }
}

/**
 * One watcher. It outlives its member and records what it was told.
 *
 * After each life of its member, and whenever it has stopped on its own, it continues from the last sequence number it
 * saw. In between, the watch itself must resume after failures.
 */
class DirectoryWatcher {
  readonly options: WatcherOptions
  readonly #told = new Map<number, readonly string[]>()
  readonly #who: string
  #from = 0
  #seen = 0
  readonly #over = signalSource()

  constructor(options: WatcherOptions) {
    this.options = options
    this.#who = `the watcher of ${options.directory} on ${options.member}`
  }

  /** Starts the record: later changes count. */
  async begin(): Promise<void> {
    const { world, member } = this.options
    this.#from = await world.on(member, (system) => this.options.open(system).sequence())
    this.#seen = this.#from
  }

  /** Watches until `until` has seen what it waits for. */
  async run(): Promise<void> {
    const { world, member } = this.options
    while (!this.#over.signal.aborted) {
      try {
        await world.on(member, (system) => this.#watch(system))
      } catch (error) {
        if (!isCardumenError(error)) throw error
      }
      await world.sleep(retryDelayMs)
    }
  }

  async until(sequence: number, withinMs: number): Promise<void> {
    const { world } = this.options
    await world
      .until(() => this.#seen >= sequence, { withinMs })
      .catch((error: unknown) => {
        if (!isCardumenError(error, 'timed-out')) throw error
        world.expect(false, 'progress', `${this.#who} was told ${this.#seen} of ${sequence}`)
      })
    this.#over.abort()
  }

  check(steps: readonly DirectoryStep[]): void {
    const { world, held } = this.options
    const who = `${this.#who} with the rights ${held.toString(16)}`
    const expected = steps.filter(({ sequence }) => sequence > this.#from)
    for (const step of expected) {
      const due = toldOf(step, held).join(', ')
      const told = (this.#told.get(step.sequence) ?? []).join(', ')
      world.expect(told === due, 'told', `${who} was told "${told}" of ${step.sequence} instead of "${due}"`)
    }
    const known = new Set(expected.map(({ sequence }) => sequence))
    const strange = [...this.#told.keys()].filter((sequence) => !known.has(sequence))
    world.expect(strange.length === 0, 'told', `${who} was told of ${strange.join()}, when nothing changed`)
  }

  async #watch(system: System): Promise<void> {
    const { random } = this.options.world
    const { signal } = this.#over
    try {
      for await (const event of this.options.open(system).watch('/', { from: this.#seen, signal })) {
        this.#take(event)
        if (random.below(stopsOnceIn) === 0) return
      }
    } catch (error) {
      if (!isCardumenError(error)) throw error
      // A watch may end only with its own member; it must survive all other failures.
      const isOwn = error.code === 'closed' || error.code === 'lease-lost'
      this.options.world.expect(isOwn, 'resumes', `${this.#who} ended with ${error.code}: ${error.message}`)
      throw error
    }
  }

  #take({ sequence, changes }: DirectoryEvent): void {
    const { world } = this.options
    const isLater = sequence > this.#seen
    world.expect(isLater, 'once', `${this.#who} was told of ${sequence} after it had been told of ${this.#seen}`)
    this.#seen = Math.max(this.#seen, sequence)
    this.#told.set(sequence, changes.map(({ kind, name }) => `${kind} ${name}`).toSorted())
  }
}
