/**
 * Removes runs in pieces, since every other write of runs waits meanwhile.
 *
 * A run that does not fit into the piece loses its own row first. No read finds its parts then, and its id is never used
 * again. Until they are gone, `run_inputs` has a *tombstone*: the negated id, with the name of the next part.
 */
import { pieceBytesMax, pieceRowsMax } from '../../../platform/run-store.ts'
import { endOffset, removalOffset } from './run-wake-hashes.ts'
import type { Query } from './packed-queries.ts'
import { nextVersionSql } from './tables-sql.ts'

/**
 * One record with `from_ms` for `remove_expired`, which is null if there is nothing to remove. Beside an old snapshot, this
 * read passes over the runs that were removed before, so that the removal need not do that under its lock.
 */
export function firstExpiryQuery(untilMs: number): Query {
  return (bind) => `
    select record_send(row(least(
      (select expires_ms from @.ended_runs where expires_ms <= ${bind(untilMs)} order by expires_ms limit 1),
      (select expires_ms from @.live_runs where expires_ms <= ${bind(untilMs)} order by expires_ms limit 1),
      (select ${bind(untilMs)} from @.run_inputs where run < 0 order by run limit 1)
    ))) as packed`
}

export const expiryRoutines: string = `
-- Removes the parts of a run if they fit into the piece, and otherwise leaves a tombstone. "used" and the result are
-- the share of the piece that is spent.
create function @.remove_parts(run_id bigint, used float8) returns float8 language plpgsql as $$
declare
  share float8;
begin
  select greatest(count(*)::float8 / ${pieceRowsMax}, sum(size)::float8 / ${pieceBytesMax})
  into share
  from (
    select length(value) as size
    from @.run_parts
    where run = run_id
    limit case when used > 1 then 1 else ${pieceRowsMax + 1} end
  ) part;
  if used + share <= 1 then
    delete from @.run_parts where run = run_id;
  elsif share > 0 then
    insert into @.run_inputs values (-run_id, 0, '');
  end if;
  return used + share;
end $$;

-- Removes a piece of the parts of the tombstones. Returns false if there is no tombstone.
create function @.remove_left_parts() returns bool language plpgsql as $$
declare
  tombstone @.run_inputs;
  part record;
  row_ids tid[] := '{}';
  bytes bigint := 0;
begin
  <<piece>>
  for tombstone in select * from @.run_inputs where run < 0 order by run limit ${pieceRowsMax} loop
    for part in
      select ctid as row_id, name, length(value) as size
      from @.run_parts
      where run = -tombstone.run and name >= tombstone.input
      order by name
    loop
      if cardinality(row_ids) = ${pieceRowsMax} or bytes >= ${pieceBytesMax} then
        update @.run_inputs set input = part.name where run = tombstone.run;
        exit piece;
      end if;
      row_ids := row_ids || part.row_id;
      bytes := bytes + part.size;
    end loop;
    delete from @.run_inputs where run = tombstone.run;
  end loop;
  if not found then
    return false;
  end if;
  delete from @.run_parts where ctid = any(row_ids);
  return true;
end $$;

-- Answers like "RunStore.removeExpired".
create function @.remove_expired(effects @.run_effects, command jsonb) returns @.run_effects language plpgsql as $$
declare
  from_ms float8 := command ->> 'from_ms';
  until_ms float8 := command ->> 'until_ms';
  runs_max bigint := command ->> 'runs_max';
  due record;
  row_ids tid[];
  ids bigint[] := '{}';
  whole_ids bigint[];
  row_count bigint := 0;
  bytes bigint := 0;
  unfinished @.request_round;
begin
  if @.remove_left_parts() then
    effects.version := ${nextVersionSql};
    effects.answer := int4send(1);
    return effects;
  end if;
  for due in
    select ctid as row_id, id, mark, flag,
      length(details) + coalesce((select length(input) from @.run_inputs where run = id), 0) as size
    from @.ended_runs
    where expires_ms between from_ms and until_ms
    order by expires_ms
    limit ${pieceRowsMax}
  loop
    exit when cardinality(ids) >= runs_max;
    continue when due.flag is not null;
    row_ids := row_ids || due.row_id;
    ids := ids || due.id;
    effects.marks := effects.marks || due.mark || due.mark + ${removalOffset};
    select row_count + 1 + count(*), bytes + due.size + coalesce(sum(size), 0)
    into row_count, bytes
    from (select length(value) as size from @.run_parts where run = due.id limit ${pieceRowsMax}) part;
    if row_count > ${pieceRowsMax} or bytes > ${pieceBytesMax} then
      insert into @.run_inputs values (-due.id, 0, '');
      exit;
    end if;
    whole_ids := whole_ids || due.id;
  end loop;
  if row_ids is not null then
    delete from @.ended_runs where ctid = any(row_ids);
    delete from @.run_inputs where run = any(ids);
    delete from @.run_parts where run = any(whole_ids);
    effects.version := ${nextVersionSql};
  end if;
  select coalesce(array_agg((0, key, null, null, null, null, null, true, null)::@.run_write), '{}'),
    array_agg(mark) || array_agg(mark + ${endOffset}) || array_agg(mark + ${removalOffset})
  into unfinished.writes, unfinished.marks
  from (
    select key, mark
    from @.live_runs
    where expires_ms <= until_ms and flag is null
    order by expires_ms
    limit runs_max - cardinality(ids)
  ) expired;
  effects := @.change_runs(effects, unfinished, null, null);
  effects.answer := int4send(cardinality(ids) + cardinality(unfinished.writes));
  return effects;
end $$;
`
