/** What `cardumen.start` and `cardumen.send` do in PostgreSQL, for the simulator's table of staged rows. */
import { toUtf8 } from '../../src/base/text.ts'
import { sqlPartitionPrefix } from '../../src/platform/staging.ts'
import type { System } from '../../src/system/system.ts'
import type { StagedTable, VirtualStaging, VirtualTransaction } from '../../src/simulator/engine/virtual-staging.ts'
import { encodeRow } from '../../src/core/store/row-formats.ts'

export function stagedTableOf(system: System): StagedTable {
  return (system.internals.member.engine.staging as VirtualStaging).table
}

/** It needs no member. */
export class SimulatedSql {
  readonly #wallMs: () => number
  #count = 0

  constructor(wallMs: () => number) {
    this.#wallMs = wallMs
  }

  start(transaction: VirtualTransaction, work: string, name: string, args: readonly unknown[], options: object): void {
    this.#stage(transaction, 'start-json', `start ${work}.${name}`, { work, function: name, arguments: args, options })
  }

  send(transaction: VirtualTransaction, key: string, name: string, value: unknown): void {
    this.#stage(transaction, 'send-json', `send "${name}" to run "${key}"`, { key, name, value })
  }

  #stage(transaction: VirtualTransaction, kind: string, subject: string, fields: object): void {
    const atMs = Math.floor(this.#wallMs())
    const id = `${atMs.toString(36).padStart(9, '0')}-${(++this.#count).toString(16).padStart(32, '0')}`
    const bytes = toUtf8(JSON.stringify({ ...fields, atMs }))
    transaction.add({ id, partition: sqlPartitionPrefix + id, value: encodeRow({ kind, subject, bytes }) })
  }
}
