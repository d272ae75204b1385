/** The texts and signs that the list of runs and the card of one run share. */
import type { JSX } from 'preact'
import { awaitedIn, type RunSummary } from '../../../work/run-types.ts'
import { counted, number, words } from '../page-language.ts'
import { Badge, type Tone } from '../page-elements.tsx'

export const runWords = words(
  {
    states: {
      stuck: 'stuck',
      running: 'running',
      failed: 'failed',
      ready: 'ready',
      waiting: 'waiting',
      stopped: 'stopped',
      done: 'done',
      cancelled: 'cancelled',
      replaced: 'replaced',
    },
    until: 'until',
    queue: 'Queue',
    awaiting: 'Awaits',
    awaited: {
      message: (name: string) => `the message “${name}”`,
      callback: (step: string) => `the callback of “${step}”`,
      unread: (names: readonly string[]) => `but has not read “${names.join('” or “')}”`,
      messages: 'messages',
      children: (count: number) => counted(count, 'child run'),
      attempt: 'its next attempt',
      start: 'its start',
      timer: 'a timer',
    },
  },
  {
    states: {
      stuck: 'atascada',
      running: 'en curso',
      failed: 'fallida',
      ready: 'lista',
      waiting: 'en espera',
      stopped: 'detenida',
      done: 'terminada',
      cancelled: 'cancelada',
      replaced: 'sustituida',
    },
    until: 'hasta',
    queue: 'Cola',
    awaiting: 'Espera',
    awaited: {
      message: (name: string) => `el mensaje «${name}»`,
      callback: (step: string) => `la respuesta externa de «${step}»`,
      unread: (names: readonly string[]) => `pero no ha leído «${names.join('» ni «')}»`,
      messages: 'mensajes',
      children: (count: number) => counted(count, 'ejecución hija', 'ejecuciones hijas'),
      attempt: 'su siguiente intento',
      start: 'su inicio',
      timer: 'un temporizador',
    },
  },
)

export type ShownState = keyof typeof runWords.states

export const tones: Readonly<Record<ShownState, Tone>> = {
  stuck: 'warning',
  running: 'busy',
  failed: 'bad',
  ready: 'quiet',
  waiting: 'quiet',
  stopped: 'warning',
  done: 'good',
  cancelled: 'quiet',
  replaced: 'quiet',
}

/** An unlimited number of attempts arrives as null. */
export function attemptText({ attempt, attempts }: Pick<RunSummary, 'attempt' | 'attempts'>): string | undefined {
  return attempt === undefined ? undefined : number(attempt) + (attempts ? `/${number(attempts)}` : '')
}

export function awaitedText(run: Pick<RunSummary, 'awaiting' | 'retrying' | 'wakeAtMs'>): string | undefined {
  if (run.awaiting === undefined) return undefined
  const { awaited } = runWords
  const { messages, unread, children, isDelayed, isBackingOff } = run.awaiting
  const parts = awaitedIn(run.awaiting).map(({ name, isCallback }) =>
    awaited[isCallback ? 'callback' : 'message'](name),
  )
  if (messages === undefined) parts.push(awaited.messages)
  if (children > 0) parts.push(awaited.children(children))
  if (run.retrying !== undefined || isBackingOff === true) parts.push(awaited.attempt)
  if (unread !== undefined) parts.push(awaited.unread(unread))
  if (parts.length > 0) return parts.join(', ')
  if (isDelayed) return awaited.start
  return run.wakeAtMs === undefined ? undefined : awaited.timer
}

export function RunState(props: {
  readonly of: {
    readonly state: ShownState
    readonly problem: string | undefined
    readonly endedAtMs?: number
    readonly replacedBy?: string
    readonly isReplaced?: boolean
  }
}): JSX.Element {
  const { problem, endedAtMs, replacedBy, isReplaced = replacedBy !== undefined } = props.of
  const state = isReplaced ? 'replaced' : props.of.state
  const shown = problem === undefined || state === 'stopped' || endedAtMs !== undefined ? state : 'stuck'
  return <Badge tone={tones[shown]}>{runWords.states[shown]}</Badge>
}
