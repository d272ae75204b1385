/** The table with real processes. The gate has a sample on PostgreSQL, and `PROPERTY_SEED=7 SEEDS=20` draws so many other pairs. */
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { needsEtcd } from '../engines/fixtures/etcd.ts'
import { furtherVariant, isThorough } from '../support/effort.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { play, titleOf } from './play.ts'
import { onEtcd, onPostgres, onSqlite, type Playing } from './real-site.ts'
import { drawn, pairScripts, singleScripts } from './scripts.ts'
import type { Control } from './table.ts'

const seed = Number(process.env['PROPERTY_SEED'] ?? 5)
const pairs = Number(process.env['SEEDS'] ?? 6)
/** A play with a deadline must reach its moment before that, which a busy machine may not. The gate erases in the simulator. */
const unsampled: readonly Control[] = ['deadline', 'erase', 'encrypt']
const sampled = singleScripts.filter(({ moves }) => moves.every(({ control }) => !unsampled.includes(control)))
const pairsTitled = (pattern: RegExp) => pairScripts.filter((script) => pattern.test(titleOf(script)))
/** Encrypted systems under the controls that copy or rewrite all rows. For a rotation, the work is encrypted from its start. */
const encrypted = isThorough
  ? pairsTitled(/: encrypt \((?:rotation\), then (?:backup|migrate|rekey)|conversion\), then backup.*earlier)/)
  : pairsTitled(/between: encrypt \(rotation\), then backup.*new/)
const others = isThorough ? [...singleScripts, ...drawn(pairScripts, pairs, seed)] : drawn(sampled, 5, seed)
const scripts = new Set([...others, ...encrypted])

function playAll(on: (playing: Playing) => Promise<void>): void {
  for (const script of scripts) it(titleOf(script), () => on((site) => play(site, script)))
}

// Plays mostly wait, so the engines need not wait for each other.
describe('controls', { concurrency: true }, () => {
  describe('on PostgreSQL', { ...needsPostgres, concurrency: 1 }, () => {
    let server: TestPostgres
    before(async () => {
      server = await TestPostgres.start()
    })
    after(() => server.close())
    playAll((playing) => onPostgres(server, playing))
  })

  describe('on SQLite', { ...furtherVariant, concurrency: 1 }, () => playAll(onSqlite))

  describe('on etcd', { skip: furtherVariant.skip || needsEtcd.skip, concurrency: 1 }, () => playAll(onEtcd))
})
