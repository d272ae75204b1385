/** What is wrong with a system: each problem says since when, why, and what to do. */
import { counted, duration } from '../units.ts'
import { clockAdvice } from '../clock-offset.ts'
import { abridged } from '../../base/text.ts'

export type Severity = 'error' | 'warning'
export type ProblemKind = keyof typeof kinds

export interface Problem {
  readonly kind: ProblemKind
  readonly severity: Severity
  /** What it is about: a function, a path, a member or a host. */
  readonly subject: string
  readonly summary: string
  /** By the wall clock. Left out if nothing has recorded the beginning. */
  readonly sinceMs?: number | undefined
  readonly why: string
  readonly next: string
  /** The first command shows details; the others change something. */
  readonly commands: readonly string[]
  /** Commands that work only there, as `next` says. They are also among `commands` if that is the reader's host and user. */
  readonly onHost?: { readonly host: string; readonly user?: string | undefined; readonly commands: readonly string[] }
  /** The number of runs, messages or files. With `isCut` there may be more. */
  readonly count?: number | undefined
  readonly isCut?: boolean | undefined
  /** The run, subscription or copy that `why` is about. */
  readonly example?: string | undefined
}

type Facts = Pick<Problem, 'subject' | 'count' | 'isCut' | 'example'>
type Kind = readonly [Severity, summary: (facts: Facts) => string, next: string]

/** A certificate should be renewed this long before its end. */
export const renewalMs = 30 * 86_400_000
const textCharactersMax = 600

function many({ count = 1, isCut }: Facts, noun: string, plural?: string): string {
  return (isCut === true ? 'at least ' : '') + counted(count, noun, plural)
}

/** In the order of the list, within each severity. Causes come before what they cause. */
const kinds = {
  unchecked: [
    'error',
    ({ subject }) => `Cannot check ${subject}`,
    'Problems there stay hidden until the cause is fixed.',
  ],
  'engine-space': ['warning', () => 'The engine is short of space', 'Make room.'],
  'engine-health': ['warning', () => 'The engine needs attention', 'Look at its server.'],
  certificate: ['warning', ({ subject }) => `The certificate of ${subject} is near its end`, 'Renew it.'],
  'host-address': [
    'error',
    ({ subject }) => `The host ${subject} has lost its address`,
    'Give the host its new address.',
  ],
  'host-down': [
    'error',
    ({ subject }) => `The host ${subject} is down`,
    'Start it. If it will not return, expel it; if it is off on purpose, drain it.',
  ],
  'host-failing': [
    'warning',
    ({ subject, example }) => `The host ${subject} fails the items of ${example}`,
    'Read the log of such an item. Install what the host lacks, or drain it.',
  ],
  'lending-failed': [
    'warning',
    ({ subject }) => `The workstation ${subject} cannot be lent`,
    'Fix its idle command or its disk. Lending then continues by itself.',
  ],
  'state-older': [
    'warning',
    () => 'The system is not converted to this release yet',
    'Stop its members, take a backup, and start this release.',
  ],
  'database-unconfirmed': [
    'warning',
    () => 'The database may be a copy',
    'Confirm it if it is meant to do the work, as after a failover or a restore. Otherwise pause the work.',
  ],
  'work-paused': ['warning', () => 'All work is paused', 'Resume it when it may run.'],
  'release-mismatch': [
    'error',
    ({ subject }) => `The member ${subject} runs an incompatible release of Cardumen`,
    'Stop it, or upgrade one release at a time.',
  ],
  'member-dead': [
    'warning',
    ({ subject }) => `The member ${subject} has died`,
    'The work of the member has moved to others. Read its log for the cause, and start it again.',
  ],
  'member-silent': [
    'error',
    ({ subject }) => `The member ${subject} does not answer`,
    'Look for code that blocks its event loop. Resume it, or end it so that its work moves.',
  ],
  'node-removed': [
    'warning',
    ({ subject }) => `Members on ${subject} run a Node that was uninstalled`,
    'Restart them with the options that they had. If their host starts at boot, first repeat its "cardumen join" with --at-boot.',
  ],
  'clock-offset': ['warning', ({ subject }) => `The clock of ${subject} is wrong`, clockAdvice],
  'clock-step': [
    'warning',
    () => "The system's time has jumped",
    "All members follow it. If you did not set that clock, check the time service of the database's machine.",
  ],
  'member-unreachable': [
    'warning',
    ({ subject }) => `The member ${subject} is unreachable`,
    "Check its host's address and firewall.",
  ],
  deadlock: [
    'error',
    ({ subject }) => `Deadlock in ${subject}`,
    'End one of these members, and then make the code take its locks, and call its objects, in one order.',
  ],
  'service-failed': [
    'error',
    ({ subject }) => `The service ${subject} has failed`,
    'Read its log. Then restart it, or roll it back.',
  ],
  'service-flapping': [
    'error',
    ({ subject }) => `The service ${subject} keeps failing`,
    'Read its log. It is restarted by itself; roll it back if a new version is the cause.',
  ],
  'service-waiting': [
    'error',
    ({ subject }) => `The service ${subject} lacks copies`,
    'The service starts by itself once the cause has passed.',
  ],
  'files-lost': [
    'error',
    (facts) => `No running host has ${many(facts, 'stored content')}`,
    'Start the hosts that are down, or put the files again.',
  ],
  'files-unstored': [
    'error',
    (facts) => `Not stored yet: changes to ${many(facts, 'mounted file')}`,
    'A mount with the same root on this machine stores them once the cause has passed.',
  ],
  'files-space': [
    'warning',
    () => 'Files are running out of space',
    'Remove files of your own, and free their space with "cardumen undelete --purge PATH", which ends all history below PATH. Or give them more room.',
  ],
  'files-conflict': [
    'warning',
    ({ subject }) => `Two writers have changed ${subject}`,
    'Keep what you need of the second version, and remove or rename it.',
  ],
  'files-short': [
    'warning',
    (facts) => `Too few copies of ${many(facts, 'stored content')}`,
    'Start the hosts that are down, or free disk space. Copies are then made by themselves.',
  ],
  'objects-inherited': [
    'warning',
    () => 'The database was copied, restored or failed over, and does not collect its earlier objects',
    'Run the first command only if the original is gone for good, as after a failover. In a copy, run the second.',
  ],
  'segment-lost': [
    'error',
    ({ subject }) => `The segment ${subject} has lost writes`,
    'Return it to its last flush with system.segments.restore, or destroy it.',
  ],
  'work-overdue': [
    'error',
    ({ subject }) => `The work ${subject} is overdue`,
    'Check the cron job or the autoscaler that calls its workOff, and read the log of its last call.',
  ],
  'runs-stuck': [
    'error',
    (facts) => `Stuck: ${many(facts, 'run')} of ${facts.subject}`,
    'A run that waits for code continues as soon as you deploy code that fits it. After any other cause, retry or cancel them.',
  ],
  'programs-stuck': [
    'warning',
    (facts) => `Stuck: ${many(facts, 'detached program')}`,
    'They continue as soon as a host can run them. Start or fix such a host, or kill them.',
  ],
  'undos-owed': [
    'warning',
    (facts) => `Undos are owed by ${many(facts, 'run')} of ${facts.subject}`,
    'Fix the cause and retry the undos. Or undo the steps yourself, and waive them.',
  ],
  'steps-failing': [
    'warning',
    (facts) => `Failing again and again: ${many(facts, 'run')} of ${facts.subject}`,
    'Fix the cause. They are tried again by themselves, or you can run them now.',
  ],
  'steps-slow': [
    'warning',
    (facts) => `Running far too long: ${many(facts, 'step')} of ${facts.subject}`,
    'Look at what the step waits for. If it hangs, cancel and retry the run, and give the step a timeoutMs.',
  ],
  'queue-paused': [
    'warning',
    ({ subject }) => `Jobs wait in the paused queue ${subject}`,
    'Resume the queue when its jobs may run.',
  ],
  'queue-held-up': [
    'warning',
    ({ subject, example }) => `Jobs of ${subject} wait for the backoff of ${example}`,
    'Fix the cause, and run the job now. Or cancel it, so that the later jobs go on without it.',
  ],
  'queue-behind': [
    'warning',
    ({ subject }) => `The oldest job of ${subject} is growing older`,
    'Add workers, raise its limits, or look at the jobs that are running.',
  ],
  'schedule-unserved': [
    'warning',
    ({ subject }) => `The schedule ${subject} has no worker`,
    'Start one, or remove the schedule.',
  ],
  'schedule-late': [
    'error',
    ({ subject }) => `The schedule ${subject} is late`,
    'The schedule catches up by itself once the cause has passed.',
  ],
  'objects-crashing': [
    'error',
    (facts) => `Set aside after crashes: code of ${many(facts, 'object')} of ${facts.subject}`,
    'Fix the alarm or the migration, and retry the object.',
  ],
  'alarm-late': [
    'error',
    ({ subject }) => `An alarm of the service ${subject} is late`,
    'The alarm is tried again by itself. Serve the service, or fix its operation.',
  ],
  'subscription-stalled': [
    'error',
    ({ subject, example }) => `The subscription ${example} of ${subject} stands still`,
    'Start or fix its consumer, or skip its messages. If it is no longer needed, remove it.',
  ],
  'messages-failed': [
    'warning',
    (facts) => `Failed: ${many(facts, 'message')} of ${facts.subject} for ${facts.example}`,
    'Fix the consumer and retry the messages, or give them up.',
  ],
  'programs-waiting': [
    'warning',
    (facts) => `Waiting to start together: ${many(facts, 'program')} of ${facts.subject}`,
    'Each program needs a member of its own. Start more members.',
  ],
  'tuples-failed': [
    'warning',
    (facts) => `Failed: ${many(facts, 'tuple')} of ${facts.subject}`,
    'Fix the worker and retry them, or give them up.',
  ],
  'tuples-returning': [
    'warning',
    (facts) => `Taken again and again: ${many(facts, 'tuple')} of ${facts.subject}`,
    'If the worker keeps failing, pass { attempts } to "in". If it only borrows the tuple, call release().',
  ],
  'tuples-held': [
    'warning',
    (facts) => `Held for over 10 minutes: ${many(facts, 'tuple')} of ${facts.subject}`,
    'If the worker hangs, end its member. Its tuples then return to the space.',
  ],
  'destination-failing': [
    'warning',
    ({ subject, example }) => `The destination ${example} of ${subject} cannot be reached`,
    'Start it, or correct the offer. The next connection that succeeds ends this.',
  ],
  'writes-waiting': [
    'warning',
    (facts) => `Committed, but not in effect: ${many(facts, 'start or message', 'starts or messages')}`,
    'Start a worker of the newest release. If one is running, look for a run with the same key that is still cleaning up.',
  ],
  'writes-refused': [
    'warning',
    (facts) => `Refused after the commit: ${many(facts, 'start or message', 'starts or messages')}`,
    'Send them again if they are still needed, and take them off the list.',
  ],
  'runs-failed': [
    'warning',
    (facts) => `Failed: ${many(facts, 'run')} of ${facts.subject}`,
    'Fix the cause and retry them, or purge them. Unless they have a retention, they stay until then.',
  ],
} as const satisfies Record<string, Kind>

const order = Object.keys(kinds)

export function problem(
  kind: ProblemKind,
  facts: Facts & Pick<Problem, 'why' | 'sinceMs'> & Partial<Pick<Problem, 'severity' | 'next' | 'commands'>>,
): Problem {
  const [severity, summaryOf, next]: Kind = kinds[kind]
  // The cause is often a user's error, of any length.
  const why = abridged(facts.why, textCharactersMax)
  return { kind, severity, summary: summaryOf(facts), next, commands: [], ...facts, why }
}

/** Problems of these kinds can be found without joining. */
export function isAboutEngine(kind: ProblemKind): boolean {
  return ['engine-space', 'engine-health', 'certificate', 'host-address'].includes(kind)
}

export function headingOf({ summary, sinceMs }: Problem): string {
  if (sinceMs === undefined) return summary
  return `${summary}, since ${new Date(sinceMs).toISOString().slice(0, 19)}Z (${duration(Date.now() - sinceMs)} ago)`
}

export function byUrgency(left: Problem, right: Problem): number {
  return (
    Number(right.severity === 'error') - Number(left.severity === 'error') ||
    order.indexOf(left.kind) - order.indexOf(right.kind) ||
    (left.subject < right.subject ? -1 : Number(left.subject > right.subject))
  )
}
