/** The table also holds where all workers are on demand. `PROPERTY_SEED=7 SEEDS=500` draws so many other plays. */
import process from 'node:process'
import { describe, it } from 'node:test'
import { isThorough, slow } from '../support/effort.ts'
import { isOfDaemon } from './kinds.ts'
import { OnDemandSite } from './on-demand-site.ts'
import { play, type Script, titleOf } from './play.ts'
import { drawn, forEachKind, needsNoKeys, pairScripts, singleScripts } from './scripts.ts'
import { simulated } from './simulated-site.ts'
import type { Control } from './table.ts'

const seed = Number(process.env['PROPERTY_SEED'] ?? 1)
const count = (thorough: number): number => Number(process.env['SEEDS'] ?? (isThorough ? thorough : 6))
/** Only PostgreSQL's own code moves staged rows, so real processes play these with staged starts. */
const moves: readonly Control[] = ['backup and restore', 'migrate', 'rekey']

function isPlayed(script: Script): boolean {
  const [kind] = script.kinds
  if (kind === undefined || kind === 'alarm' || kind === 'subscription' || isOfDaemon(kind)) return false
  const isStaged = kind === 'staged start' || kind === 'start from SQL'
  return !isStaged || !script.moves.some(({ control }) => moves.includes(control))
}

for (const [title, scripts, thorough] of [
  ['one control with workers on demand', singleScripts, Infinity],
  ['two controls with workers on demand', pairScripts, 300],
] as const)
  describe(title, slow, () => {
    for (const script of drawn(forEachKind(scripts.filter(needsNoKeys)).filter(isPlayed), count(thorough), seed))
      it(titleOf(script), () => simulated((site) => play(site, script), OnDemandSite))
  })
