/** The timeline of a run: a row for each step, with a bar for each attempt and wait. A row opens to its details. */
import type { ComponentChildren, JSX } from 'preact'
import { adjust, go, parameter } from '../page-address.ts'
import { ask, type ResultOf } from '../api.ts'
import { duration, number, terms, time, words } from '../page-language.ts'
import { Badge, Link, MemberLink, Text, visible } from '../page-elements.tsx'
import { JsonValue } from './coloured-json.tsx'
import { ActionButton } from './run-action-buttons.tsx'
import { RunLog } from './run-log-and-events.tsx'
import { type Stretch, type TimeScale, timeScaleOf } from './time-scale.ts'
import { Pager, runAt, unchangedText } from './work-parts.tsx'
import './timeline.css'

type Run = NonNullable<ResultOf<'workRun'>>
type Step = Run['steps']['rows'][number]
type Span = Step['spans'][number]

const t = words(
  {
    timeline: 'Timeline',
    steps: 'Steps',
    nameHas: 'Name contains',
    onlyFailed: 'Only steps with failures',
    noSteps: 'No step has been recorded.',
    noMatch: 'No step matches.',
    states: { pending: 'pending', done: 'done', failed: 'failed', cancelled: 'cancelled' },
    types: { step: '', sleep: 'sleep', receive: 'message', call: 'child', start: 'child, not awaited' },
    spans: { backoff: 'Pause before the next attempt', wait: 'Wait' },
    legend: { done: 'ran', failed: 'failed', wait: 'waited', backoff: 'pause between attempts' },
    shortened: 'time drawn shorter',
    orders: { cancelled: 'run cancelled', retried: 'run retried' },
    attempts: 'attempts',
    runAttempts: 'Failed attempts of the run',
    running: 'Running now',
    unrecorded: 'A step gets its row when its first attempt has ended.',
    interrupted: 'Interrupted',
    interruptedSays:
      'The execution was cut off here, as by a crash or a forced end. A step that was running has left no record, and may have had its effect.',
    movedFrom: 'moved from',
    until: 'until',
    on: 'on',
    omitted: 'Earlier attempts are left out:',
    input: 'Input',
    result: 'Result',
    error: 'Error',
    forked: 'The new run is',
  },
  {
    timeline: 'Cronología',
    steps: 'Pasos',
    nameHas: 'El nombre contiene',
    onlyFailed: 'Solo los pasos con fallas',
    noSteps: 'No se ha registrado ningún paso.',
    noMatch: 'Ningún paso coincide.',
    states: { pending: 'pendiente', done: 'terminado', failed: 'fallido', cancelled: 'cancelado' },
    types: { step: '', sleep: 'pausa', receive: 'mensaje', call: 'hija', start: 'hija, sin esperarla' },
    spans: { backoff: 'Pausa antes del siguiente intento', wait: 'Espera' },
    legend: { done: 'ejecución', failed: 'falla', wait: 'espera', backoff: 'pausa entre intentos' },
    shortened: 'tiempo acortado en el dibujo',
    orders: { cancelled: 'ejecución cancelada', retried: 'ejecución reintentada' },
    attempts: 'intentos',
    runAttempts: 'Intentos fallidos de la ejecución',
    running: 'En curso ahora',
    unrecorded: 'Un paso tiene su fila cuando termina su primer intento.',
    interrupted: 'Interrumpida',
    interruptedSays:
      'La ejecución se cortó aquí, por ejemplo por una caída o un final forzado. Un paso que estuviera en curso no dejó registro, y pudo surtir efecto.',
    movedFrom: 'antes en',
    until: 'hasta',
    on: 'en',
    omitted: 'Se omiten intentos anteriores:',
    input: 'Entrada',
    result: 'Resultado',
    error: 'Error',
    forked: 'La nueva ejecución es',
  },
)

const tones = { pending: 'busy', done: 'good', failed: 'bad', cancelled: 'quiet' } as const
const ticks = [0, 0.25, 0.5, 0.75, 1]
/** With fewer steps, all of them are in view. */
const filteredStepsMin = 15

/** What all rows share. `endMs` is where the spans end that have not. */
interface Frame {
  readonly run: Run
  readonly scale: TimeScale
  readonly whole: Stretch
  readonly endMs: number
}

export function Timeline({ run }: { readonly run: Run }): JSX.Element {
  const { steps, counts } = run
  const isLast = steps.number >= steps.pages && steps.total === counts.all
  const runSpans = isLast ? spansOfAttempts(run) : []
  const runningSpans = isLast && run.state === 'running' ? [runningSpanOf(run)] : []
  const frame = frameOf(run, [...runSpans, ...runningSpans, ...steps.rows.flatMap(({ spans }) => spans)], isLast)
  const rows = steps.rows.toSorted((left, right) => beginMsOf(left.spans) - beginMsOf(right.spans))
  const cut = interruptedSpanOf(run)
  // The row stands before the first step that has ended after the interruption.
  const isBefore = ({ spans }: Step): boolean =>
    cut === undefined || spans.every(({ toMs = Infinity }) => toMs <= cut.fromMs)
  const isCutShown = cut !== undefined && cut.fromMs >= frame.whole.fromMs && (isLast || cut.fromMs <= frame.whole.toMs)
  const rowsOf = (some: readonly Step[]): JSX.Element[] =>
    some.map((step) => <StepRow key={step.tag} {...{ step, frame }} />)
  const laterAt = rows.findLastIndex(isBefore) + 1
  return (
    <>
      <h3>{t.timeline}</h3>
      {(counts.all >= filteredStepsMin || steps.total < counts.all) && <StepFilter failedCount={counts.failed} />}
      {rows.length + runSpans.length + runningSpans.length === 0 && !isCutShown ? (
        <p class="quiet">{counts.all === 0 ? t.noSteps : t.noMatch}</p>
      ) : (
        <div class="timeline">
          <Axis frame={frame} />
          <ol aria-label={t.steps}>
            {rowsOf(rows.slice(0, laterAt))}
            {isCutShown && (
              <Row frame={frame} spans={[cut]} name={<Badge tone="warning">{t.interrupted}</Badge>} isUntimed>
                <p class="timeline-notes quiet">{t.interruptedSays}</p>
              </Row>
            )}
            {rowsOf(rows.slice(laterAt))}
            {runSpans.length > 0 && (
              <Row frame={frame} spans={runSpans} name={<Badge tone="bad">{t.runAttempts}</Badge>}>
                <Errors spans={runSpans} />
              </Row>
            )}
            {runningSpans.length > 0 && (
              <Row frame={frame} spans={runningSpans} name={<Badge tone="busy">{t.running}</Badge>} member={run.member}>
                <p class="timeline-notes quiet">
                  <Moved from={run.last?.member === run.member ? undefined : run.last?.member} /> {t.unrecorded}
                </p>
              </Row>
            )}
          </ol>
          <Legend frame={frame} />
        </div>
      )}
      <Pager label={t.steps} page={steps} name="steps" />
    </>
  )
}

function StepFilter({ failedCount }: { readonly failedCount: number }): JSX.Element {
  const hasFailed = parameter('failedSteps') !== undefined
  return (
    <div class="tools">
      <label>
        {t.nameHas}
        <input
          type="search"
          spellcheck={false}
          value={parameter('stepName') ?? ''}
          onInput={({ currentTarget }) => adjust({ stepName: currentTarget.value, steps: '' })}
        />
      </label>
      <label>
        <input
          type="checkbox"
          checked={hasFailed}
          onChange={() => go({ failedSteps: hasFailed ? '' : 1, steps: '' })}
        />
        {t.onlyFailed} ({number(failedCount)})
      </label>
    </div>
  )
}

/** Times count from the start of the run. */
function Axis({ frame: { run, scale, whole } }: { readonly frame: Frame }): JSX.Element {
  return (
    <div class="timeline-row timeline-axis quiet" aria-hidden="true">
      <span class="timeline-name">{time(whole.fromMs)}</span>
      <div class="timeline-track">
        {ticks.map((place) => (
          <span key={place} style={{ left: `${place * 100}%`, translate: `${-place * 100}%` }}>
            {duration(Math.round(scale.timeAt(place) - run.startedAtMs))}
          </span>
        ))}
      </div>
    </div>
  )
}

function StepRow({ step, frame }: { readonly step: Step; readonly frame: Frame }): JSX.Element {
  const { tag, state, type, spans, child, untilMs, movedFrom, attempt } = step
  const isOpen = parameter('step') === tag
  const name = (
    <button type="button" aria-expanded={isOpen} onClick={() => adjust({ step: isOpen ? '' : tag })}>
      <Badge tone={tones[state]}>
        <span class="for-readers">{t.states[state]}</span>
      </Badge>
      <Text>{tag}</Text> <span class="quiet">{attempt > 1 ? `${number(attempt)} ${t.attempts}` : t.types[type]}</span>
    </button>
  )
  const isDue = state === 'pending' && untilMs !== undefined
  return (
    <Row {...{ frame, spans, name }} member={step.member}>
      {(isDue || (child ?? movedFrom) !== undefined) && (
        <p class="timeline-notes">
          {child !== undefined && <Link to={runAt(child)}>{child}</Link>} <Moved from={movedFrom} />{' '}
          {isDue && <span class="quiet">{`${t.until} ${time(untilMs)}`}</span>}
        </p>
      )}
      {isOpen ? <StepDetails {...{ step, frame }} /> : <Errors spans={spans.filter(({ error }) => error).slice(-3)} />}
    </Row>
  )
}

function Row(props: {
  readonly frame: Frame
  readonly name: ComponentChildren
  readonly spans: readonly Span[]
  readonly member?: string | undefined
  /** Its spans are only the time in which it has happened. */
  readonly isUntimed?: boolean
  readonly children: ComponentChildren
}): JSX.Element {
  const { frame, spans, member, isUntimed = false } = props
  const { scale, endMs, run, whole } = frame
  const styleOf = ({ fromMs, toMs }: Stretch): { left: string; width: string } => {
    const left = scale.placeOf(fromMs)
    return { left: `min(${left * 100}%, 100% - 4px)`, width: `${(scale.placeOf(toMs) - left) * 100}%` }
  }
  return (
    <li>
      <div class="timeline-row">
        <span class="timeline-name">{props.name}</span>
        <div class="timeline-track" aria-hidden="true">
          {scale.shortened.map((stretch) => (
            <i key={stretch.fromMs} class="shortened" style={styleOf(stretch)} />
          ))}
          {ordersWithin(run, whole).map(({ kind, atMs }, at) => (
            <i key={at} class={`order ${kind}`} style={styleOf({ fromMs: atMs, toMs: atMs })} />
          ))}
          {spans.map((span, at) => (
            <i
              key={at}
              class={`bar ${span.kind} ${span.state}`}
              style={styleOf({ fromMs: span.fromMs, toMs: span.toMs ?? endMs })}
              title={
                isUntimed
                  ? undefined
                  : visible([titleOf(span), tookText([span], endMs), span.error].filter(Boolean).join(' · '))
              }
            />
          ))}
        </div>
        <span class="timeline-took">{!isUntimed && tookText(spans, endMs)}</span>
        <span class="timeline-member">{member !== undefined && <MemberLink name={member} />}</span>
      </div>
      {props.children}
    </li>
  )
}

function Errors({ spans }: { readonly spans: readonly Span[] }): JSX.Element {
  return (
    <>
      {spans.map(
        (span, at) =>
          span.error !== undefined && (
            <p key={at} class="timeline-notes timeline-error">
              {span.kind === 'attempt' && <span class="quiet">{titleOf(span)}: </span>}
              <Text>{span.error}</Text>
            </p>
          ),
      )}
    </>
  )
}

function Moved({ from }: { readonly from: string | undefined }): JSX.Element | undefined {
  if (from === undefined) return undefined
  return (
    <span class="work-moved">
      {t.movedFrom} <MemberLink name={from} />
    </span>
  )
}

function StepDetails({ step, frame: { run, endMs } }: { readonly step: Step; readonly frame: Frame }): JSX.Element {
  const { name, occurrence, tag, input, result, spans, omitted } = step
  const sourceOf = (part: 'input' | 'result' | 'error', atMs?: number) => ({
    key: run.key,
    part,
    step: { name, occurrence, atMs },
  })
  return (
    <div class="timeline-details">
      {omitted > 0 && <p class="quiet">{`${t.omitted} ${number(omitted)}`}</p>}
      {spans.map((span, at) => (
        <div key={at}>
          <p class={span.kind === 'backoff' ? 'quiet' : undefined}>
            {titleOf(span)} {span.kind !== 'backoff' && <Badge tone={tones[span.state]}>{t.states[span.state]}</Badge>}
            {` · ${time(span.fromMs)} · ${tookText([span], endMs)}`}
            {span.member !== undefined && [` ${t.on} `, <MemberLink name={span.member} />]}
          </p>
          {span.error !== undefined && (
            <JsonValue title={t.error} text={span.error} isError source={sourceOf('error', span.toMs)} />
          )}
        </div>
      ))}
      <div class="work-values">
        {input !== undefined && <JsonValue title={t.input} text={input} source={sourceOf('input')} />}
        {result !== undefined && <JsonValue title={t.result} text={result} source={sourceOf('result')} />}
      </div>
      {run.hasOutput && <RunLog run={run} step={tag} />}
      <div class="tools">
        <ActionButton
          of={{ action: 'fork', name, occurrence }}
          subject={tag}
          isTakenUp={run.awaitsRetry && run.forks.length > 0}
          run={async (action) => {
            const key = await ask('workChangeRun', { key: run.key, wasFailed: run.awaitsRetry, ...action })
            if (typeof key !== 'string') return key === true ? undefined : unchangedText(key.reason)
            go(runAt(key))
            return `${t.forked} ${key}`
          }}
        />
      </div>
    </div>
  )
}

function Legend({ frame: { run, scale, whole } }: { readonly frame: Frame }): JSX.Element {
  const item = (classes: string, text: string): JSX.Element => (
    <span key={classes}>
      <i class={classes} /> {text}
    </span>
  )
  const orders = new Map(ordersWithin(run, whole).map(({ kind, atMs }) => [kind, atMs]))
  return (
    <p class="timeline-legend quiet">
      {item('bar attempt done', t.legend.done)}
      {item('bar attempt failed', t.legend.failed)}
      {item('bar wait done', t.legend.wait)}
      {item('bar backoff done', t.legend.backoff)}
      {scale.shortened.length > 0 && item('shortened', t.shortened)}
      {Array.from(orders, ([kind, atMs]) => item(`order ${kind}`, `${t.orders[kind]} (${time(atMs)})`))}
    </p>
  )
}

/** The first page begins with the run, and the last ends with it. */
function frameOf(run: Run, spans: readonly Span[], isLast: boolean): Frame {
  const endMs = run.endedAtMs ?? run.nowMs
  const stretchOf = ({ fromMs, toMs = endMs }: Span): Stretch => ({ fromMs, toMs: Math.max(fromMs, toMs) })
  const isFirst = run.steps.start === 0 && run.steps.total === run.counts.all && run.continued === undefined
  const whole = {
    fromMs: Math.min(isFirst ? run.startedAtMs : Infinity, beginMsOf(spans)),
    toMs: Math.max(isLast ? endMs : 0, ...spans.map((span) => stretchOf(span).toMs)),
  }
  const scale = timeScaleOf(whole, spans.filter(({ kind }) => kind === 'attempt').map(stretchOf))
  return { run, scale, whole, endMs }
}

/** Only the end of an attempt of a whole run is recorded. */
function spansOfAttempts({ failedAttempts, nowMs, attempt: last = 1, endedAtMs, failure: lastFailure }: Run): Span[] {
  const failed = (attempt: number, atMs: number, error: string): Span => ({
    kind: 'attempt',
    state: 'failed',
    attempt,
    fromMs: atMs,
    toMs: atMs,
    error,
  })
  const spans = failedAttempts.flatMap(({ attempt, atMs, untilMs, failure }): Span[] => [
    failed(attempt, atMs, failure),
    { kind: 'backoff', state: 'done', fromMs: atMs, toMs: Math.min(untilMs, endedAtMs ?? nowMs), error: undefined },
  ])
  return spans.length === 0 || lastFailure === undefined
    ? spans
    : [...spans, failed(last, endedAtMs ?? nowMs, lastFailure)]
}

/** The run has been going on since its latest record, as far as anything tells. */
function runningSpanOf({ startedAtMs, last, orders, failedAttempts, steps, nowMs }: Run): Span {
  const times = [
    last?.atMs,
    orders.at(-1)?.atMs,
    failedAttempts.at(-1)?.untilMs,
    ...steps.rows.map((step) => step.untilMs),
  ]
  const fromMs = Math.max(startedAtMs, ...times.filter((atMs): atMs is number => atMs !== undefined && atMs <= nowMs))
  return { kind: 'attempt', state: 'pending', fromMs, toMs: undefined, error: undefined }
}

function interruptedSpanOf({ interruption, startedAtMs, endedAtMs }: Run): Span | undefined {
  if (interruption === undefined) return undefined
  const { fromMs = startedAtMs, toMs = endedAtMs ?? fromMs } = interruption
  return { kind: 'attempt', state: 'cancelled', fromMs, toMs: Math.max(fromMs, toMs), error: undefined }
}

function ordersWithin({ orders }: Run, { fromMs, toMs }: Stretch): Run['orders'] {
  return orders.filter(({ atMs }) => atMs >= fromMs && atMs <= toMs)
}

function beginMsOf(spans: readonly Span[]): number {
  return Math.min(...spans.map(({ fromMs }) => fromMs))
}

function titleOf({ kind, attempt }: Span): string {
  return attempt === undefined
    ? kind === 'attempt'
      ? t.running
      : t.spans[kind]
    : `${terms.attempt} ${number(attempt)}`
}

function tookText(spans: readonly Span[], endMs: number): string {
  const tookMs = Math.max(...spans.map(({ toMs = endMs }) => toMs)) - beginMsOf(spans)
  return tookMs < 1 ? `< ${duration(1)}` : duration(tookMs)
}
