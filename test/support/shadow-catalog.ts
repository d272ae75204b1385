/** A database in which a statement fails if it looks up any built-in name through `search_path`. */
import type { TestPostgres } from './postgres.ts'

/** A shadow cannot have the arguments of some functions, such as "any". */
const shadowsSql = `
create schema shadow;
grant usage on schema shadow to public;
set check_function_bodies = off;
do $$
declare
  statement text;
begin
  for statement in
    select format(
      'create function shadow.%I(%s) returns bool language plpgsql as %L',
      proname, oidvectortypes(proargtypes), format('begin raise ''the shadow of %s was called''; end', proname)
    )
    from pg_proc
    where pronamespace = 'pg_catalog'::regnamespace
      and not proargtypes::oid[] && array(select oid from pg_type where typtype = 'p' and typname !~ '^any.|^record')
    union all
    select format(
      'create operator shadow.%s (function = shadow.%I, leftarg = %s, rightarg = %s)',
      oprname, proname, oprleft::regtype, oprright::regtype
    )
    from pg_operator join pg_proc on pg_proc.oid = oprcode
    where oprnamespace = 'pg_catalog'::regnamespace and oprleft = proargtypes[0] and oprright = proargtypes[1]
    union all
    -- A composite type hides both a type and a table.
    select format('create type shadow.%I as ()', typname)
    from pg_type
    where typnamespace = 'pg_catalog'::regnamespace and typname !~ '^_'
  loop
    execute statement;
  end loop;
end $$;
alter role app set search_path = shadow, pg_catalog, public`

/** Hides the operators, functions, types and tables of `pg_catalog` from the later sessions of the role `app`. */
export async function shadowCatalog(server: TestPostgres): Promise<void> {
  await server.sql(shadowsSql)
}

const operandTypes = `unnest('{int, bigint, float8, text, oid, regclass}'::regtype[])`
const commonTypes = `unnest('{int, bigint, float8, numeric, text, name, bytea, oid, regclass, regnamespace, text[], bytea[]}'::regtype[])`

/**
 * Adds overloads to `public`, which win wherever a built-in does not fit exactly: of the common operators, and of the
 * functions that `sql` calls, with another type for one argument.
 */
export async function overloadCatalog(server: TestPostgres, sql: string): Promise<void> {
  const names = new Set(sql.match(/\w+(?=\()/g))
  const body = `returns bool language plpgsql as $body$ begin raise ''an overload was called''; end $body$`
  await server.sql(`
    set check_function_bodies = off;
    set jit = off;
    set search_path = pg_catalog;
    do $$
    declare
      statement text;
    begin
      for statement in
        select distinct format(
          'create function public.%I(%s) ${body}', proname, array_to_string(types[: nth - 1] || other || types[nth + 1 :], ',')
        )
        from pg_proc, cast(proargtypes::oid[] as regtype[]) types, generate_subscripts(types, 1) nth, ${commonTypes} other
        where proname = any('{${[...names].join()}}')
          and pronamespace = 'pg_catalog'::regnamespace
          and not exists (select from pg_type where typtype = 'p' and oid = any(types[: nth - 1] || types[nth + 1 :]))
        union all
        select format(
          'create or replace function public.overload(%1$s, %2$s) ${body};
           create operator public.%3$s (function = public.overload, leftarg = %1$s, rightarg = %2$s)', one, other, symbol
        )
        from ${operandTypes} one, ${operandTypes} other, unnest('{=, <>, <, <=, >, >=, +, -, *, /, ||, ~~, !~~}'::text[]) symbol
      loop
        execute statement;
      end loop;
    end $$`)
}
