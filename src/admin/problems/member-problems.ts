/** The problems of members and hosts: deaths, silence and deadlocks. */
import { hostReports, lendingRows } from '../../core/node/hosts/host-rows.ts'
import { isEnrolled } from '../../core/node/local/state-folder.ts'
import { shellWord } from '../../os/command-word.ts'
import { stepText } from '../../platform/system-time.ts'
import { type Death, readDeaths } from '../../core/members/metrics/inspect.ts'
import { findMismatches } from '../../system/other-releases.ts'
import type { System } from '../../system/system.ts'
import type { MemberReport } from '../member-reports.ts'
import { isSuspected } from '../../core/members/wait-operations.ts'
import { findRunDeadlocks } from '../../work/runs/read/inspect.ts'
import { commandToBreak, runWaitText, waitsIn } from '../run-deadlocks.ts'
import { waitsOfMembers } from '../member-waits.ts'
import { type Problem, problem, renewalMs } from './system-problem.ts'
import type { Found } from './work-problems.ts'
import { allDaemonsOf, onHost, placeOfMember, upCommandFor } from './host-advice.ts'
import { ownHostOf } from '../../core/node/local/daemon-records.ts'
import { isClockWrong, offsetText } from '../clock-offset.ts'

/**
 * A death is reported for this long, unless a new member takes the name. The names of programs are random, and never
 * return.
 */
const daemonDeathMs = 3_600_000
const programDeathMs = 300_000
const answerTimeoutMs = 1_500

export function memberProblems(system: System, reports: readonly MemberReport[]): Problem[] {
  return reports.flatMap(({ name: subject, pid, state, detail, mayBeSlow, isCaller, isUnreachable, joinedMs }) => {
    if (state === 'unresponsive' && isCaller !== true) {
      const why = `Process ${pid}: ${detail}.`
      if (mayBeSlow !== true)
        return onHost(system, problem('member-silent', { subject, why }), placeOfMember(system, subject), [
          killOf(subject),
        ])
      const next =
        'The member still has its lease, so it may only be slow. Look for code that blocks its event loop, or give it more CPU.'
      return problem('member-silent', { subject, why, next, commands: ['cardumen status'] })
    }
    if (isUnreachable === undefined) return []
    const why = `Another host cannot dial ${subject}, so it leaves the system's roles to others.`
    return problem('member-unreachable', { subject, sinceMs: joinedMs, why, commands: ['cardumen doctor'] })
  })
}

export function nodeProblems(system: System, reports: readonly MemberReport[]): Problem[] {
  const affected = reports.filter(({ removedNode, isCaller }) => removedNode !== undefined && isCaller !== true)
  return Array.from(
    Map.groupBy(affected, ({ host }) => host),
    ([subject, ofHost]) => {
      const found = problem('node-removed', {
        subject,
        why: `${ofHost.at(-1)?.removedNode} is gone. Its members start other processes only on Linux, and only while that Node's libraries remain.`,
        commands: ['cardumen status'],
      })
      const daemon = ofHost.find(({ isDaemon }) => isDaemon)
      if (daemon === undefined) return found
      const daemons = reports.flatMap(({ name, host, isDaemon }) => (isDaemon && host === subject ? name : []))
      return onHost(system, found, placeOfMember(system, daemon.name), ['cardumen down', upCommandFor(daemons)])
    },
  )
}

export function clockProblems(reports: readonly MemberReport[]): Problem[] {
  const byHost = new Map(reports.flatMap(({ host, clock }) => (clock && isClockWrong(clock) ? [[host, clock]] : [])))
  const offsets = Array.from(byHost, ([subject, clock]) =>
    problem('clock-offset', {
      subject,
      why: `The clock differs from the database's by ${offsetText(clock)}.`,
      commands: ['cardumen doctor'],
    }),
  )
  const step = reports.find(({ clock }) => clock?.step !== undefined)?.clock?.step
  if (step === undefined) return offsets
  return [
    ...offsets,
    problem('clock-step', {
      subject: 'database',
      sinceMs: step.atMs,
      why: stepText(step),
      commands: ['cardumen doctor'],
    }),
  ]
}

export function releaseProblems(system: System): Problem[] {
  return findMismatches(system.internals.member).map(({ entry, why, cure }) =>
    problem('release-mismatch', { subject: entry.id, sinceMs: entry.joinedMs, why, next: cure }),
  )
}

export async function deathProblems(system: System, nowMs: number): Promise<Found<Death>> {
  const { member } = system.internals
  const [deaths, hosts] = await Promise.all([
    readDeaths(member),
    isEnrolled(system.stateFolder) ? hostReports(member.engine) : [],
  ])
  const facts = deaths.filter(
    ({ atMs = nowMs, isDaemon }) => nowMs - atMs < (isDaemon ? daemonDeathMs : programDeathMs),
  )
  const down = hosts.filter(({ state, drain, lending }) => state === 'down' && (drain ?? lending) === undefined)
  const problems = [
    ...down.map(({ name }) => {
      const died = deaths.filter(({ host }) => host === name)
      const found = problem('host-down', {
        subject: name,
        sinceMs: died[0]?.atMs,
        why: 'Neither its agent nor any of its members is running.',
        commands: ['cardumen host ls', `cardumen drain ${shellWord(name)}`, `cardumen host expel ${shellWord(name)}`],
      })
      const daemons = died.filter(({ isDaemon }) => isDaemon)
      const up = upCommandFor(daemons.map(({ member }) => member))
      return onHost(system, found, { host: name, user: daemons[0]?.user }, [up])
    }),
    ...hosts.flatMap(({ name, certifiedUntilMs = Infinity }) =>
      // `engine-problems.ts` reports the certificate of this host.
      certifiedUntilMs - nowMs >= renewalMs || name === ownHostOf(system)
        ? []
        : problem('certificate', {
            subject: name,
            sinceMs: certifiedUntilMs - renewalMs,
            why: `The certificate is valid until ${new Date(certifiedUntilMs).toISOString().slice(0, 10)}.`,
            next: `On ${name}, as the account that runs its members, run "cardumen host leave", and then "cardumen join" with a new token.`,
            commands: ['cardumen token create'],
          }),
    ),
    ...facts
      .filter(({ host }) => !down.some(({ name }) => name === host))
      .map(({ member: subject, host, user, atMs, isDaemon }) => {
        const found = problem('member-dead', {
          subject,
          sinceMs: atMs,
          why: `The member ended on ${host} without leaving: it was killed, crashed, or lost its lease.`,
        })
        if (!isDaemon) return found
        const living = allDaemonsOf(system).filter((entry) => entry.host === host)
        const up = upCommandFor([subject, ...living.map(({ id }) => id)])
        return onHost(system, found, { host, user: user ?? living[0]?.user }, [up])
      }),
  ]
  return { facts, problems }
}

export async function lendingProblems(system: System): Promise<Problem[]> {
  return (await lendingRows.list(system.internals.member.engine)).flatMap(({ name, value: { failure, sinceMs } }) =>
    failure === undefined ? [] : problem('lending-failed', { subject: name, sinceMs, why: failure }),
  )
}

export async function deadlockProblems(system: System): Promise<Problem[]> {
  return (await Promise.all([memberDeadlockProblems(system), runDeadlockProblems(system)])).flat()
}

/** One problem stands for all cycles, since the same code usually closes them all. */
async function runDeadlockProblems({ internals }: System): Promise<Problem[]> {
  const { cycles, isCut } = await findRunDeadlocks(internals.member.engine)
  return cycles.slice(0, 1).map((cycle) =>
    problem('deadlock', {
      subject: 'runs',
      count: cycles.length,
      isCut,
      example: cycle[0],
      why: `No timeout or message will end this cycle: ${waitsIn(cycle).map(runWaitText).join('; ')}.`,
      next: 'Cancel one of these runs, and then remove the cycle from the calls of their shared children.',
      commands: ['cardumen waits', commandToBreak(cycle)],
    }),
  )
}

async function memberDeadlockProblems(system: System): Promise<Problem[]> {
  const askedAtMs = system.clock.wallMs()
  const { waits, cycles } = await waitsOfMembers(system, answerTimeoutMs)
  return cycles.map((cycle) => {
    const members = [...new Set(cycle.map(({ member }) => member))].sort()
    const own = waits.filter((wait) =>
      cycle.some(({ member, waitsFor }) => member === wait.member && waitsFor === wait.waitsFor),
    )
    const shortestMs = Math.min(...own.map(({ forMs = Infinity }) => forMs))
    const edges = cycle.map(
      ({ member, task, holds, waitsFor }) =>
        `${member} ${holds === undefined ? `(${task}) ` : `holds ${holds} and `}waits for ${waitsFor}`,
    )
    const doubt = isSuspected(cycle)
      ? ' The deadlock is real if the code that holds the lock is also the code that waits.'
      : ''
    return problem('deadlock', {
      subject: members.join(', '),
      severity: doubt === '' ? 'error' : 'warning',
      sinceMs: shortestMs === Infinity ? undefined : Math.round(askedAtMs - shortestMs),
      why: `${edges.join('; ')}.${doubt}`,
      commands: ['cardumen waits', 'cardumen waits --break'],
    })
  })
}

function killOf(member: string): string {
  return `cardumen kill ${shellWord(member)} --member --signal KILL`
}
