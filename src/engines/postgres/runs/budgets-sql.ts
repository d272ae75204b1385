/**
 * The limits of queues and groups.
 *
 * A *tally* counts the runs of a group that take a place, and has its recent starts. That of the empty group counts the
 * whole queue, and has the turns of the runs without a group. Runs are counted only while their queue has a limit. A
 * *budget* is a tally with its limits, as a routine holds it while it works.
 *
 * In a queue without `keep_slot`, `kept` counts the runs that back off.
 */

/** A rate merges the starts within this fraction of its period. */
const slicesPerPeriod = 64

/** What a run adds to the running, interrupted and kept runs of a queue with `settings`. */
export function countsSql(run: string, sign: 1 | -1 = 1): string {
  const counted = [
    `${run}.state = 'running' and ${run}.is_exempt is null`,
    `${run}.state = 'ready' and ${run}.is_interrupted and ${run}.is_exempt is null`,
    `(case when settings.keep_slot then ${run}.keeps_slot
      else ${run}.state = 'waiting' and ${run}.is_interrupted and ${run}.is_exempt is null end)`,
  ]
  return counted.map((condition) => `case when settings.is_limited and ${condition} then ${sign} else 0 end`).join(', ')
}

/** Whether a budget's concurrency admits no further run. `ignored` interrupted runs do not count. */
export function isFullSql(budget: string, hasSlot: string, ignored = '0'): string {
  return `(${budget}.concurrency < 1 + ${budget}.reserved + case
    when ${hasSlot} then ${budget}.running
    when settings.keep_slot then greatest(${budget}.running, ${budget}.kept)
    when ${budget}.concurrency = 1 then ${budget}.running + ${budget}.interrupted + ${budget}.kept - ${ignored}
    else ${budget}.running + ${budget}.interrupted - ${ignored} end)`
}

/** Whether a budget's rate admits no further run. */
export function isSpentSql(budget: string): string {
  return `(${budget}.rate_calls < 1 + ${budget}.reserved + ${budget}.started)`
}

export function budgetOfSql(settings: string, group: string): string {
  return `(@.budgets_of(${settings}, array[${group}]::bytea[], clock_ms))[1]`
}

/** Counts one claim in `budget`, which also changes the interrupted and the kept runs by `interrupted` and `kept`. */
export function countClaim(budget: string): string {
  return `
    ${budget}.running := ${budget}.running + 1;
    ${budget}.is_changed := true;
    if interrupted <> 0 or kept <> 0 or ${budget}.rate_ms is not null then
      ${budget} := @.with_claim(${budget}, interrupted, kept, clock_ms);
    end if;`
}

const limitSql = (ofQueue: string, ofGroups: string): string =>
  `case when name = '' then ${ofQueue} else ${ofGroups} end`

export const budgetRoutines: string = `
-- In the order of "groups".
create function @.budgets_of(settings @.queues, groups bytea[], clock_ms float8)
returns @.budget[] language plpgsql as $$
declare
  budgets @.budget[];
  budget @.budget;
  own @.group_limits;
  expired int;
begin
  budgets := array(
    select (
      version, forget_ms, coalesce(running, 0), coalesce(interrupted, 0), coalesce(kept, 0), name, starts_ms, start_counts,
      turns, ${limitSql('settings.concurrency', "nullif(settings.group_concurrency, 'Infinity')")},
      ${limitSql('settings.rate_calls', 'settings.group_rate_calls')},
      ${limitSql('settings.rate_ms', 'settings.group_rate_ms')}, 0, 0, false, may_have_parked is true, row_id
    )::@.budget
    from unnest(groups) name
    left join lateral (
      select ctid as row_id, * from @.tallies where queue = settings.id and group_id = name order by version desc limit 1
    ) tally on true
  );
  if (settings.has_group_limits or coalesce(settings.rate_ms, settings.group_rate_ms) is not null) is not true then
    return budgets;
  end if;
  for nth in 1 .. cardinality(budgets) loop
    budget := budgets[nth];
    if settings.has_group_limits and budget.group_id <> '' then
      select * into own from @.group_limits where queue = settings.id and group_id = budget.group_id;
      budget.concurrency := nullif(coalesce(own.concurrency, budget.concurrency), 'Infinity');
      budget.rate_calls := coalesce(own.rate_calls, budget.rate_calls);
      budget.rate_ms := coalesce(own.rate_ms, budget.rate_ms);
    end if;
    if budget.rate_ms is not null and budget.starts_ms is not null then
      expired := width_bucket(clock_ms - budget.rate_ms, budget.starts_ms);
      budget.starts_ms := budget.starts_ms[expired + 1 :];
      budget.start_counts := budget.start_counts[expired + 1 :];
      budget.started := (select coalesce(sum(count), 0) from unnest(budget.start_counts) count);
    end if;
    budgets[nth] := budget;
  end loop;
  return budgets;
end $$;

-- The tallies must not have been saved since these budgets were read.
create function @.save_tallies(of_queue bytea, budgets @.budget[], new_version bigint) returns void language plpgsql as $$
declare
  updated_count int;
begin
  update @.tallies tally
  set version = new_version,
    forget_ms = budget.forget_ms,
    running = budget.running,
    interrupted = budget.interrupted,
    kept = budget.kept,
    starts_ms = budget.starts_ms,
    start_counts = budget.start_counts,
    turns = budget.turns,
    may_have_parked = budget.may_have_parked
  from unnest(budgets) budget
  where tally.ctid = budget.row_id;
  get diagnostics updated_count = row_count;
  if updated_count < cardinality(budgets) then
    insert into @.tallies
    select new_version, forget_ms, running, interrupted, kept, of_queue, group_id, starts_ms, start_counts, turns,
      may_have_parked
    from unnest(budgets)
    where row_id is null;
  end if;
end $$;

-- The rare part of "countClaim".
create function @.with_claim(budget @.budget, interrupted int, kept int, clock_ms float8)
returns @.budget language plpgsql as $$
declare
  last int;
  slice_ms float8;
begin
  budget.interrupted := budget.interrupted + interrupted;
  budget.kept := budget.kept + kept;
  if budget.rate_ms is null then
    return budget;
  end if;
  budget.started := budget.started + 1;
  last := cardinality(budget.starts_ms);
  slice_ms := budget.rate_ms / ${slicesPerPeriod};
  if floor(budget.starts_ms[last] / slice_ms) >= floor(clock_ms / slice_ms) then
    budget.starts_ms[last] := greatest(clock_ms, budget.starts_ms[last]);
    budget.start_counts[last] := budget.start_counts[last] + 1;
  else
    budget.starts_ms := budget.starts_ms || clock_ms;
    budget.start_counts := budget.start_counts || 1;
  end if;
  return budget;
end $$;

-- When a spent rate admits another run. Infinity if the reserved places alone use it up.
create function @.rate_end(budget @.budget) returns float8 language plpgsql as $$
begin
  for nth in 1 .. coalesce(cardinality(budget.starts_ms), 0) loop
    budget.started := budget.started - budget.start_counts[nth];
    if not ${isSpentSql('budget')} then
      return budget.starts_ms[nth] + budget.rate_ms;
    end if;
  end loop;
  return 'Infinity';
end $$;
`
