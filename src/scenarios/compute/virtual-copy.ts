/** A stand-in for the copy of a kept service, inside its daemon's member. It has what a supervisor uses of a process and of its member. */
import { address, incarnation, memberId } from '../../base/identifiers.ts'
import { type Signal, signalSource } from '../../base/signal.ts'
import { defineService } from '../../kernel/service.ts'
import type { ExitStatus } from '../../platform/processes.ts'
import { copyVariable } from '../../compute/keeper/interface.ts'
import { readyPrefix, type ReadyRow, type StartProgram } from '../../compute/keeper/server.ts'
import { MemberService, memberServiceName } from '../../core/members/status/interface.ts'
import type { System } from '../../system/system.ts'
import { persistently, tolerate } from '../../simulator/runs/system-run.ts'
import { encodeRow } from '../../core/store/row-formats.ts'

type Contracts = NonNullable<ReadyRow['contracts']>
type Started = Awaited<ReturnType<StartProgram>>

interface VirtualCopy {
  /** Aborts when the copy has ended. */
  readonly signal: Signal
  reportReady(contracts: Contracts): Promise<void>
  exit(code: number): void
}

const killedCode = 137
const Copy = defineService(MemberService.name, {
  measure: MemberService.operations.measure,
  stop: MemberService.operations.stop,
})

/** @param begin - the copy's program. The copy outlives it, until it exits or is stopped. */
export function startVirtualCopy(
  system: System,
  options: Parameters<StartProgram>[1],
  pid: number,
  begin: (copy: VirtualCopy) => Promise<void>,
): Started {
  const { member } = system.internals
  const { ownership } = member
  const id = memberId(`copy-${pid}`)
  const key = readyPrefix + (options?.env?.[copyVariable] ?? '')
  const ended = Promise.withResolvers<ExitStatus>()
  const ending = signalSource()
  const exit = (code: number): void => {
    ended.resolve({ code, signal: undefined })
    ending.abort()
  }
  const reportReady = async (contracts: Contracts): Promise<void> => {
    const ready: ReadyRow = { address: address(id, incarnation(1)), contracts }
    await ownership.transact({ then: [{ kind: 'put', key, value: encodeRow(ready), lease: ownership.leaseId }] })
  }
  const live = async (): Promise<void> => {
    const own = member.open(MemberService, memberServiceName(member.id))
    await using _ = await member.serve(
      Copy,
      { measure: (input) => own.measure(input), stop: () => (exit(0), {}) },
      { name: memberServiceName(id) },
    )
    await begin({ signal: ending.signal, reportReady, exit })
    await ended.promise
    await persistently(system, () => ownership.transact({ then: [{ kind: 'delete', key }] }))
  }
  live().catch((error: unknown) => {
    tolerate(error)
    exit(killedCode)
  })
  const program = {
    exit: ended.promise,
    stdout: [],
    stderr: [],
    info: async () => ({ pid }),
    kill: async () => exit(killedCode),
  }
  return program as unknown as Started
}
