/**
 * Arranges a trace in rows and lanes, without pixels.
 *
 *     m1      m2      m3
 *     o╮      │       │      A row has at most one node and one arrow, and all of its texts.
 *     ││      o       │      A message waits in a track beside its sender's lane,
 *     │╰──────┼──────>o      and crosses to its receiver in the row of its arrival.
 *
 * So no arrow can run through a node, and no text can cover that of another row.
 */
import { memberOf } from '../../../base/identifiers.ts'
import type { TraceEffect, TraceEvent, TraceInput } from '../../../platform/trace.ts'
import { isFaultKind } from '../../../simulator/faults/check-script.ts'
import { accessText, describeEvent } from '../../../simulator/traces/describe-event.ts'
import {
  isLifted,
  nameOf,
  type SpaceTime,
  type TracedMessage,
  worldName,
} from '../../../simulator/traces/space-time.ts'

export interface MarkedViolation {
  readonly text: string
  /** The last event before the violation was found. */
  readonly after: TraceEvent
}

export interface Arrow {
  readonly message: TracedMessage
  readonly content: TraceInput | TraceEffect
  readonly fromLane: number
  readonly toLane: number
  /** Undefined if the sending is not shown. */
  readonly fromRow: number | undefined
  /** 1 if it leaves to the right, -1 to the left. */
  readonly side: 1 | -1
  readonly track: number
  readonly isAgain: boolean
}

export interface Row {
  /** `unarrived`: a message of the event that does not arrive within the trace. */
  readonly kind: 'step' | 'unarrived' | 'violation'
  readonly event: TraceEvent
  /** The index of the event in the picture. */
  readonly eventIndex: number
  /** -1 for what concerns all members. */
  readonly lane: number
  readonly arrow?: Arrow | undefined
  /** The number of tracks on each side that the step's own messages cross to reach theirs. */
  readonly tracks: { [-1]: number; 1: number }
}

export interface Layout {
  readonly lanes: readonly string[]
  readonly rows: readonly Row[]
  /** The rows between which a member is down. */
  readonly outages: readonly { readonly lane: number; readonly from: number; to: number }[]
  readonly rowOf: ReadonlyMap<TraceEvent, number>
}

export interface Filter {
  readonly text?: string
  readonly member?: string
  readonly machine?: string
  readonly hidesTimers?: boolean
  readonly showsStartUp?: boolean
}

/** Further messages share the outermost track. */
export const tracksMax = 8
/** A step gets this many rows for messages that do not arrive; its details list all. */
const unarrivedRowsMax = 8

export function layOut(
  picture: SpaceTime,
  lanes: readonly string[],
  isShown: (event: TraceEvent, eventIndex: number) => boolean,
  violation?: MarkedViolation,
): Layout {
  const laneOf = new Map(lanes.map((name, lane) => [name, lane]))
  const rows: Row[] = []
  const rowOf = new Map<TraceEvent, number>()
  const outages: Layout['outages'][number][] = []
  const down = new Map<number, (typeof outages)[number]>()
  /** For each side of each lane, the row at which each of its tracks became free. */
  const freeFrom = new Map<number, number[]>()

  const arrowOf = (message: TracedMessage, content: Arrow['content'], isAgain: boolean): Arrow => {
    const [fromLane = 0, toLane = 0] = [laneOf.get(memberOf(message.from)), laneOf.get(memberOf(message.to))]
    const side = toLane < fromLane ? -1 : 1
    const sender = picture.events[message.sentAt ?? -1]
    const fromRow = sender && rowOf.get(sender)
    const arrow = { message, content, fromLane, toLane, fromRow, side, track: 0, isAgain } satisfies Arrow
    const start = rows[fromRow ?? -1]
    if (fromRow === undefined || start === undefined) return arrow
    const free = freeFrom.getOrInsertComputed(2 * fromLane + Math.max(0, side), () =>
      Array.from({ length: tracksMax }, () => 0),
    )
    // Messages of one step share a track, as a broadcast does.
    const found = start.tracks[side] > 0 ? start.tracks[side] - 1 : free.findIndex((row) => row <= fromRow)
    arrow.track = found === -1 ? tracksMax - 1 : found
    free[arrow.track] = rows.length
    start.tracks[side] = arrow.track + 1
    return arrow
  }
  const add = (kind: Row['kind'], event: TraceEvent, eventIndex: number, lane: number, arrow?: Arrow): void =>
    void rows.push({ kind, event, eventIndex, lane, arrow, tracks: { [-1]: 0, 1: 0 } })

  picture.events.forEach((event, eventIndex) => {
    const lane = laneOf.get(nameOf(event)) ?? -1
    const outage = down.get(lane)
    if (outage !== undefined && isSignOfLife(event)) {
      outage.to = rows.length
      down.delete(lane)
    } else if (outage === undefined && lane !== -1 && isFault(event) && event.input.type === 'crash') {
      const begun = { lane, from: rows.length, to: Infinity }
      outages.push(begun)
      down.set(lane, begun)
    }
    if (isShown(event, eventIndex) || event === violation?.after) {
      const received = picture.receivedAt(eventIndex)
      const arrow = received && { ...arrowOf(received, event.input, received.arrivals[0] !== eventIndex), toLane: lane }
      rowOf.set(event, rows.length)
      add('step', event, eventIndex, lane, arrow)
      const end = rows.length + unarrivedRowsMax
      event.effects.forEach((effect, position) => {
        const sent = effect.kind === 'send' ? picture.sentBy(eventIndex, position) : undefined
        if (sent !== undefined && sent.fate !== 'received' && rows.length < end)
          add('unarrived', event, eventIndex, lane, arrowOf(sent, effect, false))
      })
    }
    if (event === violation?.after) add('violation', event, eventIndex, -1)
  })
  return { lanes, rows, outages, rowOf }
}

export function filterOf(picture: SpaceTime, filter: Filter): (event: TraceEvent, eventIndex: number) => boolean {
  const first = filter.showsStartUp === true ? 0 : startUpLength(picture.events)
  const { member = '', machine = '', hidesTimers = false } = filter
  const text = filter.text?.trim().toLowerCase() ?? ''
  return (event, eventIndex) =>
    eventIndex >= first &&
    // The violation has a row of its own.
    !(event.machine === worldName && event.input.type === 'violation') &&
    !(hidesTimers && event.input.kind === 'timer') &&
    (machine === '' || event.machine === machine || isFault(event)) &&
    (member === '' || concerns(event, member)) &&
    (text === '' || searchedText(event).includes(text))
}

/** The number of events in which simulated members start, before all are ready or a fault strikes. */
export function startUpLength(events: readonly TraceEvent[]): number {
  let starting = 0
  for (const [eventIndex, event] of events.entries()) {
    if (isFault(event)) return eventIndex
    const type = event.machine === worldName ? event.input.type : undefined
    if (type === 'start') starting++
    else if (starting === 0) return eventIndex
    else if (type === 'ready') starting--
  }
  return 0
}

/** The world also records what is ordinary: starts, links, writes of the engine, and the end of a fault. */
export function isFault(event: TraceEvent): boolean {
  return event.machine === worldName && isFaultKind(event.input.type) && !isLifted(event)
}

function isSignOfLife(event: TraceEvent): boolean {
  return event.machine !== worldName || ['start', 'restart'].includes(event.input.type)
}

function concerns(event: TraceEvent, member: string): boolean {
  const { input, effects } = event
  return (
    [member, worldName].includes(nameOf(event)) ||
    (input.kind === 'message' && memberOf(input.from) === member) ||
    effects.some((effect) => effect.kind === 'send' && memberOf(effect.to) === member)
  )
}

const searchedTexts = new WeakMap<TraceEvent, string>()

function searchedText(event: TraceEvent): string {
  return searchedTexts.getOrInsertComputed(event, () =>
    `${describeEvent(event, 1_000)} ${accessText(event.input) ?? ''}`.toLowerCase(),
  )
}
