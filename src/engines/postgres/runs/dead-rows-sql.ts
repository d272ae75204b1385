/**
 * Keeps claims away from the dead rows that an old snapshot retains.
 *
 * Each write of a lane leaves a row that later claims must pass. Without writes, they pass the dead runs above its floor,
 * and look at it although it has nothing to give. Which is cheaper depends on whether dead rows disappear, so these
 * routines read the server's counts of what the transaction has fetched. The counts decide only when a lane or a roster
 * is written, never which runs a claim takes. Without `track_counts` they are zero, as if there were no old snapshot.
 */

/** The search for a lane's first candidate may read this many blocks more than the search for the lane. */
export const passedBlocksMax = 4
/** Even without an old snapshot, a claim passes the runs of the claims just before it. They take about this many blocks. */
export const recentBlocks = 12
/** A search that is repeated may pass this many dead entries without an old snapshot. */
export const deadEntriesMax = 16
/** A lane may have this many dead rows without an old snapshot, since concurrent requests have snapshots too. */
const deadRowsMax = 1
/** With more, it stays awake for this many versions. Each further dead row quadruples that, up to so many times. */
const graceVersionsMin = 1_024
const graceStepsMax = 3

const blocksSql = (table: string): string => `pg_stat_get_xact_blocks_fetched('${table}'::regclass)`
export const laneBlocksSql: string = blocksSql('@.lanes')
export const candidateBlocksSql: string = `(${blocksSql('@.live_runs')} + ${blocksSql('@.heads')})`
export const returnedSql = (index: string): string => `pg_stat_get_xact_tuples_returned(to_regclass('${index}'))`
const lineEntriesSql = returnedSql('@.live_runs_lane_line_age_idx')
const laneEntriesSql = "pg_stat_get_xact_tuples_returned('@.lanes_pkey'::regclass)"

/** A setting carries this, since it is a hint for routines that know nothing else of their request. */
const hintName = "'cardumen.expects_dead_rows'"
export const expectsDeadRowsSql: string = `current_setting(${hintName}, true) = 'on'`
/** Makes the searches for lanes and offers skip dead rows for the rest of the transaction. */
export const expectDeadRows: string = `perform set_config(${hintName}, 'on', true);`

/** Statements that read the `lanes` of a queue. Skipping dead rows takes a search for each lane, so it is not the default. */
export function withLanesOf(queue: string, statementsOf: (lanes: string) => string): string {
  return `
    if ${expectsDeadRowsSql} then
      ${statementsOf(`unnest(@.lanes_of(${queue}))`)}
    else
      ${statementsOf('@.lanes')}
    end if;`
}

/** Sets `queue_lanes`. */
export function findLanes(queue: string): string {
  return withLanesOf(queue, (lanes) => `queue_lanes := array(select lane from ${lanes} lane where queue = ${queue});`)
}

/**
 * Finds a lane. An index has equal keys in the order of the table, so a backward scan meets the current row before the
 * dead ones. With "=", the planner would drop the order.
 */
export function fromLaneSql(queue: string, id: string): string {
  return `from @.lanes where queue = ${queue} and id between ${id} and ${id} order by id desc limit 1`
}

/** The condition of a statement that writes a lane. */
export function isLaneSql(queue: string, id: string): string {
  return `ctid = (select ctid ${fromLaneSql(queue, id)})`
}

export const deadRowRoutines: string = `
create function @.lanes_of(of_queue bytea) returns @.lanes[] language plpgsql stable as $$
declare
  lanes @.lanes[] := '{}';
  lane @.lanes;
begin
  select * into lane from @.lanes where queue = of_queue order by id desc limit 1;
  while found loop
    lanes := lane || lanes;
    select * into lane from @.lanes where queue = of_queue and id < lane.id order by id desc limit 1;
  end loop;
  return lanes;
end $$;

-- Whether a snapshot keeps many of the runs that have left a lane without groups. The first search clears all others.
create function @.has_dead_runs(of_lane @.due_lane) returns bool language plpgsql as $$
declare
  entries bigint;
begin
  for search in 1 .. 2 loop
    entries := ${lineEntriesSql};
    perform from @.live_runs where lane = of_lane.id and line = '' and age >= of_lane.floor order by age limit 1;
  end loop;
  return ${lineEntriesSql} - entries > ${deadEntriesMax};
end $$;

-- For how many versions a lane that is now created or parked must not be deleted or parked again.
create function @.grace_of(of_queue bytea, of_lane bytea) returns bigint language plpgsql as $$
declare
  entries bigint := ${laneEntriesSql};
  excess bigint;
begin
  perform from @.lanes where queue = of_queue and id = of_lane;
  excess := ${laneEntriesSql} - entries - found::int - ${deadRowsMax};
  return case when excess > 0 then ${graceVersionsMin} * 4 ^ least(excess - 1, ${graceStepsMax}) else 0 end;
end $$;
`
