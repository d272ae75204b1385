/** The programs that run on the members. All are asked at once; there is no central list that could be out of date. */
import { type MemberId, memberOf } from '../base/identifiers.ts'
import type { Capability } from '../kernel/capabilities/capability.ts'
import type { ProcessInfo } from '../compute/client.ts'
import type { System } from '../system/system.ts'
import { runName } from '../work/model/module-code.ts'

export interface ListedProgram {
  readonly memberId: MemberId
  readonly process: Capability
  readonly info: Omit<ProcessInfo, 'exit'> & { readonly exit?: Partial<ProcessInfo['exit']> }
}

export interface Programs {
  readonly listed: readonly ListedProgram[]
  /** Members that did not answer. */
  readonly silent: readonly MemberId[]
}

const answerTimeoutMs = 1_000

export async function programsOf(system: System): Promise<Programs> {
  const { Run } = await import('../compute/interface.ts')
  const silent: MemberId[] = []
  const lists = await Promise.all(
    system.internals.member.servers(runName).map(async ({ capability, address }) => {
      const memberId = memberOf(address)
      try {
        const found = await system.open(Run, capability).processes(undefined, { timeoutMs: answerTimeoutMs })
        return found.map((one) => ({ memberId, ...one }))
      } catch {
        silent.push(memberId)
        return []
      }
    }),
  )
  return { listed: lists.flat().toSorted((left, right) => left.info.startedMs - right.info.startedMs), silent }
}

/** The name of the program's file. */
export function programName({ info }: ListedProgram): string {
  return decodeURIComponent(info.module.slice(info.module.lastIndexOf('/') + 1))
}

/** Programs on different hosts may have the same process id. */
export function locationOf({ info, memberId }: ListedProgram): string {
  return `${info.pid}@${memberId}`
}

/** The name of the program that has this `PID` or `PID@MEMBER`: a detached program's own, or else that of its file. */
export async function nameOfProcess(system: System, wanted: string): Promise<string | undefined> {
  if (!/^\d+(?:@|$)/.test(wanted)) return undefined
  const found = (await programsOf(system)).listed.findLast((each) =>
    [String(each.info.pid), locationOf(each)].includes(wanted),
  )
  if (found === undefined) return undefined
  const { listDetached, listItems } = await import('../compute/detached/inspect.ts')
  for (const detached of await listDetached(system, false)) {
    const programs = detached.sweep === undefined ? [detached] : await listItems(system, detached.sweep)
    const owner = programs.find((each) =>
      (each.ranks ?? [each]).some(({ pid, member }) => pid === found.info.pid && member === found.memberId),
    )
    if (owner !== undefined) return owner.name
  }
  return programName(found)
}
