/**
 * The tables and types of the run store. Texts are `bytea`, since they may contain NUL and must sort by their code
 * points.
 *
 * An old snapshot, as of `pg_dump`, keeps every dead row and its index entries. So no lookup of a job's path may pass
 * over those of earlier jobs. A scan of a queue begins at its lane's *floor*. A row that changes with each job has its
 * version at the end of its primary key, and is read from the highest version down. `rosters-sql.ts` serves the
 * searches that have neither.
 */
import { vacuumed } from '../system/settings-sql.ts'

/** An index entry holds a key and a group. A longer text is indexed by this many bytes and its SHA-256. */
export const nameBytesMax = 1_024
/** A pin is indexed by this many of its first bytes, and a function only if its name has no more. */
export const searchedBytesMax = 256

/**
 * A lender is kept in the column `flag`, as this prefix and its key in hexadecimal. That column already has an index.
 */
export const lenderPrefix = 'lender-hex '

export const runTableNames: readonly string[] = [
  '@.live_runs',
  '@.ended_runs',
  '@.run_inputs',
  '@.run_parts',
  '@.queues',
  '@.group_limits',
  '@.lanes',
  '@.heads',
  '@.tallies',
  '@.endings',
  '@.run_commits',
  '@.version_gaps',
  '@.idle_offers',
  '@.run_waits',
]

/** `versions-sql.ts` explains these. */
export const latestRecordSql = '(select version from @.run_commits order by version desc limit 1)'
export const nextVersionSql = "nextval('@.run_versions')"
export const lastDrawnSql = "pg_sequence_last_value('@.run_versions'::regclass)"
/** `survey-sql.ts` explains these. */
export const stampSql = "(@.first_stamp('@.system'::regclass) + pg_sequence_last_value('@.survey_stamp'::regclass))"
export const newStampSql = "nextval('@.survey_stamp')"
/** The time of a tally's latest start. */
export const latestStartSql = 'starts_ms[cardinality(starts_ms)]'

/** What a put sets. What a step changes comes last, so that the write-ahead log leaves out the rest. */
export const putColumns = {
  started_at_ms: 'float8 not null',
  at_ms: 'float8 not null',
  ordinal: 'bigint not null',
  due_ms: 'float8',
  deadline_ms: 'float8',
  expires_ms: 'float8',
  attempt: 'float8',
  priority: 'int not null',
  work_mark: 'int not null',
  is_interrupted: 'bool',
  keeps_slot: 'bool',
  is_exempt: 'bool',
  state: 'text collate "C" not null',
  module: 'bytea not null',
  function_name: 'bytea not null',
  route: 'bytea not null',
  queue: 'bytea not null',
  group_id: 'bytea not null',
  long_group: 'bytea',
  lane: 'bytea',
  line: 'bytea',
  age: 'bytea',
  owner: 'bytea',
  pin: 'bytea',
  flag: 'text collate "C"',
  failure: 'bytea',
  tags: 'bytea[]',
  tag_marks: 'int[]',
  is_marked: 'bool',
  claim_label: 'bytea',
  version: 'bigint not null',
  details: 'bytea not null',
} as const

const runColumns = Object.entries(putColumns).map(([name, type]) => `${name} ${type}`)

const sparseIndexes = (table: string): string => `
create index on ${table} (deadline_ms) where deadline_ms is not null;
create index on ${table} (expires_ms) where expires_ms is not null;
create index on ${table} (flag, key) where flag is not null;
create index on ${table} (work_mark, substring(pin, 1, ${searchedBytesMax})) where pin is not null;
create index on ${table} using gin (tag_marks) with (gin_pending_list_limit = 256) where tag_marks is not null;
`

const runs = `
-- A "long_" column has the whole text if its indexed form is cut. "lane", "line" and "age" are set while a claim may
-- take the run, now or later. The line is the group in which the run waits.
create table @.live_runs (
  id bigint not null,
  mark int not null,
  key bytea primary key,
  long_key bytea,
  ${runColumns.join(', ')}
) with (fillfactor = 70, ${vacuumed});
create index on @.live_runs (lane, line, age) where lane is not null;
create index on @.live_runs (state, at_ms);
create index on @.live_runs (state, queue, at_ms) where state <> 'running';
-- Most ready runs are due since their start, so the indexes above also have them in this order.
create index on @.live_runs (state, due_ms) where state = 'waiting' or state = 'ready' and due_ms <> at_ms;
${sparseIndexes('@.live_runs')}

-- Finished runs have their own table, so that the table that changes stays small and is quick to vacuum.
create table @.ended_runs (like @.live_runs, primary key (key)) with (${vacuumed});
-- With the included columns, a count and a page by key read no row. All but the key are nearly always null.
create index on @.ended_runs (state, at_ms) include (due_ms);
create index on @.ended_runs (state, function_name, at_ms) include (key, due_ms)
  where length(function_name) <= ${searchedBytesMax};
create index on @.ended_runs (state, queue, at_ms) include (key, due_ms, owner, is_exempt);
${sparseIndexes('@.ended_runs')}

-- Ids grow, so new inputs and parts share the last pages of their indexes, whatever their keys are.
create table @.run_inputs (run bigint primary key, version bigint not null, input bytea not null) with (${vacuumed});
create table @.run_parts (
  run bigint,
  version bigint not null,
  name bytea,
  long_name bytea,
  value bytea not null,
  primary key (run, name)
) with (${vacuumed});
do $$ begin
  alter table @.run_inputs alter input set compression lz4;
  alter table @.run_parts alter value set compression lz4;
  alter table @.live_runs alter details set compression lz4;
  alter table @.ended_runs alter details set compression lz4;
exception when feature_not_supported then
  null;
end $$;
`

const queues = `
-- "is_limited" is set if the queue or one of its groups has a limit. All endings after the version "endings_after" are
-- kept.
create table @.queues (
  id bytea primary key,
  is_limited bool not null default false,
  has_group_limits bool not null default false,
  concurrency float8,
  rate_calls float8,
  rate_ms float8,
  group_concurrency float8,
  group_rate_calls float8,
  group_rate_ms float8,
  keep_slot bool,
  paused_until_ms float8,
  held_until_ms float8,
  followed_until_ms float8,
  endings_after bigint
);
create table @.group_limits (
  queue bytea,
  group_id bytea,
  long_group bytea,
  concurrency float8,
  rate_calls float8,
  rate_ms float8,
  primary key (queue, group_id)
);
create table @.endings (
  queue bytea,
  version bigint,
  position int,
  key bytea not null,
  state text not null,
  at_ms float8 not null,
  recorded_ms float8 not null,
  primary key (queue, version, position)
) with (${vacuumed});

-- "lanes-sql.ts" explains these three tables.
create table @.lanes (
  version bigint not null,
  wake_ms float8,
  work_mark int not null,
  rank int not null,
  is_grouped bool not null,
  is_waiting bool not null,
  queue bytea,
  id bytea,
  module bytea not null,
  route bytea not null,
  floor bytea not null,
  blockers bytea[],
  primary key (queue, id)
) with (fillfactor = 50, ${vacuumed});
create index on @.lanes (work_mark, queue) where wake_ms is null;
create index on @.lanes (work_mark, wake_ms) where wake_ms is not null;

-- "due_ms" is that of the first run, or the time at which the line became empty.
create table @.heads (
  version bigint,
  due_ms float8,
  wake_ms float8,
  group_id bytea,
  lane bytea,
  age bytea,
  turn bytea,
  place bytea,
  primary key (group_id, lane, version)
) with (${vacuumed});
create index on @.heads (lane, place) where wake_ms is null and place is not null;
create index on @.heads (lane, wake_ms) where wake_ms is not null;

-- The turns are indexed by rank. Nothing needs the row after "forget_ms". Unless "may_have_parked" is set, the limits
-- have parked no head of the group.
create table @.tallies (
  version bigint,
  forget_ms float8,
  running int not null,
  interrupted int not null,
  kept int not null,
  queue bytea,
  group_id bytea,
  starts_ms float8[],
  start_counts int[],
  turns bytea[],
  may_have_parked bool not null default true,
  primary key (queue, group_id, version)
) with (${vacuumed});
create index on @.tallies (forget_ms) where forget_ms is not null;
create index on @.tallies ((${latestStartSql})) where starts_ms is not null;
`

const commits = `
-- The log of recorded commits. A client that has seen the version "calm_since" needs no check of its history
-- ("versions-sql.ts"). Null stands for the row's own.
create table @.run_commits (
  version bigint primary key,
  at timestamptz not null default clock_timestamp(),
  calm_since bigint,
  is_async bool not null default false,
  marks int[]
) with (${vacuumed});
insert into @.run_commits (version) values (1);
-- The versions strictly between these were skipped. A client that has seen one has seen history that is lost.
-- "after_record" is the last row of the log that has survived.
create table @.version_gaps (after bigint not null, before bigint primary key, after_record bigint);
-- A version that the synchronous standby is known to have.
create sequence @.settled_version minvalue 0;
grant select on @.settled_version to public;

create type @.scope as (
  module bytea,
  has_only_queues bool,
  queues bytea[],
  has_only_routes bool,
  routes bytea[],
  slots float8,
  workers bytea[]
);

-- "waits-sql.ts" explains these two tables.
create table @.idle_offers (
  id bigint,
  listener bigint not null,
  work_mark int,
  is_idle bool not null,
  present_key bytea not null,
  scope @.scope not null,
  primary key (work_mark, id)
) with (fillfactor = 30, ${vacuumed});
-- The "listener" is negated for a process that only polls.
create table @.run_waits (
  listener bigint,
  at timestamptz not null default clock_timestamp(),
  mark int,
  primary key (mark, listener)
) with (${vacuumed});
`

const types = `
-- The parts of a request, as "run-rounds.ts" packs them.
create type @.part_version as (name bytea, version bigint);
create type @.run_write as (
  transaction int,
  key bytea,
  if_version bigint,
  if_owner bytea,
  if_parts @.part_version[],
  needs_run bool,
  replaces_input bool,
  removes bool,
  if_never_staged bool
);
-- "now" is the time in the form of a turn. "others" is JSON, since few claims read it.
create type @.offer as (
  listener bigint,
  now_ms float8,
  now bytea,
  runs_max int,
  after_queue bytea,
  label bytea,
  marked bytea[],
  others text,
  id bigint,
  scope @.scope,
  work_mark int,
  worker bytea,
  present_key bytea,
  sent_ms float8
);

-- What a request has done so far. "woken" has a lane for each worker to wake, and "claimed" the runs that its claims
-- return.
create type @.run_effects as (
  version bigint,
  failed int[],
  marks int[],
  woken @.lanes[],
  answer bytea,
  claimed bytea[]
);
-- What a write adds to the counts of a group, and whether that may let another run begin.
create type @.move as (queue bytea, group_id bytea, running int, interrupted int, kept int, may_free bool);
-- A tally with its limits. "reserved" counts the places that the current claim leaves to other workers.
create type @.budget as (
  version bigint,
  forget_ms float8,
  running int,
  interrupted int,
  kept int,
  group_id bytea,
  starts_ms float8[],
  start_counts int[],
  turns bytea[],
  concurrency float8,
  rate_calls float8,
  rate_ms float8,
  started int,
  reserved int,
  is_changed bool,
  may_have_parked bool,
  row_id tid
);
-- Candidates compare in the order of a claim. "due_ms" is set in a waiting lane. If "is_last" is set, the pool lacks
-- the rest of the candidate's line. If "has_next" is set, the next head of its lane, if any, was read too.
create type @.candidate as (
  rank int,
  place bytea,
  age bytea,
  line bytea,
  lane bytea,
  due_ms float8,
  is_own bool,
  is_head bool,
  is_last bool,
  has_next bool
);
create type @.visit as (
  effects @.run_effects,
  taken int,
  has_more bool,
  retry_ms float8,
  is_parked bool,
  is_limited bool
);
`

/** A system of format 2 lacks these. It keeps the types that its own routines name. */
export const requestTypes = `
-- The runs without a group that a round puts into one lane: their number, and the least of their ages and due times.
create type @.lane_entry as (
  work_mark int,
  module bytea,
  queue bytea,
  route bytea,
  count int,
  lane bytea,
  age bytea,
  due_ms float8
);
-- A lane with the number of runs that a claim may take from it.
create type @.due_lane as (queue bytea, id bytea, rank int, floor bytea, is_waiting bool, count int);
-- What "survey-sql.ts" has found for an offer. A client reads only the first field. It "is_simple" if the offer has one
-- lane at most, of ready runs, and nothing is limited, paused or parked.
create type @.survey as (
  needs_order bool,
  is_simple bool,
  lanes @.due_lane[],
  paused_until_ms float8,
  parked_until_ms float8,
  is_idle bool
);
-- The rows name their run by its position in "writes". "queues" has those of all puts. "marks" is null if nothing is
-- written. "entries" is null if a run with a group enters a line, and "shape" names its statement ("write-sql.ts").
-- It "is_countable" if it only ends runs plainly, or starts runs that count for no limit yet. No run that ends plainly
-- may have the "absent_part".
-- A round may end with an offer or another command. "commander" is the transaction whose conditions that needs. The
-- "guarded" transactions have conditions on keys. A claim that "needs_count" looks at the due runs before it takes any,
-- and one that "is_review" also looks after the lanes.
create type @.request_round as (
  shape text,
  writes @.run_write[],
  queues bytea[],
  marks int[],
  started @.live_runs[],
  changed @.live_runs[],
  ended @.live_runs[],
  ended_keys bytea[],
  absent_part bytea,
  inputs @.run_inputs[],
  parts @.run_parts[],
  deleted_parts @.run_parts[],
  enters_lines bool,
  is_countable bool,
  entries @.lane_entry[],
  offer @.offer,
  survey @.survey,
  expects_order bool,
  needs_count bool,
  is_review bool,
  command text,
  commander int,
  guarded int[]
);
-- An offer that has become idle, with the time at which its worker claims again anyway.
create type @.idled_offer as (id bigint, work_mark int, retry_ms float8);
`

export const runTables: string = runs + queues + commits + types + requestTypes
