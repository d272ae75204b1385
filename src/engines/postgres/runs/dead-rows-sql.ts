/**
 * Keeps claims away from the dead rows that an old snapshot retains.
 *
 * Each write of a lane leaves a row that later claims must pass. Without writes, they pass the dead runs above its floor,
 * and look at it although it has nothing to give. Which is cheaper depends on whether dead rows disappear, so these
 * routines read the server's counts of what the transaction has fetched. The counts decide only when a lane is written,
 * never what a claim returns. Without `track_counts` they are zero, as if there were no old snapshot.
 */

/** The search for a lane's first candidate may read this many blocks more than the search for the lane. */
export const passedBlocksMax = 4
/** Even without an old snapshot, a claim passes the runs of the claims just before it. They take about this many blocks. */
export const recentBlocks = 12
/** A lane may have this many dead rows without an old snapshot, since concurrent requests have snapshots too. */
const deadRowsMax = 1
/** With more, it stays awake for this many versions. Each further dead row quadruples that, up to so many times. */
const graceVersionsMin = 1_024
const graceStepsMax = 3

const blocksSql = (table: string): string => `pg_stat_get_xact_blocks_fetched('${table}'::regclass)`
export const laneBlocksSql: string = blocksSql('@.lanes')
export const candidateBlocksSql: string = `(${blocksSql('@.live_runs')} + ${blocksSql('@.heads')})`
const laneEntriesSql = "pg_stat_get_xact_tuples_returned('@.lanes_pkey'::regclass)"

export const deadRowRoutines: string = `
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
