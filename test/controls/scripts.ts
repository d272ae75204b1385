/** Which plays there are: each cell at each moment and in each way, and pairs of controls. */
import { seededRandom } from '../../src/base/random.ts'
import { controlDrivers } from './controls.ts'
import { kindDrivers } from './kinds.ts'
import type { Move, Script } from './play.ts'
import { cellAt, type Control, controlNames, type Kind, kindNames, type Moment, moments } from './table.ts'

const moves: readonly Move[] = controlNames.flatMap((control) =>
  (controlDrivers[control].ways ?? ['']).map((way) => ({ control, way })),
)
/** These leave no worker. */
const stops: readonly Control[] = ['close and drain', 'kill -9', 'backup and restore', 'migrate', 'rekey', 'encrypt']

/** The kinds that can meet these controls at that moment, all in one system. */
function scriptsOf(chosen: readonly Move[]): Script[] {
  const scripts = moments.map((moment) => ({
    kinds: kindNames.filter((kind) => canMeet(kind, moment, chosen)),
    moment,
    moves: chosen,
  }))
  return scripts.filter(({ kinds }) => kinds.length > 0)
}

function canMeet(kind: Kind, moment: Moment, chosen: readonly Move[]): boolean {
  const cells = chosen.map(({ control }) => cellAt(kind, control, moment))
  if (!kindDrivers[kind].moments.includes(moment) || cells.some((cell) => cell.kind === 'impossible')) return false
  const [first, second] = chosen
  if (first === undefined || second === undefined) return true
  if (kind === 'kept service' && first.control === 'cancel') return canFollowDeletion(kind, second)
  if (first.control === 'delete and empty' && cells[0]?.kind === 'ends') return canFollowDeletion(kind, second)
  // The undos that an erasure has waited for would run again.
  if (first.control === 'erase' && kind === 'undo' && second.way === 'an earlier backup') return false
  if (first.control === 'erase') return canFollowDeletion(kind, second)
  // A new start has a new time limit.
  const controls = chosen.map(({ control }) => control)
  const startsAgain = stops.includes(first.control) || second.way === 'an earlier backup'
  if (kindDrivers[kind].limitsEachStart && controls.includes('deadline') && startsAgain) return false
  if (first.control === 'discard' && cells[0]?.kind === 'ends') return canFollowDeletion(kind, second)
  if (second.control === 'retry') return cells[0]?.kind === 'ends'
  // Only its server can change an object.
  return !(kind === 'alarm' && stops.includes(first.control) && second.control === 'cancel')
}

/** Deleted, erased or discarded work has nothing to act on. A new consumer creates its subscription again. */
function canFollowDeletion(kind: Kind, { control }: Move): boolean {
  if (kind === 'subscription') return control === 'work pause'
  return stops.includes(control) || ['work pause', 'workOff', 'rollout and rollback'].includes(control)
}

/** After a retry, a rollout, a `workOff` or a stop, the work is no longer at its moment, on which some cells depend. */
function canFollow({ control: first }: Move, { control: second }: Move): boolean {
  if (first === second || first === 'retry' || first === 'rollout and rollback' || first === 'workOff') return false
  // An erasure waits for cleanups, and so for the end of the pause.
  if (first === 'work pause' && second === 'erase') return false
  return !(stops.includes(first) && second === 'delete and empty')
}

export const singleScripts: readonly Script[] = moves.flatMap((move) => scriptsOf([move]))

export const pairScripts: readonly Script[] = moves.flatMap((first) =>
  moves.filter((second) => canFollow(first, second)).flatMap((second) => scriptsOf([first, second])),
)

/** Only a site of real processes has keys of encryption. */
export function needsNoKeys({ moves: chosen }: Script): boolean {
  return chosen.every(({ control }) => control !== 'encrypt')
}

export function forEachKind(scripts: readonly Script[]): readonly Script[] {
  return scripts.flatMap((script) => script.kinds.map((kind) => ({ ...script, kinds: [kind] })))
}

export function drawn(scripts: readonly Script[], count: number, seed: number): readonly Script[] {
  const random = seededRandom(seed)
  const left = [...scripts]
  return Array.from({ length: Math.min(count, left.length) }, () => left.splice(random.below(left.length), 1)).flat()
}
