/**
 * Shows where a run stands: the messages in transit, the members and the picture, with a button for each possible move.
 * No button takes the place of one that was just clicked: the click leaves a gap, and no card shrinks.
 */
import type { JSX, RefObject } from 'preact'
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks'
import { Text, visible } from '../../src/console/page/page-elements.tsx'
import { SpaceTime } from '../../src/console/page/space-time/space-time-picture.tsx'
import type { TraceEvent } from '../../src/platform/trace.ts'
import type { MemberView, Offer, View } from './messages.ts'
import { t } from './words.ts'

type OnMove = (move: string, click: MouseEvent) => void

/** The row in which the last move was clicked. It stays, without a button, until the next move. */
interface Gap {
  /** The name of a member, or undefined for the messages. */
  readonly member: string | undefined
  readonly at: number
  readonly height: number
  readonly text: string
  /** The moves of the run after the click. */
  readonly moves: string
}

export function Board({ view, onMove }: { readonly view: View; readonly onMove: (move: string) => void }): JSX.Element {
  const { events, flights, members } = view
  const [chosen, setChosen] = useState<TraceEvent>()
  const lanes = useMemo(() => members.map(({ name }) => name), [members])
  const after = events.at(-1)
  const violation = useMemo(
    () => (view.violation === undefined || after === undefined ? undefined : { text: view.violation, after }),
    [view],
  )

  // A move often removes its own button. The keyboard then continues in the same group.
  const group = useRef<HTMLElement | null>(null)
  useLayoutEffect(() => {
    if (document.activeElement === document.body) group.current?.focus({ preventScroll: true })
    group.current = null
  }, [view])
  const [gaps, setGaps] = useState<readonly Gap[]>([])
  const gap = gaps.findLast(({ moves }) => moves === view.moves.join())
  const moveOf =
    (member?: string): OnMove =>
    (made, { currentTarget, detail }) => {
      const button = currentTarget as HTMLElement
      const row = button.closest('li')
      group.current = button.closest('[role=group]')
      // The present gap stays until the Worker has answered. The keyboard needs none.
      if (row !== null && detail > 0) {
        const at = [...(row.parentElement?.children ?? [])].indexOf(row)
        const text = button.ariaLabel ?? ''
        const left = { member, at, height: row.offsetHeight, text, moves: [...view.moves, made].join() }
        setGaps([...(gap === undefined ? [] : [gap]), left])
      }
      onMove(made)
    }
  const gapOf = (member?: string): Gap | undefined => (gap?.member === member ? gap : undefined)

  return (
    <div class="board">
      <div class="flights card" role="group" aria-label={t.flights} tabIndex={-1}>
        <b>{flights.length === 0 ? t.flights : `${t.flights}: ${flights.length}`}</b>
        {flights.length === 0 && <p class="quiet">{t.noFlights}</p>}
        <ul tabIndex={flights[0]?.offers.length === 0 ? 0 : undefined}>
          {withGap(
            gapOf(),
            flights.map(({ from, to, what, offers }, at) => (
              <li key={at}>
                <span>
                  <Text>{`${from} → ${to}`}</Text>{' '}
                  <code>
                    <Text>{what}</Text>
                  </code>
                </span>
                <span class="offers">
                  {offers.map((offer) => (
                    <Move key={offer.move} offer={offer} subject={t.message(what, from, to)} onMove={moveOf()} />
                  ))}
                </span>
              </li>
            )),
          )}
        </ul>
      </div>
      <div class="members">
        {members.map((member) => (
          <Member key={member.name} member={member} gap={gapOf(member.name)} onMove={moveOf(member.name)} />
        ))}
      </div>
      {after === undefined ? (
        <p class="empty quiet">{t.noPicture}</p>
      ) : (
        <SpaceTime
          {...{ events, lanes, violation }}
          selected={chosen !== undefined && events.includes(chosen) ? chosen : after}
          countsSteps
          label={t.picture}
          onSelect={setChosen}
        />
      )}
    </div>
  )
}

function Member(props: {
  readonly member: MemberView
  readonly gap: Gap | undefined
  readonly onMove: OnMove
}): JSX.Element {
  const { name, life, isUp, fields, records, offers } = props.member
  const card = useNeverShrinking<HTMLDivElement>()
  const list = useNeverShrinking<HTMLUListElement>()
  const button = (offer: Offer): JSX.Element => (
    <Move key={offer.move} offer={offer} subject={name} onMove={props.onMove} />
  )
  const crash = offers.find(({ kind, what }) => kind === 'crash' && what === '')
  const rows = offers.filter((offer) => offer !== crash).map((offer) => <li key={offer.move}>{button(offer)}</li>)
  return (
    <div ref={card} class={isUp ? 'card' : 'card crashed'} role="group" aria-label={visible(name)} tabIndex={-1}>
      <div class="head offers">
        <b>
          <Text>{name}</Text>
        </b>{' '}
        {isUp ? life > 1 && <span class="quiet">{t.life(life)}</span> : <span class="badge bad">✖ {t.down}</span>}
        {crash && button(crash)}
      </div>
      <ul ref={list} class="offers">
        {withGap(props.gap, rows)}
      </ul>
      <dl class="facts">
        {fields.map(({ name: field, value, before }) => (
          <div key={field}>
            <dt>{visible(field)}</dt>
            {before === undefined ? (
              <dd>{visible(value)}</dd>
            ) : (
              <dd>
                <mark>{visible(value)}</mark> <span class="for-readers">{t.was}</span>{' '}
                <del class="quiet">{visible(before)}</del>
              </dd>
            )}
          </div>
        ))}
        {records.length > 0 && (
          <div>
            <dt>{t.disk}</dt>
            <dd>{visible(records.join('; '))}</dd>
          </div>
        )}
      </dl>
    </div>
  )
}

function Move(props: {
  readonly offer: Offer
  /** What the button acts on, for screen readers. */
  readonly subject: string
  readonly onMove: OnMove
}): JSX.Element {
  const { move, kind, what, drawn } = props.offer
  const text = visible(`${t.offers[kind](what)}${drawn === '' ? '' : ` ${t.draws(drawn)}`}`)
  return (
    <button
      type="button"
      class={['lose', 'duplicate', 'crash', 'persist-failed'].includes(kind) ? 'dangerous' : 'work'}
      aria-label={`${text}: ${visible(props.subject)}`}
      onClick={(click) => props.onMove(move, click)}
    >
      {text}
    </button>
  )
}

function withGap(gap: Gap | undefined, rows: readonly JSX.Element[]): readonly JSX.Element[] {
  if (gap === undefined) return rows
  const row = (
    <li key="gap" class="gap quiet" style={{ height: `${gap.height}px` }} aria-hidden="true" data-text={gap.text} />
  )
  return rows.toSpliced(gap.at, 0, row)
}

function useNeverShrinking<Shown extends HTMLElement>(): RefObject<Shown | null> {
  const ref = useRef<Shown>(null)
  useLayoutEffect(() => {
    ref.current?.style.setProperty('min-height', `${ref.current.getBoundingClientRect().height}px`)
  })
  return ref
}
