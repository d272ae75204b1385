/**
 * The scenario `directory`: clients on all members look up, enter, replace, remove, move, chmod and install names in
 * two directories whose own names move, while the directory's server moves and dies. The results must be linearizable
 * over all rows together: a move, an install or a look-up of several names happens at one moment.
 *
 * Every write is unique: it has a capability with its own expiry, or its own mask. A look-up therefore shows whose
 * write it saw. A change that was rejected because a name exists or is missing counts as an observation of that.
 */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import type { Directory } from '../../core/naming/directory/client.ts'
import { pairEvents } from '../../simulator/checkers/read-history.ts'
import { checkLinearizable } from '../../simulator/checkers/linearizable.ts'
import { absent, besides, type Change, directoryModel, done, exists, shownOf } from './directory-model.ts'
import { keepMoving, offerDirectory, unlessExists } from './directory-locations.ts'
import { scenarioFactory, SystemRun, tolerate } from '../../simulator/runs/system-run.ts'

const links = { p: 'A', q: 'B' } as const
/** Names in the root between which the links move. */
const linkNames = ['p', 'q', 'r'] as const
const leafNames = ['x', 'y'] as const
const leafPaths = linkNames.flatMap((link) => leafNames.map((leaf) => `${link}/${leaf}`))
const allPaths = [...linkNames, ...leafPaths]
/**
 * The name of a link in each directory that leads back to it. It makes long paths possible, so that more changes happen
 * while a path is resolved.
 */
const circle = 'self'
const model = directoryModel(links, circle)
const moveGapMsMax = 1_500
const burstMs = 150
const burstSpreadMs = 3
const rushMs = 1_500
const rushGapMsMax = 20
const crashGapMsMax = 400
const rushDelay = { kind: 'exponential', minMs: 0, meanMs: 8, maxMs: 100 } as const
/** Far in the future, so that no capability expires. Each write adds its own number. */
const expiryBaseMs = 2 ** 42
const configurationsMax = 3_000_000

export const directoryScenario = scenarioFactory(() => DirectoryRun, {
  name: 'directory',
  about: 'names are looked up and changed, in several directories at once, and all of it is linearizable',
  members: 3,
  durationMs: 6_000,
  program: offerDirectory,
})

class DirectoryRun extends SystemRun {
  protected override readonly withinMs = 60_000
  /** What a client last saw at each path, so that conditional changes have a chance to succeed. */
  readonly #lastSeen = new Map<string, { readonly shown: string; readonly version: number }>()
  /** The capabilities of the directories themselves. */
  readonly #directories = new Map<string, Capability>()
  #root: Capability | undefined
  #drawn = 0

  protected async direct(): Promise<void> {
    const { world } = this
    await this.#begin()
    const moving = keepMoving(world, moveGapMsMax, () => this.count('moved'))
    const working = this.workUntilCalm({ perMember: 2, gapMsMax: 250 }, ({ name, member }) =>
      this.#operate(name, member),
    )
    await Promise.all([working, moving])
    await this.#rush()
    for (const name of world.names)
      await this.expectSuccess(`a look-up of everything from ${name}`, () =>
        this.#lookUp(`${name}, last`, name, allPaths),
      )
    world.check(checkLinearizable(pairEvents(this.history.events, model), model, { configurationsMax }))
  }

  /** Creates the directories. They may already exist if an earlier answer was lost. */
  async #begin(): Promise<void> {
    for (const [name, label] of Object.entries(links))
      await this.expectSuccess(`making the directory ${name}`, async () => {
        await this.world.on('m1', async ({ directory: root }) => {
          await root.create(name).catch(unlessExists)
          const { capability } = await root.lookup(name)
          await root.enter(`${name}/${circle}`, capability).catch(unlessExists)
          this.#directories.set(label, capability)
          this.#root = root.capability
        })
      })
  }

  /**
   * Makes many concurrent operations with a slow engine, so that much changes between two reads of one operation, while
   * servers die.
   */
  async #rush(): Promise<void> {
    const { world } = this
    const untilMs = world.nowMs + rushMs
    const lift = world.inject({ kind: 'engine-slow', delay: rushDelay, atMs: 0 })
    const act = async (member: string, client: string): Promise<void> => {
      while (world.nowMs < untilMs) {
        await world.sleep(world.random.next() * rushGapMsMax)
        await this.#act(client, member).catch(tolerate)
      }
    }
    const acting = world.names.flatMap((member) => [1, 2, 3].map((each) => act(member, `${member}, rush ${each}`)))
    await Promise.all([...acting, this.#crashServers(untilMs)])
    lift()
  }

  async #crashServers(untilMs: number): Promise<void> {
    const { world } = this
    while (world.nowMs < untilMs) {
      await world.sleep(world.random.next() * crashGapMsMax)
      const server = world.names.find((name) => world.isUp(name) && world.system(name).internals.directories.isServing)
      if (server === undefined) continue
      world.crash(server)
      await world.restart(server)
    }
  }

  /** Clients act in bursts, so that many changes overlap. */
  async #operate(client: string, member: string): Promise<void> {
    const { nowMs, random } = this.world
    await this.world.sleep(burstMs - (nowMs % burstMs) + random.next() * burstSpreadMs)
    if (this.world.isUp(member)) await this.#act(client, member)
  }

  async #act(client: string, member: string): Promise<void> {
    if (member === this.world.names.at(-1)) return this.#look(client, member)
    const kinds = [
      'lookup',
      'lookup',
      'lookup',
      'enter',
      'replace',
      'remove',
      'chmod',
      'move',
      'link',
      'install',
    ] as const
    const kind = this.pick(kinds)
    const path = this.pick(leafPaths)
    switch (kind) {
      case 'lookup':
        return this.#look(client, member)
      case 'link':
        return this.#move(client, member, this.pick(linkNames), this.pick(linkNames))
      case 'move':
        return this.#move(client, member, path, this.pick(leafPaths))
      case 'install':
        return this.#install(client, member)
      default:
        return this.#change(client, member, kind, path)
    }
  }

  /** Looks names up. The last member does nothing else, so its cache is never corrected by changes of its own. */
  #look(client: string, member: string): Promise<void> {
    const isMany = this.world.random.below(2) === 0
    const path = this.pick(leafPaths).replace('/', `/${`${circle}/`.repeat(this.world.random.below(6))}`)
    const leaf = this.pick(leafNames)
    const pairs = [`p/${leaf}`, `q/${leaf}`]
    const many = this.pick([allPaths, linkNames, linkNames, pairs])
    return this.#lookUp(client, member, isMany ? many : [path])
  }

  async #lookUp(client: string, member: string, paths: readonly string[]): Promise<void> {
    const run = async ({ directory: root }: { readonly directory: Directory }): Promise<string[]> => {
      const [only = ''] = paths
      const found = paths.length === 1 ? [await lookUpOne(root, only)] : await root.lookupMany(paths)
      return found.map((each, at) => this.#shown(paths[at] ?? '', each))
    }
    const asked = { f: 'lookup', value: paths }
    await this.history.record(client, asked, () => this.world.on(member, run))
    this.count(paths.length === 1 ? 'lookup' : 'setlookup')
  }

  async #change(client: string, member: string, kind: 'enter' | 'replace' | 'remove' | 'chmod', path: string) {
    const number = ++this.#drawn
    const id = idOf(number)
    const capability = this.#capability(number)
    const seen = this.#lastSeen.get(path)
    const { version: expected = 0, shown = '' } = seen ?? {}
    const isUnconditional = seen === undefined || this.world.random.below(2) === 0
    const mask = (0xffff | (number << 16)) >>> 0
    const changes = {
      enter: [['enter', path, id], (root: Directory) => root.enter(path, capability)],
      replace: [['replace', path, id, shown], (root: Directory) => root.replace(path, capability, { expected })],
      remove: [
        ['remove', path, isUnconditional ? null : shown],
        (root: Directory) => root.remove(path, isUnconditional ? {} : { expected }),
      ],
      chmod: [['chmod', path, mask], (root: Directory) => root.chmod(path, [mask])],
    } as const
    const [change, run] = changes[kind]
    await this.#record(client, member, change, run)
  }

  #move(client: string, member: string, source: string, target: string): Promise<void> {
    return this.#record(client, member, ['move', source, target], (root) => root.move(source, target))
  }

  async #record(client: string, member: string, change: Change, run: (root: Directory) => Promise<number>) {
    const attempt = async (): Promise<string> => {
      try {
        await this.world.on(member, (system) => run(system.directory))
        this.count(`${change[0]} done`)
        return done
      } catch (error) {
        const saw = isCardumenError(error) && error.executed === 'no' ? whatWasSeen(error) : undefined
        if (isCardumenError(error)) this.count(`${change[0]} ${error.code}`)
        if (saw === undefined) throw error
        return saw
      }
    }
    await this.history.record(client, { f: 'change', value: [change] }, attempt)
  }

  /** Makes several changes at once: swaps the two links, or enters or replaces a leaf in both directories. */
  async #install(client: string, member: string): Promise<void> {
    const planned = this.pick(['swap', 'both', 'replace'])
    const parts = planned === 'swap' ? this.#swap() : this.#bothLeaves(planned === 'replace')
    if (parts.length < 2) return
    const run = async (): Promise<string> => {
      await this.world.on(member, (system) => system.directory.install(parts.map(([, change]) => change)))
      return done
    }
    const value = parts.map(([change]) => change)
    await this.history.record(client, { f: 'install', value }, run)
    this.count(`install ${planned}`)
  }

  #swap(): readonly Part[] {
    const [one, other] = linkNames.flatMap((name) => {
      const seen = this.#lastSeen.get(name)
      const label = seen?.shown.split(' ')[0] ?? ''
      const capability = this.#directories.get(label)
      return seen === undefined || capability === undefined ? [] : [{ path: name, ...seen, label, capability }]
    })
    if (one === undefined || other === undefined) return []
    const part = (at: typeof one, to: typeof one): Part => [
      ['replace', at.path, to.label, at.shown],
      { kind: 'replace', path: at.path, capability: to.capability, expected: at.version },
    ]
    return [part(one, other), part(other, one)]
  }

  #bothLeaves(isReplacing: boolean): readonly Part[] {
    const leaf = this.pick(leafNames)
    const number = ++this.#drawn
    return ['p', 'q'].flatMap((link, index): readonly Part[] => {
      const path = `${link}/${leaf}`
      const capability = this.#capability(number, index)
      const id = idOf(number, index)
      const seen = this.#lastSeen.get(path)
      if (!isReplacing) return [[['enter', path, id], { kind: 'enter', path, capability }]]
      if (seen === undefined) return []
      const { version: expected, shown } = seen
      return [[['replace', path, id, shown], { kind: 'replace', path, capability, expected }]]
    })
  }

  /** Returns a unique capability. It leads to the root, which is harmless because this scenario never opens it. */
  #capability(number: number, index = 0): Capability {
    const root = this.#root
    if (root === undefined) throw new CardumenError('root-absent', 'The scenario has not begun.')
    return root.restrict({ expiresAtMs: expiryBaseMs + 2 * number + index })
  }

  #shown(path: string, found: Found | undefined): string {
    if (found === undefined) {
      this.#lastSeen.delete(path)
      return absent
    }
    const { capability, version } = found
    const { expiresAtMs } = capability
    const shown = shownOf(this.#idOf(capability, expiresAtMs), capability.rights)
    this.#lastSeen.set(path, { shown, version })
    return shown
  }

  #idOf(capability: Capability, expiresAtMs: number | undefined): string {
    if (expiresAtMs !== undefined) {
      const written = expiresAtMs - expiryBaseMs
      return idOf(Math.floor(written / 2), written % 2)
    }
    for (const [label, each] of this.#directories) if (each.equals(capability)) return label
    return 'another'
  }
}

/** @param index - the row's position among those of one install. */
function idOf(number: number, index = 0): string {
  return `v${number}${index === 0 ? '' : besides}`
}

type Found = Awaited<ReturnType<Directory['lookup']>>
type DirectoryChange = Parameters<Directory['install']>[0][number]

/** One change, in the form of the model and in that of the directory. */
type Part = readonly [Change, DirectoryChange]

async function lookUpOne(root: Directory, path: string): Promise<Found | undefined> {
  try {
    return await root.lookup(path)
  } catch (error) {
    if (!isCardumenError(error, 'name-unknown')) throw error
    return undefined
  }
}

function whatWasSeen({ code }: CardumenError): string | undefined {
  if (code === 'name-unknown') return absent
  return code === 'name-exists' ? exists : undefined
}
