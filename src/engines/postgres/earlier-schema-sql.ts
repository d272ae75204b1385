/**
 * Raises the format of a schema that an earlier release has stored (`../system-format.ts`).
 *
 * Those releases check the format only when they open the system, but each of their requests calls a routine. So all
 * their routines are replaced by ones that refuse. The script holds the commit lock meanwhile. A request that is
 * waiting for the commit lock either fails too, or commits before the conversion's first write, which waits behind it.
 */
import { conversionKey } from '../../platform/carried-runs.ts'
import { firstFormat, systemFormat } from '../system-format.ts'
import { latestSql, commitLock } from './system/commit-order-sql.ts'
import { requestTypes, runTableNames, runTables } from './runs/tables-sql.ts'
import { withLoginPath } from './system/settings-sql.ts'
import { refuseEarlierSql } from './staging/staging-table.ts'

/** The endings of the names of their routines, the latest first. */
export const earlierSuffixes: readonly string[] = ['_8', '_7', '_6', '_5', '_4', '_3', '_2', '']

export const leasedRowsSql = `
select convert_from(entry.k, 'UTF8') as key, entry.value, abs(extract(epoch from clock_timestamp() - lease.renewed) * 1000)::text as "idleMs"
from @.kv entry join @.leases lease on lease.id = entry.lease
where entry.k >= $1 and entry.k < $1 || decode('ff', 'hex') and lease.renewed + lease.ttl_ms * interval '1 ms' > clock_timestamp()
order by entry.k`

/** A statement that fails while members of an earlier format are running. They renew their leases every two seconds. */
export const refuseBesideMembersSql: string = `do $members$ begin
  if exists (select from @.system, @.leases where format < ${systemFormat} and abs(extract(epoch from clock_timestamp() - renewed)) < 6) then
    raise 'Members of an earlier release are running. Stop them all, take a backup, and run this script again.';
  end if;
end $members$;`

/**
 * These keep their bodies. They are those without a version, and those that serve `start` and `send`, since a call
 * from SQL that is under way during the upgrade must still succeed.
 */
const keptRoutines =
  '^(sized|num|entry|incarnation|close_if_mixed|stage|start|send|(check_size|check_json|check_options|stage_call)_[0-9]+)$'

/**
 * An earlier release installs its routines unless it finds its `turn`, so every version gets one. `write` stays, and fails
 * in `apply`: a client would take an error of `write` itself for one after the commit, and repeat the request.
 */
const retireRoutinesSql = `
declare routine record; suffix text;
begin
  foreach suffix in array array['${earlierSuffixes.join("', '")}'] loop
    if to_regproc('@.turn' || suffix) is null then
      execute pg_catalog.format('create function @.%I() returns int language sql return 0', 'turn' || suffix);
    end if;
  end loop;
  for routine in
    select proname as name, pg_get_function_arguments(oid) as parameters, 'returns ' || pg_get_function_result(oid) as result,
      case prokind when 'p' then 'procedure' else 'function' end as kind
    from pg_proc
    where pronamespace = '@'::regnamespace::oid and proname !~ '${keptRoutines}'::text and proname not like 'write%'::text
  loop
    execute pg_catalog.format('create or replace %s @.%I(%s) %s language plpgsql as %L',
      routine.kind, routine.name, routine.parameters, routine.result, $refusal$begin ${refuseEarlierSql} end$refusal$);
  end loop;
end;`

/** In the first format, runs are rows of `kv`. So each role gets the rights that it has there. */
const copyGrantsSql = `
declare granted record;
begin
  for granted in
    select privilege_type as privilege, case grantee when 0::oid then 'public' else grantee::regrole::text end as role
    from pg_class, aclexplode(relacl)
    where oid = '@.kv'::regclass::oid and grantee <> relowner
  loop
    execute pg_catalog.format('grant %s on ${runTableNames.join(', ')} to %s', granted.privilege, granted.role);
  end loop;
end;`

/** Statements of PL/pgSQL, which come before and after the new routines are installed. They read `stored_format`. */
export const beginRaisingSql: string = `
perform pg_advisory_xact_lock(${commitLock});
${withLoginPath(`${retireRoutinesSql}
if stored_format = ${firstFormat} then
  execute $tables$${runTables}$tables$;
  ${copyGrantsSql}
else
  alter type @.run_write add attribute if_never_staged bool;
  alter table @.tallies add may_have_parked bool not null default true;
  alter type @.budget add attribute may_have_parked bool, add attribute row_id tid;
  alter type @.candidate add attribute has_next bool;
  execute $types$${requestTypes}$types$;
  alter table @.run_commits drop writer, drop seq, drop answer;
  alter table @.version_gaps add after_record bigint;
end if;`)}`

export const endRaisingSql: string = `
perform @.raise_versions(@.turn(id, 0)) from @.system where closed is null;
perform @.raise_versions((${latestSql}));
insert into @.kv (revision, created, k, value) select revision, revision, '${conversionKey}', '' from (${latestSql}) latest
on conflict do nothing;
update @.system set format = ${systemFormat};`
