-- What is written once, what changes, and what is appended are separate tables. Only "live" is ever updated.
create table runs (id bigint generated always as identity primary key, key text collate "C" not null unique,
  name text not null, started_at timestamptz not null default now(), input bytea not null);
-- "details" stands for what only TypeScript reads.
create table live (id bigint primary key, queue int not null default 1, priority smallint not null default 1,
  due_at timestamptz not null default now(), "group" text collate "C", owner int, fence int not null default 0,
  details text not null default repeat(' ', 120));
create index on live (queue, priority, due_at, id) where owner is null;
create index on live (queue, "group", priority, due_at, id) where "group" is not null;
create index on live (queue, owner) where owner is not null;
create table steps (run bigint, number int, value bytea not null, primary key (run, number));
create table outcomes (id bigint primary key, queue int not null, state text not null, ended_at timestamptz not null default now(),
  expires_at timestamptz not null default now() + '7 days', value bytea not null);
create index on outcomes (state, queue, ended_at);
create index on outcomes (expires_at);
create table workers (id int generated always as identity (minvalue 0 start 0) primary key);

-- Stores a batch of starts, and wakes one worker for each. NOTIFY locks the whole server, so it gets a transaction that waits for no disk.
create procedure start(keys text[], names text[], groups text[], inputs bytea[], woken int[]) language plpgsql as $$
begin
  with added as (insert into runs (key, name, input) select unnest(keys), unnest(names), unnest(inputs) on conflict do nothing returning id, key)
  insert into live (id, "group") select id, groups[array_position(keys, key)] from added;
  commit;
  perform pg_notify('worker' || unnest(woken), '');
end $$;

-- Everything that one worker has to say and to ask, in one commit: its steps, its outcomes, and a claim for its free slots.
create function exchange(me int, free int, stepped bigint[], numbers int[], ended bigint[], result bytea)
returns table (run bigint, argument bytea) language plpgsql as $$
declare level int := -1; claimed int;
begin
  select id into strict me from workers where id = me;
  if cardinality(stepped) > 0 then
    insert into steps select r, n, result from (select unnest(stepped) r, unnest(numbers) n) s
      where me = (select owner from live where id = r for share);
  end if;
  if cardinality(ended) > 0 then
    with removed as (delete from live where id = any(ended) and coalesce(owner, -1) = me returning id, queue)
    insert into outcomes (id, queue, state, value) select id, queue, 'done', result from removed;
  end if;
  while free > 0 loop
    select priority into level from live where queue = 1 and owner is null and priority > level order by priority limit 1;
    exit when level is null;
    return query update live l set owner = me, fence = fence + 1 where id = any(array(
      select id from live where queue = 1 and owner is null and priority = level
        and due_at <= (select clock_timestamp()) order by due_at, id limit free for update skip locked))
      returning id, (select input from runs where id = l.id);
    get diagnostics claimed = row_count;
    free := free - claimed;
  end loop;
end $$;
