/**
 * The level that plays the textbook's counterexamples to quorum algorithms, which chance alone almost never draws.
 *
 * The members make their calls in turn. A turn has time for two round trips, each within one group: a bare majority, a
 * minority, or the member alone. All other messages are held back, so the next member knows as little as it can.
 */
import type { Random } from '../../base/random.ts'
import type { Distribution, Fault } from '../../simulator/faults/fault.ts'
import { pick, randomStream } from '../../simulator/random-streams.ts'
import { memberNames } from '../../simulator/scenario.ts'
import { planOf } from '../../simulator/search/plans.ts'
import type { Problem } from '../problems/problem.ts'
import type { Level } from './exercise.ts'

const hopMs = 10
const turnMs = 80
const durationMs = 2_000
const never: Distribution = { kind: 'constant', ms: durationMs }
/** Late replies arrive at this time, when their callers have given up and are trying again. */
const lateReplyMs = 900

/**
 * A script has the turns of m1, m2 and so on. A turn has a word for each round trip, with a mark for each member:
 * `.` is not reached, `+` answers, `!` answers and restarts, `>` gets the request a turn late, `<` answers very late,
 * and `~` stays connected by a slow link.
 */
type Script = readonly [string, ...string[]]

const scripts: readonly Script[] = [
  // Only m1 has the older value. It meets the newer one in its own retry, or in the turn of m3 or m2.
  ['.+. ...', '..+ ..+'],
  ['.+. ...', '..+ ..+', '+.. +..'],
  ['.+. ...', '..+ +..', '+.. +..'],
  // An old request reaches a member that has missed the first round trip of a newer one, has seen it, or has forgotten it.
  ['...++ ..>..', '...++ ..++.', '', '', '+.+.. +.+..'],
  ['..+ ..>', '..+ ..+'],
  ['..+ ..>', '..! ..+'],
  // The only member in both majorities restarts.
  ['..+ ..!', '..+ ..+'],
  // A reply to an abandoned attempt, alone or followed by a current one.
  ['..< ...', '..+ ..+'],
  ['..~<. .....', '...++ ...++'],
  // Two halves.
  ['.+.. .+..', '', '...+ ...+'],
  // m2 sees an unfinished write in its first or second round trip, and the majority of m4 does not.
  ['.++.. .....', '+.+.. .....', '', '..+.+ ..+.+'],
  ['.++.. .....', '..++. +.+..', '', '..+.+ ..+.+'],
]

interface Turns extends Pick<Level, 'seeds' | 'points'> {
  readonly restarts: boolean
}

/** A run ends with messages still held, so `points` can only name claims of safety. */
export function inTurns(problem: Problem, { seeds, points, restarts }: Turns): Level {
  return {
    name: 'quorums',
    about: {
      en: `each call reaches only some members${restarts ? ', which can restart' : ''}`,
      es: `cada llamada llega solo a algunos miembros${restarts ? ', que pueden reiniciarse' : ''}`,
    },
    statesMax: 0,
    seeds,
    points,
    assumptions: {
      faults: restarts ? ['delay', 'duplicate', 'crash'] : ['delay', 'duplicate'],
      restarts,
      quietMs: 0,
      client: (setup) =>
        problem.client({ ...setup, rounds: 2 }).map((step, at) => {
          const turns = at === 0 && setup.life === 1 ? setup.index : setup.random.below(8)
          return { ...step, afterMs: 1 + turns * turnMs }
        }),
    },
    plan(scenario, seed) {
      const random = randomStream(seed, 'turns')
      const script = seed % 3 === 0 ? drawnScript(random) : pick(random, scripts)
      const names = memberNames(script[0].indexOf(' '))
      const afterwards = {
        atMs: script.join().includes('<') ? lateReplyMs : names.length * turnMs,
        untilMs: durationMs,
      }
      const faults: Fault[] = [
        { kind: 'duplicate', atMs: 0, untilMs: afterwards.atMs, rate: random.below(3) === 0 ? 1 : 0 },
        { kind: 'delay', atMs: 0, untilMs: afterwards.atMs, delay: never },
        ...script.flatMap((turn, index) => faultsOf(turn, index, random)),
        { kind: 'delay', ...afterwards, delay: { kind: 'uniform', minMs: 1, maxMs: pick(random, [10, 100]) } },
      ]
      return planOf(scenario, seed, {
        members: names.length,
        durationMs,
        faults: scenario.admit?.(faults, names) ?? faults,
      })
    },
  }
}

function drawnScript(random: Random): Script {
  const members = pick(random, [3, 3, 3, 4, 5])
  const majority = Math.floor(members / 2) + 1
  const trip = (caller: number, size: number): string => {
    const group = new Set([caller])
    while (group.size < size) group.add(random.below(members))
    const marksOf = (index: number): string => (index === caller ? '.' : group.has(index) ? '+++++++!!<' : '..>')
    return Array.from({ length: members }, (_, index) => pick(random, marksOf(index).split(''))).join('')
  }
  const turn = (caller: number): string => {
    const size = pick(random, [2, majority, majority])
    return `${trip(caller, size)} ${trip(caller, pick(random, [1, size, size]))}`
  }
  return [turn(0), ...Array.from({ length: members - 1 }, (_, index) => turn(index + 1))]
}

/** Opens links for a moment: of two delays on one link, the one that begins later applies. */
function faultsOf(turn: string, index: number, random: Random): Fault[] {
  const caller = `m${index + 1}`
  return turn.split(' ').flatMap((marks, trip) =>
    marks.split('').flatMap((mark, position): Fault[] => {
      const member = `m${position + 1}`
      const atMs = index * turnMs + trip * 2 * hopMs + 1
      if (mark === '~')
        return [opening(caller, member, atMs, turnMs), opening(member, caller, atMs, turnMs)].map((link) => ({
          ...link,
          untilMs: lateReplyMs,
        }))
      const arrivalMs = atMs + (mark === '>' ? turnMs - hopMs / 2 + random.below(4) * hopMs : hopMs)
      const request = opening(caller, member, atMs, arrivalMs - atMs)
      const reply = opening(member, caller, arrivalMs, mark === '<' ? lateReplyMs - arrivalMs + 1 : hopMs)
      // The member may still be writing. Earlier writes have put off the second round trip a little.
      const crashMs = arrivalMs + 0.1 + 4 * trip * random.next()
      const crash = { kind: 'crash', how: 'machine', member, atMs: crashMs, untilMs: crashMs + 1 } as const
      return mark === '.' ? [] : [request, reply, ...(mark === '!' ? [crash] : [])]
    }),
  )
}

function opening(from: string, to: string, atMs: number, ms: number): Fault {
  return { kind: 'delay', from, to, atMs: atMs - 0.5, untilMs: atMs + hopMs, delay: { kind: 'constant', ms } }
}
