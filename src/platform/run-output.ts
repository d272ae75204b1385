/**
 * What a run tells besides its outcome: events, lines of its log, and progress. A thread sends each item to the run's
 * owner as it comes, on the channel of the journal's entries, so the owner has it before any later entry.
 */
import { invalidOption } from '../base/cardumen-error.ts'
import type { CountedLine } from '../base/counted-lines.ts'
import { checkFlag, checkNumber } from '../base/option-checks.ts'

export const eventBytesMax = 262_144
/** The owner keeps this much of a run's newest events. Those that were dropped count too. */
export const eventsBytesMax = 16_777_216
/** The owner keeps this much of the end of a run's log. */
export const logBytesMax = 1_048_576
export const lineCharactersMax = 8_192

/** The method of `console` that has printed a line. `step.log` counts as `log`. */
export type LogLevel = 'debug' | 'log' | 'info' | 'warn' | 'error'

/** `step` is from `stepTagOf`. Items are stored: fields may be added, never renamed. */
export type EventItem = {
  readonly step: string
  readonly atMs: number
  /** This many items before it were removed before they could be stored. Only the first item of a row has it. */
  readonly skipped?: number
} & ({ readonly kind: 'event'; readonly value: Uint8Array } | { readonly kind: 'drop' })

export interface LineItem extends CountedLine {
  readonly kind: 'line'
  readonly atMs: number
  readonly level: LogLevel
  readonly text: string
  /** The text with the sequences of its colours, if it has any. `text` never has them. */
  readonly coloured?: string
  /** Both are missing for the code between steps. */
  readonly step?: string
  readonly attempt?: number
  /**
   * For a line of a program: its number among those of its source, and the prefix of that source's lines. Such a line may
   * be dropped or repeated on its way, since the numbers are checked when it is stored. With the weight 0 it is only a
   * *printed offset*, which says that the lines up to `end` were printed. Neither is stored.
   */
  readonly place?: { readonly source: string; readonly label: string; readonly end: number }
}

export type LineCount = Pick<LineItem, 'weight' | 'place'>

export type OutputItem = EventItem | LineItem | { readonly kind: 'progress'; readonly value: Uint8Array }

/** What an execution needs to know about the events of earlier executions. */
export interface EarlierEvents {
  /** The steps that have events and may begin again; `all` if they were too many to list. */
  readonly open: readonly string[] | 'all'
}

/** What a daemon's log file has instead of a line or an error that must stay with its run. */
export const withheldText = '[stored only with the run]'

/** Takes the output of a run's code. `attempt` is the context of the body that it comes from, if it comes from one. */
export interface RunOutput {
  /** Whether an earlier execution has already run the current code between steps. */
  readonly isReplaying: boolean
  /** @throws CardumenError `cannot-travel`, `too-large`. */
  emit(value: unknown, attempt: object | undefined): void
  /** Logs what the run's code has printed. Returns what the process may print of it, also in a replay. */
  print(level: LogLevel, text: string, attempt: object | undefined): string
  /** Logs a line of an executable. No name hides a value in it, since it may be the program's result. */
  addLine(level: LogLevel, text: string, attempt: object | undefined, count?: LineCount): void
  report(progress: unknown): void
}

/** A getter, since most runs have no output and need no object for it. */
export interface HasOutput {
  readonly output: RunOutput
}

/** Tells a step from all others of its run: `ask`, `ask#2` for the second of that name, `ask@2` after `step.continueAs`. */
export function stepTagOf(
  { name, occurrence }: { readonly name: string; readonly occurrence: number },
  generation = 0,
): string {
  const count = occurrence > 0 || /[#@]/.test(name) ? `#${occurrence + 1}` : ''
  return generation === 0 ? name + count : `${name}${count}@${generation + 1}`
}

/** How often a run in this generation has continued. If a run has an instance, its generations start at that number. */
export function continuedCountOf(generation: number, instance = 0): number {
  return generation >= instance ? generation - instance : generation
}

/** The tag as readers see it, which is the same for every run of a key. */
export function shownTagOf(tag: string, instance = 0): string {
  if (instance === 0) return tag
  return tag.replace(/@(\d+)$/, (_, number) => startTagOf(continuedCountOf(Number(number) - 1, instance)))
}

/** The name in a tag. */
export function stepNameOf(tag: string): string {
  return tag.replace(/(#\d+)?(@\d+)?$/, '')
}

/** Whether a line's tag is that of the wanted step, or of any step with the wanted name. */
export function isOfStep(tag: string | undefined, wanted: string): boolean {
  return tag !== undefined && (tag === wanted || stepNameOf(tag) === wanted)
}

/** The tag of the code before a function's first step, and so of all that a job without steps emits. */
export function startTagOf(generation: number | undefined): string {
  return stepTagOf({ name: '', occurrence: 0 }, generation)
}

/** Checks the options that say which events a reader gets. @throws CardumenError `option-invalid`. */
export function checkEventsChoice({
  tail,
  fromStep,
  children = false,
}: Partial<Record<'tail' | 'fromStep' | 'children', unknown>>): void {
  checkFlag('children', children)
  if (tail !== undefined) checkNumber('tail', tail, { kind: 'count', allowsInfinity: true })
  if (fromStep === undefined) return
  if (typeof fromStep !== 'string') throw invalidOption('fromStep', fromStep, 'the "step" of an event, such as "ask#2"')
  if (tail !== undefined) throw invalidOption('tail', tail, 'left out if "fromStep" is given')
}

/** The key of an internal option of `events`, whose value is a `TailStart`. */
export const tailStart: unique symbol = Symbol('tail start')

/** Where `tail` begins. The first reader that gets this object sets the offset, and later ones begin there too. */
export interface TailStart {
  offset?: number
}

/** The approximate size of the item in a row. */
export function outputBytesOf(item: OutputItem): number {
  let contentBytes = 0
  if ('value' in item) contentBytes = item.value.length
  else if ('text' in item) contentBytes = item.text.length + (item.coloured?.length ?? 0)
  return 48 + contentBytes + ('step' in item ? item.step.length : 0)
}
