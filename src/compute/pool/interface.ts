/**
 * What the pool knows of a program, and what it asks of a host. `src/compute/detached/interface.ts` adds the rest of both.
 *
 * `PoolProgram`, `Where` and `Placement` are stored: fields may be added, never renamed.
 */
import type { Address } from '../../base/identifiers.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import type { Member } from '../../kernel/member.ts'
import { checked, objectOf, text, truth } from '../../kernel/schemas.ts'
import { type Client, defineService } from '../../kernel/service.ts'
import { detachedWork } from '../../platform/processes.ts'
import type { PortableExec } from '../client.ts'
import { isProgramMemberOf } from '../interface.ts'
import type { Amounts } from './allocate-hosts.ts'

export const supervisorName = 'cardumen.supervisor'
export const queuePath = `/queues/${detachedWork}`

export interface PoolProgram extends PortableExec {
  /** What it waits for and reserves, in a gang for each rank. Without needs it starts at once, and is not counted. */
  readonly needs?: Amounts | undefined
  readonly gang?: Gang | undefined
  /** `USER@HOST`, as its command has stated it. */
  readonly submitter?: string | undefined
  /** Set for an item of a sweep: the `round` that has submitted it. */
  readonly round?: string
}

/** A person is a user name, on any host. */
export function personOf({ submitter = '' }: PoolProgram): string {
  return submitter.replace(/@[^@]*$/, '')
}

/** Where the next attempt may run. */
export interface Where {
  /** The host or member to prefer, and the host to avoid. */
  readonly on?: string | undefined
  readonly awayFrom?: string | undefined
  /** While this is unset, `on` is binding, and a program that cannot start fails instead of waiting. */
  readonly hasStarted?: boolean
  /** Why members have refused the program since it last ran or waited, by their addresses. */
  readonly refusals?: Readonly<Record<string, string>>
  /** The hosts on which an item has failed, the latest last. It avoids them while another host qualifies. */
  readonly failedOn?: readonly string[] | undefined
}

export interface Placement {
  readonly attempt: string
  readonly address: Address
  readonly host: string
}

/** Consecutive ranks with the same command. */
interface GangPart {
  readonly ranks: number
  readonly file: string
  readonly args: readonly string[]
}

export interface GangRequest {
  readonly parts: readonly GangPart[]
  readonly perHost?: number | undefined
  readonly isSliced?: boolean | undefined
  /** Rank 0 runs the command, and the others run what its `mpiexec` starts. */
  readonly isMpi?: boolean | undefined
}

interface Gang extends GangRequest {
  readonly parts: readonly (GangPart & Pick<PortableExec, 'origin'>)[]
}

export interface Offer {
  readonly capacity: Amounts
  /** The cards that its units of `gpu` stand for. Unset if they count from 0. */
  readonly gpus?: readonly string[] | undefined
  /** The IP address or DNS name at which other hosts reach this one. */
  readonly networkAddress: string
}

/** The operations of a daemon's supervisor that the pool calls. */
export const PoolHostService = defineService('supervisor', {
  /** Stops an attempt whose run is gone, and says whether it has ended. */
  stop: { right: 'create', input: objectOf({ attempt: text(64) }), output: truth() },
  offer: {
    right: 'read',
    input: objectOf({}),
    output: checked('an offer', (value): value is Offer => 'capacity' in Object(value)),
  },
})

/** Undefined if that daemon has no supervisor, or is gone. */
export function poolHostAt(member: Member, address: Address): Client<typeof PoolHostService.operations> | undefined {
  const capability = supervisorCapabilityOf(member, address)
  return capability && member.open(PoolHostService, capability)
}

/** The name under which a daemon's member for programs serves. */
export const programMemberName = 'supervisor-of-programs'

/** A daemon that has lost its lease is stood in for by its member for programs, as long as that has its own. */
export function supervisorCapabilityOf(member: Member, daemon: Address): Capability | undefined {
  const own = member.servers(supervisorName).find(({ address }) => address === daemon)
  if (own !== undefined) return own.capability
  const standIn = member.members().find((entry) => isProgramMemberOf(entry, daemon))
  return standIn && member.servers(programMemberName).find(({ address }) => address === standIn.address)?.capability
}
