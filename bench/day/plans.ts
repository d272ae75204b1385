/** The parts of a working day: who takes part, with which loads, and the bounds and goals of each row. */
import type { Bound } from '../harness/suite.ts'
import { CLAIM_AHEAD, type Variant } from './contender.ts'
import type { ContenderName } from './contender-process.ts'
import type { Arrival, Sample } from './deployment.ts'
import type { Range } from './job.ts'

export const ENGINES = ['PostgreSQL', 'SQLite'] as const
export type Engine = (typeof ENGINES)[number]

export interface Load {
  /** Its word for `--only`. */
  readonly name: string
  readonly arrival: Arrival
  readonly jobs: number
  readonly durationsMs: Range
  readonly hasSteps?: boolean
  readonly isPlain?: boolean
}

type Bounds = Partial<Record<Engine, Bound>>

export interface RowPlan {
  readonly what: string
  readonly load: Load
  /** An option that our processes use. */
  readonly option?: Option
  readonly field: Exclude<keyof Sample, 'idealPerSecond'>
  /** The bounds of the figure itself. */
  readonly bounds?: Bounds
  /** The bounds of its ratio to the ideal rate, or to our own figure without the option or under a load without steps. */
  readonly floor?: { readonly of: 'ideal' | 'default' | Load; readonly bounds: Bounds }
  /** The bounds of its ratio to the best of these peers. */
  readonly best?: Rivals
  readonly alsoBest?: Rivals
}

interface Rivals {
  readonly of: readonly ContenderName[]
  readonly bounds: Bounds
}

export interface Plan {
  readonly variant: Variant
  readonly contenders: readonly ContenderName[]
  readonly warmUp: Load
  readonly rows: readonly RowPlan[]
}

const BATCHING = 'Graphile Worker with batching'
const FLOOR = 'bare tables'
const GRAPHILE = ['Graphile Worker', BATCHING] as const
const PEERS = [...GRAPHILE, 'BullMQ'] as const

const END_TO_END: Load = { name: 'end-to-end', arrival: 'full-speed', jobs: 1_000, durationsMs: [3, 7] }
export const SHORT: Load = { name: 'short', arrival: 'backlog', jobs: 2_000, durationsMs: [3, 7] }
const PLAIN: Load = { ...SHORT, name: 'plain', jobs: 5_000, isPlain: true }
const LONG: Load = { name: 'long', arrival: 'backlog', jobs: 600, durationsMs: [50, 150] }
export const STEADY: Load = { name: 'steady', arrival: 'steady', jobs: 300, durationsMs: [20, 300] }

const PLAIN_END_TO_END: Load = { ...END_TO_END, jobs: 3_000, isPlain: true }
const PLAIN_STEADY: Load = { ...STEADY, isPlain: true }

const KEY_COST: Bound = { atMost: 1.4, goal: 1.1 }
const MEDIAN_WAIT: RowPlan = { what: 'the wait at 100 jobs a second, median', load: STEADY, field: 'medianWaitMs' }

const PLAIN_BACKLOG: RowPlan = { what: 'a backlog of plain 5 ms jobs', load: PLAIN, field: 'perSecond' }
export const AHEAD = ', with claimAhead'
const KEYED = ', with a key'
/** Each is named by the end of its rows' titles. */
export const OPTIONS = {
  [AHEAD]: { claimAhead: CLAIM_AHEAD },
  [KEYED]: { encryptionKey: Buffer.alloc(32, 1).toString('base64') },
}
export type Option = keyof typeof OPTIONS

export const PLANS: Readonly<Record<string, Plan>> = {
  jobs: {
    variant: {},
    contenders: [...ENGINES, FLOOR, ...PEERS],
    warmUp: { ...END_TO_END, jobs: 3_000 },
    rows: [
      {
        what: 'end to end',
        load: END_TO_END,
        field: 'perSecond',
        best: {
          of: ['BullMQ'],
          bounds: { PostgreSQL: { atLeast: 0.43, goal: 1 }, SQLite: { atLeast: 0.43, goal: 1 } },
        },
      },
      {
        what: 'a backlog of 5 ms jobs',
        load: SHORT,
        field: 'perSecond',
        best: { of: ['BullMQ'], bounds: { PostgreSQL: { atLeast: 0.38, goal: 1 }, SQLite: { atLeast: 0.3, goal: 1 } } },
      },
      {
        ...longBacklog({ PostgreSQL: { atLeast: 0.85, goal: 0.95 }, SQLite: { atLeast: 0.85, goal: 0.95 } }),
        best: { of: ['BullMQ'], bounds: { PostgreSQL: { atLeast: 0.9, goal: 1 }, SQLite: { atLeast: 0.9, goal: 1 } } },
      },
      {
        ...MEDIAN_WAIT,
        best: {
          of: GRAPHILE,
          bounds: { PostgreSQL: { atMost: 2.2, goal: 0.75 }, SQLite: { atMost: 2.2, goal: 0.75 } },
        },
      },
      { what: 'the same, p99', load: STEADY, field: 'p99WaitMs' },
      {
        what: 'CPU time for a job, at that pace',
        load: STEADY,
        field: 'cpuMs',
        best: {
          of: GRAPHILE,
          bounds: { PostgreSQL: { atMost: 1.9, goal: 0.75 }, SQLite: { atMost: 1.7, goal: 0.75 } },
        },
      },
      {
        what: 'write-ahead log for a job',
        load: STEADY,
        field: 'logKb',
        bounds: { PostgreSQL: { atMost: 5.3, goal: 4.5 } },
        best: { of: GRAPHILE, bounds: { PostgreSQL: { atMost: 2.1, goal: 1.3 } } },
      },
      {
        what: "a worker's memory",
        load: STEADY,
        field: 'workerMb',
        best: { of: ['BullMQ'], bounds: { PostgreSQL: { atMost: 1.5, goal: 1 }, SQLite: { atMost: 1.5, goal: 1 } } },
      },
      withClaimAhead({ what: 'end to end', load: END_TO_END, field: 'perSecond' }),
      withClaimAhead({ what: 'a backlog of 5 ms jobs', load: SHORT, field: 'perSecond' }),
      withClaimAhead(longBacklog({})),
      withClaimAhead(MEDIAN_WAIT),
    ],
  },
  plain: {
    variant: {},
    contenders: [...ENGINES, BATCHING, 'BullMQ'],
    warmUp: PLAIN,
    rows: [
      { what: 'plain jobs end to end', load: PLAIN_END_TO_END, field: 'perSecond' },
      { what: 'the wait at 100 plain jobs a second, median', load: PLAIN_STEADY, field: 'medianWaitMs' },
      { what: 'CPU time for a job, at that pace', load: PLAIN_STEADY, field: 'cpuMs' },
      PLAIN_BACKLOG,
      {
        ...withClaimAhead(PLAIN_BACKLOG, { PostgreSQL: { atLeast: 1.5 }, SQLite: { atLeast: 1.1, goal: 1.5 } }),
        best: { of: ['BullMQ'], bounds: { PostgreSQL: { atLeast: 0.75, goal: 1.5 } } },
        alsoBest: { of: [BATCHING], bounds: { PostgreSQL: { atLeast: 0.4, goal: 1 } } },
      },
    ],
  },
  encryption: {
    variant: {},
    contenders: [...ENGINES],
    warmUp: PLAIN,
    rows: [
      { what: 'CPU time for a plain job, end to end', load: PLAIN_END_TO_END, field: 'cpuMs' } as const,
      { what: 'the same in a backlog', load: PLAIN, field: 'cpuMs' } as const,
      { what: 'the same at 100 a second', load: PLAIN_STEADY, field: 'cpuMs' } as const,
    ].map((row) => withOption(KEYED, row, { PostgreSQL: KEY_COST, SQLite: KEY_COST })),
  },
  counts: {
    variant: { isCounted: true },
    contenders: ['PostgreSQL'],
    warmUp: PLAIN_STEADY,
    rows: [
      {
        what: 'statements for a plain job, at 100 a second',
        load: PLAIN_STEADY,
        field: 'statements',
        bounds: { PostgreSQL: { atMost: 10, goal: 6 } },
      },
      { what: 'row writes', load: PLAIN_STEADY, field: 'rowWrites', bounds: { PostgreSQL: { atMost: 6, goal: 5 } } },
      {
        what: 'index entries',
        load: PLAIN_STEADY,
        field: 'indexEntries',
        bounds: { PostgreSQL: { atMost: 12.5, goal: 6 } },
      },
    ],
  },
  'plain-groups': {
    variant: { hasOrderedGroups: true, groups: 500 },
    contenders: ['PostgreSQL'],
    warmUp: PLAIN,
    rows: [{ what: 'plain jobs end to end', load: PLAIN_END_TO_END, field: 'perSecond' }, PLAIN_BACKLOG],
  },
  'plain-round-trip': {
    variant: { roundTripMs: 1 },
    contenders: ['PostgreSQL', 'BullMQ'],
    warmUp: PLAIN,
    rows: [{ what: 'plain jobs end to end', load: PLAIN_END_TO_END, field: 'perSecond' }, PLAIN_BACKLOG],
  },
  'plain-ten-workers': {
    variant: { workers: 10 },
    contenders: ['PostgreSQL', 'BullMQ'],
    warmUp: PLAIN,
    rows: [
      {
        ...withClaimAhead(PLAIN_BACKLOG),
        best: { of: ['BullMQ'], bounds: { PostgreSQL: { atLeast: 0.45, goal: 1 } } },
      },
      {
        what: 'end to end',
        load: { ...END_TO_END, isPlain: true },
        field: 'perSecond',
        best: { of: ['BullMQ'], bounds: { PostgreSQL: { atLeast: 0.3, goal: 0.75 } } },
      },
    ],
  },
  steps: {
    variant: {},
    contenders: [...ENGINES, FLOOR, 'DBOS'],
    warmUp: { ...END_TO_END, hasSteps: true },
    rows: [
      {
        what: 'a backlog of 5 ms jobs',
        load: { ...SHORT, jobs: 500, hasSteps: true },
        field: 'perSecond',
        floor: {
          of: SHORT,
          bounds: { PostgreSQL: { atLeast: 0.26, goal: 0.5 }, SQLite: { atLeast: 0.28, goal: 0.5 } },
        },
        best: { of: ['DBOS'], bounds: { PostgreSQL: { atLeast: 3.8, goal: 10 }, SQLite: { atLeast: 3.3 } } },
      },
      {
        what: 'a backlog of 100 ms jobs',
        load: { ...LONG, hasSteps: true },
        field: 'perSecond',
        floor: {
          of: 'ideal',
          bounds: { PostgreSQL: { atLeast: 0.7, goal: 0.85 }, SQLite: { atLeast: 0.7, goal: 0.85 } },
        },
        best: { of: ['DBOS'], bounds: { PostgreSQL: { atLeast: 1.1 }, SQLite: { atLeast: 1.1 } } },
      },
    ],
  },
  'round-trip': {
    variant: { roundTripMs: 2 },
    contenders: ['PostgreSQL', BATCHING, 'BullMQ'],
    warmUp: END_TO_END,
    rows: [longBacklog({ PostgreSQL: { atLeast: 0.75 } })],
  },
  'closed-ports': {
    variant: { hasClosedPorts: true },
    contenders: ['PostgreSQL'],
    warmUp: END_TO_END,
    rows: [longBacklog({ PostgreSQL: { atLeast: 0.8, goal: 0.95 } }), MEDIAN_WAIT],
  },
  'ten-workers': {
    variant: { workers: 10 },
    contenders: [...ENGINES, FLOOR, ...PEERS],
    warmUp: { ...END_TO_END, jobs: 3_000 },
    rows: [
      {
        what: 'a backlog of 5 ms jobs',
        load: SHORT,
        field: 'perSecond',
        best: { of: ['BullMQ'], bounds: { PostgreSQL: { atLeast: 0.2, goal: 0.75 } } },
      },
      {
        ...longBacklog({ PostgreSQL: { atLeast: 0.7 }, SQLite: { atLeast: 0.7 } }),
        best: { of: ['BullMQ'], bounds: { PostgreSQL: { atLeast: 0.72, goal: 1 } } },
      },
      { ...MEDIAN_WAIT, best: { of: GRAPHILE, bounds: { PostgreSQL: { atMost: 2.8, goal: 0.75 } } } },
    ],
  },
  'many-groups': {
    variant: { hasLimits: true, groups: 500, roundTripMs: 2 },
    contenders: ['PostgreSQL', 'BullMQ'],
    warmUp: END_TO_END,
    rows: [longBacklog({ PostgreSQL: { atLeast: 0.72, goal: 0.9 } })],
  },
  'ordered-groups': {
    variant: { hasOrderedGroups: true, groups: 500 },
    contenders: ['PostgreSQL'],
    warmUp: END_TO_END,
    rows: [
      { what: 'end to end', load: END_TO_END, field: 'perSecond' },
      { what: 'a backlog of 5 ms jobs', load: SHORT, field: 'perSecond' },
    ],
  },
  pooler: {
    variant: { hasPooler: true },
    contenders: ['PostgreSQL', 'BullMQ'],
    warmUp: { ...END_TO_END, jobs: 3_000 },
    rows: [
      { what: 'end to end', load: END_TO_END, field: 'perSecond' },
      { what: 'a backlog of 5 ms jobs', load: SHORT, field: 'perSecond' },
      longBacklog({}),
      MEDIAN_WAIT,
    ],
  },
  limits: {
    variant: { hasLimits: true },
    contenders: [...ENGINES, 'BullMQ'],
    warmUp: END_TO_END,
    rows: [longBacklog({ PostgreSQL: { atLeast: 0.75 }, SQLite: { atLeast: 0.75 } })],
  },
}

function withClaimAhead(row: RowPlan, bounds: Bounds = {}): RowPlan {
  return withOption(AHEAD, row, bounds)
}

function withOption(option: Option, { what, load, field }: RowPlan, bounds: Bounds): RowPlan {
  return { what: what + option, load, field, option, floor: { of: 'default', bounds } }
}

function longBacklog(bounds: Bounds): RowPlan {
  return { what: 'a backlog of 100 ms jobs', load: LONG, field: 'perSecond', floor: { of: 'ideal', bounds } }
}
