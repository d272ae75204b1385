/** The waits for runs, parts and deadlines. The watched rows are small: none has an input, details or a part. */
import type { Signal } from '../../base/signal.ts'
import { isFinished } from '../claims/lines.ts'
import type { Keys } from './keys.ts'
import { partKeyOf, prefixes, timePrefixOf } from './run-key-layout.ts'
import { contentOf, type NoteRow, runRowOf } from './keyed-rows.ts'
import { runsByTime } from './keyed-run-search.ts'
import { type AwaitedKey, SharedWatch } from './shared-watch.ts'

export class RunWaits {
  readonly #keys: Keys
  readonly #runs: SharedWatch
  readonly #notes: SharedWatch
  readonly #deadlines: SharedWatch

  constructor(keys: Keys) {
    this.#keys = keys
    this.#runs = new SharedWatch(keys, prefixes.run)
    this.#notes = new SharedWatch(keys, prefixes.note)
    this.#deadlines = new SharedWatch(keys, prefixes.deadlineMs)
  }

  untilEnd(key: string, version: number, signal: Signal): Promise<void> {
    const awaited: AwaitedKey = {
      key: prefixes.run + key,
      holds: async () => {
        const [run, input] = await this.#keys.read([prefixes.run + key, prefixes.input + key])
        const row = runRowOf(run?.value)
        return row === undefined || isFinished(row.facts.state) || (input?.revision ?? 0) > version
      },
      isEndedBy: (change, revision) => {
        const row = change.kind === 'put' ? runRowOf(change.value) : undefined
        return revision > version && (row === undefined || isFinished(row.facts.state) || row.hasNewInput === true)
      },
    }
    return this.#runs.until(awaited, signal)
  }

  untilRunChanged(key: string, version: number, signal: Signal): Promise<void> {
    const awaited: AwaitedKey = {
      key: prefixes.run + key,
      holds: () => this.#differs(prefixes.run + key, version),
      isEndedBy: (_change, revision) => revision > version,
    }
    return this.#runs.until(awaited, signal)
  }

  untilPartChanged(key: string, name: string, version: number, signal: Signal): Promise<void> {
    const awaited: AwaitedKey = {
      key: prefixes.note + key,
      holds: () => this.#differs(partKeyOf(key, name), version),
      isEndedBy: (change, revision) =>
        revision > version &&
        (change.kind === 'delete' || contentOf<NoteRow>(change.value)?.names?.includes(name) !== false),
    }
    return this.#notes.until(awaited, signal)
  }

  untilDeadline(beforeMs: number, signal: Signal): Promise<void> {
    const end = timePrefixOf('deadlineMs', beforeMs)
    const awaited: AwaitedKey = {
      key: prefixes.deadlineMs,
      holds: async () => {
        for await (const [first] of runsByTime(this.#keys, 'deadlineMs', '', beforeMs, 1))
          if (first !== undefined) return first.facts.deadlineMs !== beforeMs
        return false
      },
      isEndedBy: ({ kind, key }) => kind === 'put' && key < end,
    }
    return this.#deadlines.until(awaited, signal)
  }

  async #differs(rowKey: string, version: number): Promise<boolean> {
    const [row] = await this.#keys.read([rowKey])
    return (row?.revision ?? 0) !== version
  }
}
