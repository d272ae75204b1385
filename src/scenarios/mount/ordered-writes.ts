/**
 * A program appends to several logs, and creates checkpoints between its writes. What is stored is always a prefix of
 * these steps. Under a lock, that prefix never grows once the next program has the lock.
 */
import { whileMember } from '../../kernel/membership.ts'
import type { Files } from '../../files/storage/interface.ts'
import { judgeAdditions, tokenOf, tokensIn } from './written-tokens.ts'
import type { Descriptor } from './virtual-kernel.ts'
import { expectNone, type Program, type Setting, type TextsOf, type Workload } from './mount-workload.ts'

export const logNames: readonly string[] = ['a', 'b', 'below/c']

interface Round {
  /** A step without a log is a checkpoint, whose name is the token. */
  readonly steps: { readonly token: string; readonly log?: string }[]
  /** The number of steps that the program knows to be stored. */
  confirmed: number
  /** The number of steps that were stored when a later program had the lock. */
  final?: number
}

export class OrderedWrites implements Workload {
  readonly #setting: Setting
  readonly #folder: '/locked' | '/unlocked'
  readonly #rounds: Round[] = []
  #tokens = 0

  constructor(setting: Setting, folder: '/locked' | '/unlocked') {
    this.#setting = setting
    this.#folder = folder
  }

  play(mount: string): Promise<void> {
    const { random } = this.#setting.world
    return this.#setting.run(mount, async (program) => {
      const { kernel, system, open, aimFault } = program
      if (this.#folder === '/locked') await this.#lock(program)
      const round: Round = { steps: [], confirmed: 0 }
      this.#rounds.push(round)
      const files = new Map<string, Descriptor>()
      for (let left = 2 + random.below(6); left > 0; left--) {
        const log = logNames[random.below(logNames.length)] as string
        const file = files.get(log) ?? (await open(`${this.#folder}/${log}`, 'a'))
        files.set(log, file)
        const token = tokenOf(this.#tokens++)
        await kernel.write(file, token)
        round.steps.push({ token, log })
        if (random.below(3) === 0) {
          aimFault()
          await (random.below(2) === 0 ? kernel.fsync(file) : this.#checkpoint(program, round))
          round.confirmed = round.steps.length
        }
        await system.sleep(random.below(300))
      }
    })
  }

  /** The files cannot be read at one moment. But what precedes a step of one reading must be in the next. */
  async observe(stored: Files): Promise<void> {
    const confirmed = this.#rounds.map((round) => round.confirmed)
    const first = await this.#read(stored)
    const second = await this.#read(stored)
    for (const [at, round] of this.#rounds.entries())
      this.#expectStored(round, Math.max(confirmed[at] ?? 0, reachOf(round, first)), second)
  }

  async judge(stored: Files, textsOf: TextsOf): Promise<void> {
    this.#expectFinal(this.#rounds, await this.#read(stored))
    for (const name of logNames) {
      const path = `${this.#folder}/${name}`
      const written = this.#rounds.map(({ steps }) => steps.filter(({ log }) => log === name).map(({ token }) => token))
      expectNone(this.#setting.world, 'durability', path, judgeAdditions(written, await textsOf(path)))
    }
  }

  async #lock({ kernel, system, stored, open }: Program): Promise<void> {
    const { engine, address } = system.internals.member
    await kernel.flock(await open(`${this.#folder}/lock`, 'a'), 'exclusive')
    const earlier = [...this.#rounds]
    const found = await this.#read(stored)
    // This throws if the lock was lost during the reading.
    await whileMember(engine, address)
    this.#expectFinal(earlier, found)
  }

  async #checkpoint({ system, open }: Program, { steps }: Round): Promise<void> {
    const { member } = system.internals
    const token = tokenOf(this.#tokens++)
    steps.push({ token })
    try {
      await open(`${this.#folder}/${token}`, 'wx')
    } catch (error) {
      // A change that has failed may still take effect, for as long as its mount is a member.
      if (member.endError === undefined) steps.pop()
      throw error
    }
  }

  async #read(stored: Files): Promise<Set<string>> {
    const texts = await Promise.all(logNames.map((name) => stored.text(`${this.#folder}/${name}`)))
    for await (const { name } of stored.list(this.#folder)) texts.push(name)
    return new Set(texts.flatMap(tokensIn))
  }

  #expectFinal(rounds: readonly Round[], found: ReadonlySet<string>): void {
    for (const round of rounds) {
      const reach = reachOf(round, found)
      this.#expectStored(round, Math.max(reach, round.confirmed), found)
      round.final ??= reach
      const text = `${this.#folder}: the program that began with ${round.steps[0]?.token} left ${round.final} steps, and now has ${reach}`
      this.#setting.world.expect(reach === Math.min(round.final, round.steps.length), 'fencing', text)
      if (reach < round.steps.length) this.#setting.count('cut short')
    }
  }

  #expectStored({ steps }: Round, count: number, found: ReadonlySet<string>): void {
    const missing = steps.slice(0, count).filter(({ token }) => !found.has(token))
    const complaints = missing.map(({ token }) => `${token} is missing from the steps up to ${steps[count - 1]?.token}`)
    expectNone(this.#setting.world, 'prefix', this.#folder, complaints)
  }
}

/** The number of steps up to the last one that was found. */
function reachOf({ steps }: Round, found: ReadonlySet<string>): number {
  return steps.findLastIndex(({ token }) => found.has(token)) + 1
}
