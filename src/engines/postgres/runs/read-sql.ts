/** The reads of runs by their keys. The other reads are in `search-sql.ts` and `packed-queries.ts`. */
import { byIndex } from '../system/settings-sql.ts'
import { packedPartSql, packedRunSql, shownStateSql } from './run-columns.ts'
import { lastDrawnSql, nameBytesMax } from './tables-sql.ts'

/** A bound above the hash that ends a long name's indexed form. */
const afterHashSql = `decode(repeat('ff', 33), 'hex')`

const runsOfKeys = (table: string): string =>
  `select string_agg(${packedRunSql(shownStateSql)}, '') from ${table} run where key = any(keys)`

export const readRoutines: string = `
-- The parts of a run between "first_name", inclusive, and "end_name". Long names with one beginning are indexed in the
-- order of their hashes, so it sorts up to the end of the last such series.
create function @.page_of_parts(run_id bigint, first_name bytea, end_name bytea, parts_max bigint)
returns bytea language plpgsql stable as $$
declare
  bottom bytea := substring(first_name, 1, ${nameBytesMax});
  top bytea := case
    when length(end_name) > ${nameBytesMax} then substring(end_name, 1, ${nameBytesMax}) || ${afterHashSql}
    else end_name
  end;
begin
  top := coalesce(
    (
      select case when long_name is null then name else substring(name, 1, ${nameBytesMax}) || ${afterHashSql} end
      from @.run_parts
      where run = run_id
        and name between bottom and top
        and coalesce(long_name, name) >= first_name
        and coalesce(long_name, name) < end_name
      order by name offset greatest(parts_max - 1, 0)
      limit 1
    ),
    top
  );
  return (
    select string_agg(${packedPartSql}, '')
    from (
      select *
      from @.run_parts
      where run = run_id
        and name between bottom and top
        and coalesce(long_name, name) >= first_name
        and coalesce(long_name, name) < end_name
      order by coalesce(long_name, name)
      limit parts_max
    ) part
  );
end $$;

-- Answers with the latest row of the log, the last version that was drawn, the live and the finished runs of the keys, and the parts of each range.
create function @.read_runs(system_id text, seen bigint, seen_runs bigint[], keys bytea[], ranges jsonb)
returns bytea language plpgsql stable ${byIndex} as $$
declare
  live bytea;
  ended bytea;
  asked record;
  run_id bigint;
  pages bytea[];
begin
  if keys is not null then
    ${runsOfKeys('@.live_runs')} into live;
    ${runsOfKeys('@.ended_runs')} into ended;
  end if;
  if ranges is not null then
    for asked in
      select *
      from jsonb_to_recordset(ranges) given(
        key bytea, names bytea[], first_name bytea, end_name bytea, parts_max bigint
      )
    loop
      select id into run_id from @.live_runs where key = asked.key;
      if not found then
        select id into run_id from @.ended_runs where key = asked.key;
      end if;
      if asked.names is null then
        pages := pages || @.page_of_parts(run_id, asked.first_name, asked.end_name, asked.parts_max);
      else
        pages := pages || (
          select string_agg(${packedPartSql}, '')
          from unnest(asked.names) wanted,
            lateral (select * from @.run_parts where run = run_id and name = wanted offset 0) part
        );
      end if;
    end loop;
  end if;
  return record_send(row(@.shown_version(system_id, seen, seen_runs), ${lastDrawnSql}, live, ended, pages));
end $$;
`
