/**
 * Lets `status` join a system in PostgreSQL, or else tells why it cannot.
 *
 * Joining needs commits, and a commit that waits for a standby or a lock keeps its connection after the command has ended.
 * So the server is inspected first, and again while the join takes long. A join that is only slow is never given up.
 */
import { type MemberReport, storedReportsOf } from '../../admin/member-reports.ts'
import { obstacleResults, passingResults, PostgresInspector } from '../../admin/postgres-health.ts'
import { failureProblem, postgresProblems } from '../../admin/problems/engine-problems.ts'
import type { Problem } from '../../admin/problems/system-problem.ts'
import { type CardumenError, isCardumenError, recoverWith } from '../../base/cardumen-error.ts'
import type { ErrorCode } from '../../base/error-codes.ts'
import { engineOutage, unreadableCodes } from '../../base/temporary-errors.ts'
import type { ServerReport } from '../../engines/postgres/postgres-inspector.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import { type HostReport, hostReports } from '../../core/node/hosts/host-rows.ts'
import { hostClock } from '../../os/host-clock.ts'
import type { System } from '../../system/system.ts'
import type { StandardOptions } from '../shell/command.ts'
import { joinExisting } from '../shell/joined.ts'

export interface Outage {
  readonly problems: readonly Problem[]
  /** Undefined if the server could not be inspected; `error` then says why. */
  readonly report?: ServerReport | undefined
  readonly error?: CardumenError | undefined
  /** The members and hosts as the database has stored them. Undefined if its tables cannot be read. */
  readonly stored?: { readonly members: readonly MemberReport[]; readonly hosts: readonly HostReport[] } | undefined
}

const answerMsMax = 5_000
const inspectEveryMs = 1_000
/** A join that has taken this many inspections is blamed on the connections, if none is free. */
const inspectionsBeforeCrowded = 3
const outageCodes: readonly ErrorCode[] = ['engine-failed', 'engine-refused', 'disk-full']

/** @throws CardumenError the errors of `join` that are not about the server's condition. */
export async function joinOrExplain(
  url: string,
  options: StandardOptions,
): Promise<{ readonly system: System } | Outage> {
  await using inspector = new PostgresInspector(url, answerMsMax)
  const stopper = new AbortController()
  let joining: Promise<System> | undefined
  let report: ServerReport | undefined
  let error: CardumenError | undefined
  try {
    for (let count = 0; ; count++) {
      report = undefined
      report = await inspector.inspect()
      const isCrowded = count >= inspectionsBeforeCrowded && report.connections.used >= report.connections.most
      if (isCrowded || obstacleResults(report).length > 0) break
      if (joining === undefined) await inspector.checkRoom()
      joining ??= joinExisting(options, stopper.signal)
      if (await settlesWithin(hostClock, inspectEveryMs, joining)) return { system: await joining }
    }
  } catch (thrown) {
    if (!isCardumenError(thrown) || !outageCodes.includes(thrown.code)) throw thrown
    error = thrown
  }
  // Do not wait for the join to end, since a silent server delays the closing of an engine.
  stopper.abort()
  void joining?.then((system) => system.close()).catch(() => undefined)
  const problems = [
    ...(error === undefined ? [] : [failureProblem(error)]),
    ...(report === undefined ? [] : postgresProblems(passingResults(report, inspector.address.schema))),
  ]
  if (report === undefined) return { problems, error }
  return {
    problems,
    report,
    stored: report.isReadable
      ? await read(inspector).catch(
          recoverWith(undefined, ...outageCodes, ...engineOutage, ...unreadableCodes, 'system-absent'),
        )
      : undefined,
  }
}

async function read(inspector: PostgresInspector): Promise<Outage['stored']> {
  const members = await storedReportsOf(inspector, 'not asked, since this command cannot join')
  return { members, hosts: await hostReports(inspector, members) }
}
