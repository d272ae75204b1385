/** What each rank of a program runs, and how their outcomes add up. A program that is not a gang has one rank. */
import { shellCodeOf } from '../../os/child-exit.ts'
import type { Outcome, Program } from './interface.ts'
import type { Reservation } from './pool/reservations.ts'

/** By rank. Undefined for a rank that has not ended. */
export type Outcomes = readonly (Outcome | undefined)[]

/** The program with the executable and the variables of one rank. */
export function programOfRank(program: Program, { id, needs, shares }: Reservation, rank: number): Program {
  const env: Record<string, string> = { ...program.options.env, CARDUMEN_CORES: String(needs['cores']) }
  for (const [name, numbers] of Object.entries(shares[rank]?.units ?? {})) {
    env[`CARDUMEN_RESOURCE_${name.toUpperCase()}`] = numbers.join()
    if (name === 'gpu') env['CUDA_VISIBLE_DEVICES'] = numbers.join()
  }
  const part = program.gang?.parts.flatMap((each) => Array.from({ length: each.ranks }, () => each))[rank]
  if (part === undefined) return { ...program, options: { ...program.options, env } }
  Object.assign(env, {
    CARDUMEN_RANK: String(rank),
    CARDUMEN_GANG_ID: id,
    CARDUMEN_GANG_SIZE: String(shares.length),
    CARDUMEN_GANG_HOSTS: shares.map(({ host }) => host).join(),
    CARDUMEN_GANG_ADDRESSES: shares.map(({ networkAddress }) => networkAddress).join(),
  })
  const args = part.args.map((each) => each.replaceAll('{}', String(rank)))
  return { ...program, file: part.file, origin: part.origin, options: { ...program.options, args, env } }
}

/** Whether a rank has ended in a way that leaves its partners waiting in vain. */
export function isBroken(outcomes: Outcomes): boolean {
  return outcomes.some((outcome) => outcome !== undefined && weightOf(outcome) > 0)
}

/** The outcome that decides for the whole program, once all ranks have ended. */
export function decisive(outcomes: Outcomes): Outcome | undefined {
  const ended = outcomes.filter((outcome) => outcome !== undefined)
  if (ended.length < outcomes.length) return undefined
  return ended.toSorted((left, right) => weightOf(right) - weightOf(left))[0]
}

/** A cause outweighs its effects: a lost rank makes its partners fail, and a failed one has them stopped. */
function weightOf(outcome: Outcome): number {
  switch (outcome.kind) {
    case 'exited':
      return shellCodeOf(outcome.status) === 0 ? 0 : 2
    case 'interrupted':
      return outcome.isRequested ? 1 : 3
    case 'refused':
      return 4
    case 'changes-lost':
      return 5
  }
}
