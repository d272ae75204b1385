/** What each rank of a program runs, and how their outcomes add up. A program that is not a gang has one rank. */
import { exitCodeFor } from '../../platform/exit-codes.ts'
import { tasksOfRank } from '../../platform/slurm-job.ts'
import type { Reservation } from '../pool/client.ts'
import { type Outcome, type Program, reservationVariable } from './interface.ts'

type Share = Reservation['shares'][number]

/** By rank. Undefined for a rank that has not ended. */
export type Outcomes = readonly (Outcome | undefined)[]

/** The program with the executable and the variables of one rank. */
export function programOfRank(program: Program, reservation: Reservation, rank: number): Program {
  return program.gang?.isMpi === true ? mpiRank(program, reservation, rank) : plainRank(program, reservation, rank)
}

/** The first rank on each host runs all MPI processes there, so it gets the memory and the units of the others too. */
function mpiRank(program: Program, reservation: Reservation, rank: number): Program {
  const { shares } = reservation
  const [first, own] = [shares[0], shares[rank]]
  if (first === undefined || own === undefined) return program
  const sharesOn = (host: string): Reservation['shares'] => shares.filter((share) => share.host === host)
  const local = sharesOn(own.host)
  const units = Object.fromEntries(
    Object.keys(own.units).map((name) => [name, local.flatMap((share) => share.units[name] ?? [])]),
  )
  const plain = plainRank(program, { ...reservation, shares: shares.with(rank, { ...own, units }) }, rank)
  const { memoryMegabytesMax: megabytes } = plain.options
  const options = { ...plain.options, memoryMegabytesMax: megabytes && megabytes * local.length }
  // The output of all processes comes through mpiexec.
  if (rank > 0)
    return {
      ...plain,
      options: { ...options, slurm: undefined },
      output: undefined,
      mpiRole: { kind: 'shell', rank, launcher: first },
    }
  const { slurm } = options
  const slotsOf = (share: Share): number => (slurm ? tasksOfRank(slurm, shares.indexOf(share), shares.length) : 1)
  const hosts = shares.flatMap((share, at) => {
    const { host: name, networkAddress } = share
    const ranks = sharesOn(name).reduce((sum, each) => sum + slotsOf(each), 0)
    return sharesOn(name)[0] === share ? { name, networkAddress, rank: at, ranks } : []
  })
  // The command runs once, so `{}` in it is not a rank.
  const args = program.gang?.parts[0]?.args ?? []
  return { ...plain, options: { ...options, args }, mpiRole: { kind: 'launcher', hosts } }
}

function plainRank(program: Program, { id, needs, shares }: Reservation, rank: number): Program {
  const env: Record<string, string> = {
    ...program.options.env,
    CARDUMEN_CORES: String(needs['cores']),
    [reservationVariable]: id,
  }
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
      return exitCodeFor(outcome.status) === 0 ? 0 : 2
    case 'interrupted':
      return outcome.isRequested ? 1 : 3
    case 'refused':
      return 4
    case 'changes-lost':
      return 5
  }
}
