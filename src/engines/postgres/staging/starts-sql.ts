/**
 * `start` and `send`, which programs call in SQL. Each checks what SQL can know, so that its caller can still roll back,
 * and then adds a staged row with the call as JSON. `src/work/runs/start/sql-calls.ts` reads that row.
 *
 * Both run with their owner's rights. They have no version suffix, so an upgrade keeps their grants.
 */
import { depthMax } from '../../../base/codec/sendable.ts'
import { excerptCharactersMax } from '../../../base/excerpt.ts'
import { sqlPartitionPrefix } from '../../../platform/staging.ts'
import { asOwner, callerSql } from '../system/commit-order-sql.ts'
import { clockMsSql } from '../system/settings-sql.ts'
import { awaitStandbySql, isReaderSql, sqlStartSetting } from './staging-table.ts'

/** The limit of stored values. */
const callBytesMax = 64 * 1_048_576
/** A value that takes more in the form of `jsonb` is measured before anything else. */
const walkedBytesMax = 8 * 1_048_576
const nameCharactersMax = 256
/** A call in JavaScript has its arguments on the stack, which holds about 60,000 of them on a worker. */
const argumentsMax = 50_000

/** A pattern for the JSON text of a value. It has no backslash, whose meaning would depend on the caller's settings. */
type Form = readonly [pattern: string, expected: string]
const text: Form = ['".+"', 'a text of at least one character']
const duration: Form = ['[0-9.]+', 'a number of milliseconds']
const count: Form = ['[1-9][0-9]*', 'a whole number from 1']
const anyValue: Form = ['.*', 'any JSON']
const replaceable = '"(pending|failed|ended)"'

/** The ranges of numbers and the lengths of texts are checked after the commit, as for any other start. */
const optionForms: Readonly<Record<string, Form>> = {
  key: text,
  replace: [`${replaceable}|[[](${replaceable}(, )?)+]`, '"pending", "failed" or "ended", or a list of them'],
  onConflict: ['"(fail|use-existing)"', '"fail" or "use-existing"'],
  queue: ['"/.+"', 'a path, such as "/queues/mails"'],
  group: text,
  priority: ['[0-9]{1,3}', 'a whole number from 0 to 255'],
  delayMs: duration,
  runAt: [
    '"[0-9]{4}(-[0-9]{2}){2}T[0-9:.]{1,40}(Z|[+-][0-9]{2}:[0-9]{2})"',
    'a timestamptz, such as "2030-01-31T09:00:00Z"',
  ],
  deadlineMs: duration,
  attempts: count,
  attemptTimeoutMs: duration,
  crashes: count,
  backoff: ['[{].*', 'an object'],
  'backoff.initialMs': duration,
  'backoff.maxMs': duration,
  'backoff.factor': ['[1-9][0-9.]*', 'a number from 1'],
  'backoff.jitter': ['[01]([.][0-9]+)?', 'a number from 0 to 1'],
  retentionMs: ['[0-9.]+|[{].*', 'a number of milliseconds, or an object'],
  'retentionMs.done': duration,
  'retentionMs.failed': duration,
  'retentionMs.cancelled': duration,
  tags: ['[[](".+")?]', 'a list of texts'],
  carried: anyValue,
  message: ['[{].*', 'an object'],
  'message.name': text,
  'message.value': anyValue,
  'message.key': text,
}
const formRows = Object.entries(optionForms).map(
  ([name, [pattern, expected]]) => `('${name}', '^(${pattern})$', '${expected}')`,
)
const outerOptions = Object.keys(optionForms).filter((name) => !name.includes('.'))

/** MessagePack for a short ASCII text, in hexadecimal digits. */
function packed(word: string): string {
  return Buffer.from([0xa0 + word.length, ...Buffer.from(word)]).toString('hex')
}

const invalid = `using errcode = 'invalid_parameter_value'`

/** What a refusal quotes of its input. */
function excerptSql(given: string): string {
  return `left(${given}, ${excerptCharactersMax}) || case when length(${given}) > ${excerptCharactersMax} then '...' else '' end`
}

/** The path to all numbers of a value. Its "@" must not be taken for the schema. */
const numbersSql = `('strict $.** ? (' || chr(64) || '.type() == "number")')::jsonpath`

export const startRoutines: string = `
create function @.check_size(size_bytes int) returns void language plpgsql as $$
begin
  if size_bytes > ${callBytesMax} then
    raise 'The call has at least % bytes of JSON; at most ${callBytesMax} can be stored.', size_bytes
      using errcode = 'program_limit_exceeded', hint = 'Pass the id of a row instead.';
  end if;
end $$;

-- Refuses a value that would not reach a function as it is. No step copies the parts of the value or returns them as
-- rows, as jsonb_path_query would in quadratic time.
create function @.check_json(what text, given jsonb) returns void language plpgsql set extra_float_digits = 1 as $$
declare
  large_text text;
  inexact numeric;
begin
  if given is null then
    raise 'SQL null was given as %.', what ${invalid}, hint = 'Leave it out, or pass JSON.';
  end if;
  -- A value from a table may be compressed. A small one becomes text only after its numbers have passed, since 1e99999 is long.
  given := given #> '{}';
  if pg_column_size(given) > ${walkedBytesMax} then
    large_text := given::text;
    perform @.check_size(octet_length(large_text));
  end if;
  if jsonb_path_exists(given, 'strict $.**{${depthMax - 1}}') then
    raise 'There are more than ${depthMax - 1} levels in %.', what ${invalid};
  end if;
  if jsonb_path_exists(given, 'strict $.**."__proto__"') or jsonb_path_exists(given, 'strict $.**."constructor"') then
    raise 'A field in % is named "__proto__" or "constructor", which JavaScript treats specially.', what
      ${invalid}, hint = 'Rename the field.';
  end if;
  -- Shorter numbers are exact.
  if large_text !~ '[0-9.]{16}' then
    return;
  end if;
  select amount into inexact
  from (select jsonb_array_elements(jsonb_path_query_array(given, ${numbersSql}))::numeric) numbers(amount)
  where case when amount = 0 then false when abs(amount) not between 5e-324 and ${Number.MAX_SAFE_INTEGER} then true
    when scale(amount) = 0 then false else amount::float8::text::numeric <> amount end
  limit 1;
  if found then
    raise 'JavaScript cannot hold the number % in % exactly.', ${excerptSql('inexact::text')}, what
      ${invalid}, hint = 'Pass it as text, as in id::text, or round it.';
  end if;
end $$;

create function @.check_options(options jsonb) returns void language plpgsql as $$
declare
  wrong record;
begin
  if jsonb_typeof(options) <> 'object' then
    raise 'The options must be a JSON object.' ${invalid};
  end if;
  select name, given, expected into wrong
  from (
    select key, null, value from jsonb_each(options)
    union all
    select parent || '.' || key, parent, value from unnest(array['backoff', 'retentionMs', 'message']) parent,
      jsonb_each(case jsonb_typeof(options -> parent) when 'object' then options -> parent end)
  ) given_options(name, parent, given)
  left join (values
    ${formRows.join(',\n    ')}
  ) forms(known, pattern, expected) on known = name and (parent is not null or strpos(name, '.') = 0)
  where pattern is null or given::text !~ pattern
  limit 1;
  if not found then
    return;
  end if;
  if wrong.expected is null then
    raise 'A start from SQL has no option "%".', ${excerptSql('wrong.name')} ${invalid},
      hint = 'Use ${outerOptions.join(', ')}.';
  end if;
  raise 'The option "%" is %; it must be %.', wrong.name, ${excerptSql('wrong.given::text')}, wrong.expected ${invalid};
end $$;

-- The fields are the inside of a JSON object, as text: building a jsonb would take many times its size in memory.
-- The id begins with the time in base 36, like those of members. The value is a row of format 1, in MessagePack.
create function @.stage_call(routine regprocedure, kind text, subject text, fields text) returns void language plpgsql as $$
declare
  caller text := ${callerSql};
  at_ms bigint := ${clockMsSql};
  call_bytes bytea := convert_to('{"atMs": ' || at_ms || ', ' || fields || '}', 'UTF8');
  subject_bytes bytea := convert_to(subject, 'UTF8');
  reason text := (select closed from @.system limit 1);
  new_id text;
begin
  -- A restore without privileges gives every role the right to call a function.
  if has_function_privilege('public', routine, 'execute') and ${isReaderSql} then
    raise 'The role "%" may only read the system.', caller using errcode = 'insufficient_privilege';
  end if;
  if reason is not null then
    raise '%', reason using errcode = 'object_not_in_prerequisite_state';
  end if;
  perform @.check_size(length(call_bytes));
  select string_agg(substr('0123456789abcdefghijklmnopqrstuvwxyz', (div(at_ms, 36::numeric ^ place) % 36)::int + 1, 1), ''
    order by place desc) || '-' || replace(gen_random_uuid()::text, '-', '')
  into new_id
  from generate_series(0, 8) place;
  ${awaitStandbySql}
  insert into @.staged (id, lane, value) values (new_id, '${encodeURI(sqlPartitionPrefix)}' || new_id,
    decode('920183${packed('kind')}db', 'hex') || int4send(length(kind)) || convert_to(kind, 'UTF8')
      || decode('${packed('subject')}db', 'hex') || int4send(length(subject_bytes)) || subject_bytes
      || decode('${packed('bytes')}c6', 'hex') || int4send(length(call_bytes)) || call_bytes);
end $$;

create or replace function @."start"(work text, function text, arguments jsonb default '[]', options jsonb default '{}')
returns void ${asOwner} as $$
begin
  if work is null or coalesce(length(function), 0) not between 1 and ${nameCharactersMax} then
    raise 'A start needs the names of a work and of a function.' ${invalid};
  end if;
  -- Only the declaration tells the run's key, which a later message needs.
  if not exists (select from @.kv where k = convert_to('durable/declaration/"work:' || work || '"/row', 'UTF8')) then
    raise 'No member has ever served a work named "%".', ${excerptSql('work')}
      using errcode = 'undefined_object', hint = 'Check the name, or let a worker serve it once.';
  end if;
  perform @.check_json('the arguments', arguments), @.check_json('the options', options);
  if jsonb_typeof(arguments) <> 'array' then
    raise 'The arguments must be a JSON array.' ${invalid}, hint = 'Use jsonb_build_array(value).';
  end if;
  if jsonb_array_length(arguments) > ${argumentsMax} then
    raise 'The call has % arguments; a function can take at most ${argumentsMax}.', jsonb_array_length(arguments)
      ${invalid}, hint = 'To pass a list as one argument, use jsonb_build_array(list).';
  end if;
  perform @.check_options(options);
  -- JavaScript would take February 30 for a day in March.
  perform (options ->> 'runAt')::timestamptz;
  perform @.stage_call('@."start"(text, text, jsonb, jsonb)', 'start-json',
    'start ' || work || '.' || function || coalesce(' as run ' || to_json(left(options ->> 'key', ${nameCharactersMax})), ''),
    format('"work": %s, "function": %s, "arguments": %s, "options": %s', to_json(work), to_json(function), arguments, options));
  perform set_config('${sqlStartSetting}', '@', true);
end $$;

create or replace function @."send"(key text, name text, value jsonb default 'null') returns void ${asOwner} as $$
begin
  if coalesce(key, '') = '' or coalesce(length(name), 0) not between 1 and ${nameCharactersMax} then
    raise 'A message needs the key of a run, and a name of 1 to ${nameCharactersMax} characters.' ${invalid};
  end if;
  perform @.check_json('the value', value);
  perform @.stage_call('@."send"(text, text, jsonb)', 'send-json',
    'send ' || to_json(name) || ' to run ' || to_json(left(key, ${nameCharactersMax})),
    format('"key": %s, "name": %s, "value": %s', to_json(key), to_json(name), value));
end $$;

revoke execute on function @."start"(text, text, jsonb, jsonb), @."send"(text, text, jsonb) from public;
`
