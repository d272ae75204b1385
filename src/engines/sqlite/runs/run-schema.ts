/**
 * The tables of the run store. A version is a revision of the engine.
 *
 * `run_lines` and `run_lanes` (`src/run-store/claims/lines.ts`) are derived from `runs` in every commit. A claim that finds
 * one of them blocked *parks* it: later claims do not read it until its time has come, or a write has woken it.
 */
import { finishedStates, type RunState } from '../../../platform/run-store.ts'
import { runViews } from './operator-views.ts'

/** The conditions of partial indexes. A query that uses one must repeat its condition. */
export const isHolderSql = "queue <> '' AND (state = 'running' OR is_interrupted OR keeps_slot)"
export const mayHaveSlotSql = '(is_interrupted OR keeps_slot OR has_kept_ancestor)'

/** SQLite sees that one state implies this condition, which it would not with IN. */
const finishedOr = (...others: RunState[]): string =>
  `(${[...others, ...finishedStates].map((state) => `state = '${state}'`).join(' OR ')})`

export const runTables: string = `
  CREATE TABLE IF NOT EXISTS runs (
    id INTEGER PRIMARY KEY,
    key TEXT NOT NULL,
    version INTEGER NOT NULL,
    state TEXT NOT NULL,
    module TEXT NOT NULL,
    function_name TEXT NOT NULL,
    route TEXT NOT NULL,
    queue TEXT NOT NULL,
    group_name TEXT NOT NULL,
    priority INTEGER NOT NULL,
    position INTEGER NOT NULL,
    started_at_ms REAL NOT NULL,
    at_ms REAL NOT NULL,
    due_ms REAL,
    deadline_ms REAL,
    expires_ms REAL,
    owner TEXT,
    is_interrupted INTEGER NOT NULL,
    keeps_slot INTEGER NOT NULL,
    is_exempt INTEGER NOT NULL,
    -- Whether the run's lender keeps a slot. Up to date while the run is in a line.
    has_kept_ancestor INTEGER NOT NULL,
    pin TEXT,
    flag TEXT,
    attempt INTEGER,
    claim_label TEXT,
    is_marked INTEGER,
    -- A JSON array.
    tags TEXT,
    failure TEXT,
    details BLOB NOT NULL,
    line_queue TEXT AS (iif(is_exempt, '', queue)),
    line_group TEXT AS (iif(is_exempt, '', group_name)),
    line_priority INTEGER AS (iif(is_exempt, 0, priority)),
    -- NULL unless the run is in a line.
    line_due_ms REAL AS (CASE state WHEN 'ready' THEN coalesce(due_ms, started_at_ms) WHEN 'waiting' THEN due_ms END)
  );
  CREATE UNIQUE INDEX IF NOT EXISTS runs_by_key ON runs (key);
  CREATE INDEX IF NOT EXISTS runs_by_state ON runs (state, at_ms, key, due_ms, function_name);
  CREATE INDEX IF NOT EXISTS runs_by_queue ON runs (queue, state, key, due_ms, at_ms, owner, is_exempt)
    WHERE queue <> '' AND ${finishedOr('ready', 'waiting')};
  CREATE INDEX IF NOT EXISTS runs_by_function ON runs (function_name, state, at_ms, key) WHERE ${finishedOr()};
  CREATE INDEX IF NOT EXISTS runs_by_due ON runs (state, due_ms, key) WHERE due_ms IS NOT NULL AND ${finishedOr('waiting')};
  CREATE INDEX IF NOT EXISTS runs_by_due_in_queue ON runs (queue, state, due_ms, key)
    WHERE due_ms IS NOT NULL AND queue <> '' AND ${finishedOr('ready', 'waiting')};
  CREATE INDEX IF NOT EXISTS runs_by_deadline ON runs (deadline_ms, key) WHERE deadline_ms IS NOT NULL;
  CREATE INDEX IF NOT EXISTS runs_by_expiry ON runs (expires_ms, key) WHERE expires_ms IS NOT NULL;
  CREATE INDEX IF NOT EXISTS runs_by_pin ON runs (pin, key) WHERE pin IS NOT NULL;
  CREATE INDEX IF NOT EXISTS runs_by_flag ON runs (flag, key) WHERE flag IS NOT NULL;
  CREATE INDEX IF NOT EXISTS runs_by_line
    ON runs (line_queue, line_group, line_priority, module, route, state, line_due_ms, position, key)
    WHERE line_due_ms IS NOT NULL;
  CREATE INDEX IF NOT EXISTS runs_holding ON runs (queue, group_name, state, is_interrupted, keeps_slot, is_exempt)
    WHERE ${isHolderSql};
  CREATE INDEX IF NOT EXISTS runs_ready_with_slot ON runs (line_queue, line_priority, line_due_ms, position, key)
    WHERE state = 'ready' AND ${mayHaveSlotSql};
  CREATE INDEX IF NOT EXISTS runs_waiting_with_slot ON runs (line_queue, due_ms)
    WHERE state = 'waiting' AND ${mayHaveSlotSql};

  CREATE TABLE IF NOT EXISTS run_inputs (run INTEGER PRIMARY KEY, version INTEGER NOT NULL, input BLOB NOT NULL);
  CREATE TABLE IF NOT EXISTS run_parts (
    run INTEGER NOT NULL,
    name TEXT NOT NULL,
    version INTEGER NOT NULL,
    value BLOB NOT NULL,
    UNIQUE (run, name)
  );
  CREATE TABLE IF NOT EXISTS run_tags (tag TEXT NOT NULL, key TEXT NOT NULL, PRIMARY KEY (tag, key)) WITHOUT ROWID;

  CREATE TABLE IF NOT EXISTS run_lines (
    queue TEXT NOT NULL,
    group_name TEXT NOT NULL,
    priority INTEGER NOT NULL,
    module TEXT NOT NULL,
    route TEXT NOT NULL,
    state TEXT NOT NULL,
    -- The age of the head.
    due_ms REAL NOT NULL,
    position INTEGER NOT NULL,
    key TEXT NOT NULL,
    -- The same in all lines of a group and priority.
    turn_ms REAL,
    turn_sequence REAL,
    -- Empty, 'due', 'rate' or 'slot'. wake_ms is 0 unless the line waits for a time.
    parked_for TEXT NOT NULL,
    wake_ms REAL NOT NULL,
    place_ms REAL AS (iif(turn_ms >= due_ms, turn_ms, due_ms)),
    place_sequence REAL AS (iif(turn_ms >= due_ms, turn_sequence, 0)),
    PRIMARY KEY (queue, group_name, priority, module, route, state)
  ) WITHOUT ROWID;
  CREATE INDEX IF NOT EXISTS run_lines_in_order
    ON run_lines (queue, module, route, parked_for, wake_ms, priority, place_ms, place_sequence, due_ms, position, key);
  CREATE TABLE IF NOT EXISTS run_lanes (
    queue TEXT NOT NULL,
    module TEXT NOT NULL,
    route TEXT NOT NULL,
    is_parked INTEGER NOT NULL DEFAULT 0,
    due_wake_ms REAL,
    rate_wake_ms REAL,
    PRIMARY KEY (queue, module, route)
  ) WITHOUT ROWID;
  CREATE INDEX IF NOT EXISTS run_lanes_awake ON run_lanes (module, queue) WHERE NOT is_parked;
  CREATE INDEX IF NOT EXISTS run_lanes_by_due_wake ON run_lanes (module, due_wake_ms) WHERE due_wake_ms IS NOT NULL;
  CREATE INDEX IF NOT EXISTS run_lanes_by_rate_wake ON run_lanes (module, rate_wake_ms) WHERE rate_wake_ms IS NOT NULL;

  -- Limits and starts are JSON. The starts of a whole queue have an empty group.
  CREATE TABLE IF NOT EXISTS run_queues (
    queue TEXT PRIMARY KEY,
    limits TEXT NOT NULL,
    paused_until_ms REAL NOT NULL,
    held_until_ms REAL NOT NULL
  ) WITHOUT ROWID;
  CREATE TABLE IF NOT EXISTS run_group_limits (
    queue TEXT NOT NULL,
    group_name TEXT NOT NULL,
    limits TEXT NOT NULL,
    PRIMARY KEY (queue, group_name)
  ) WITHOUT ROWID;
  CREATE TABLE IF NOT EXISTS run_starts (
    queue TEXT NOT NULL,
    group_name TEXT NOT NULL,
    expires_ms REAL NOT NULL,
    starts TEXT NOT NULL,
    PRIMARY KEY (queue, group_name)
  ) WITHOUT ROWID;
  CREATE INDEX IF NOT EXISTS run_starts_by_expiry ON run_starts (expires_ms);
  -- At most one row. Starts, and the times at which a rate allows another, are on this clock.
  CREATE TABLE IF NOT EXISTS run_clock (
    id INTEGER PRIMARY KEY,
    clock_ms REAL NOT NULL,
    monotonic_ms REAL NOT NULL,
    wall_ms REAL NOT NULL,
    boot_id TEXT NOT NULL
  );

  -- run_endings has all endings of a followed queue after since_version.
  CREATE TABLE IF NOT EXISTS run_followed_queues (
    queue TEXT PRIMARY KEY,
    since_version INTEGER NOT NULL,
    until_ms REAL NOT NULL
  ) WITHOUT ROWID;
  CREATE TABLE IF NOT EXISTS run_endings (
    id INTEGER PRIMARY KEY,
    queue TEXT NOT NULL,
    version INTEGER NOT NULL,
    key TEXT NOT NULL,
    state TEXT NOT NULL,
    at_ms REAL NOT NULL,
    recorded_ms REAL NOT NULL
  );
  CREATE INDEX IF NOT EXISTS run_endings_by_queue ON run_endings (queue, version);

  -- The workers with a free slot. The lowest version has waited longest.
  CREATE TABLE IF NOT EXISTS run_workers (
    module TEXT NOT NULL,
    worker TEXT NOT NULL,
    scope TEXT NOT NULL,
    version INTEGER NOT NULL,
    while_present TEXT NOT NULL,
    is_dependent INTEGER NOT NULL,
    PRIMARY KEY (module, worker, scope)
  ) WITHOUT ROWID;
  CREATE INDEX IF NOT EXISTS run_workers_dependent ON run_workers (scope) WHERE is_dependent;
  CREATE TABLE IF NOT EXISTS run_news (sequence INTEGER PRIMARY KEY, topics TEXT NOT NULL);
  ${runViews}`
