/** Every cell of the table in the simulator, and pairs of controls. `PROPERTY_SEED=7 SEEDS=500` draws so many other pairs. */
import process from 'node:process'
import { describe, it } from 'node:test'
import { isThorough, slow } from '../support/effort.ts'
import { play, type Script, titleOf } from './play.ts'
import { drawn, forEachKind, needsNoKeys, pairScripts, singleScripts } from './scripts.ts'
import { simulated } from './simulated-site.ts'

const seed = Number(process.env['PROPERTY_SEED'] ?? 1)
const pairs = Number(process.env['SEEDS'] ?? (isThorough ? Infinity : 30))
/** These pairs have found faults, so they are always played. */
const telling =
  /queued: (?:work pause, then (?:cancel$|backup and restore \(an earlier)|deadline, then retry|queue pause, then rollout)/
const chosenPairs = new Set([
  ...pairScripts.filter((script) => telling.test(titleOf(script))),
  ...drawn(pairScripts.filter(needsNoKeys), pairs, seed),
])

function isPlayed({ kinds: [kind], moment }: Script): boolean {
  // It differs from a workflow only until its first step has ended.
  if (kind === 'workflow with declared steps') return isThorough || moment === 'running'
  return kind !== 'staged start' && kind !== 'start from SQL'
}

describe('one control', slow, () => {
  for (const script of forEachKind(singleScripts.filter(needsNoKeys)).filter(isPlayed))
    it(titleOf(script), () => simulated((site) => play(site, script)))
})

describe('two controls', slow, () => {
  for (const script of chosenPairs) it(titleOf(script), () => simulated((site) => play(site, script)))
})
