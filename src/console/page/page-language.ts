/**
 * The language of the page, which the browser chooses, and numbers and times written in it.
 *
 * Spanish addresses the reader as "usted". `test/console/language.test.ts` lists the words that it avoids.
 */

const locale = navigator.languages.find((tag) => /^e[ns]\b/.test(tag)) ?? 'en'

export const language = locale.startsWith('es') ? 'es' : 'en'

/** Picks the texts of a module. The compiler demands a Spanish text for each English one. */
export function words<Words>(english: Words, spanish: NoInfer<Words>): Words {
  return language === 'es' ? spanish : english
}

/** The words that several views use, so that each has one translation. */
export const terms = words(
  {
    actions: 'Actions',
    allPaused: 'all work paused',
    attempt: 'Attempt',
    branch: 'Branch',
    calls: 'Calls',
    duration: 'Duration',
    function: 'Function',
    host: 'Host',
    key: 'Key',
    kind: 'Kind',
    member: 'Member',
    members: 'Members',
    memory: 'Memory',
    module: 'Module',
    name: 'Name',
    never: 'never',
    noWorkers: 'no workers',
    object: 'Object',
    outcome: 'Outcome',
    owner: 'Owner',
    paused: 'paused',
    problem: 'Problem',
    release: 'Release',
    resume: 'Resume',
    rights: 'Rights',
    started: 'Started',
    state: 'State',
    time: 'Time',
    version: 'Version',
  },
  {
    actions: 'Acciones',
    allPaused: 'todo en pausa',
    attempt: 'Intento',
    branch: 'Rama',
    calls: 'Llamadas',
    duration: 'Duración',
    function: 'Función',
    host: 'Máquina',
    key: 'Clave',
    kind: 'Clase',
    member: 'Miembro',
    members: 'Miembros',
    memory: 'Memoria',
    module: 'Módulo',
    name: 'Nombre',
    never: 'nunca',
    noWorkers: 'sin trabajadores',
    object: 'Objeto',
    outcome: 'Resultado',
    owner: 'Propietario',
    paused: 'en pausa',
    problem: 'Problema',
    release: 'Versión del código',
    resume: 'Reanudar',
    rights: 'Derechos',
    started: 'Inicio',
    state: 'Estado',
    time: 'Hora',
    version: 'Versión',
  },
)

/** No more than two decimals, so that a fraction never looks like a group of thousands. */
const numbers = new Intl.NumberFormat(locale, { maximumFractionDigits: 2, useGrouping: 'always' })
const rounded = new Intl.NumberFormat(locale, { maximumSignificantDigits: 3, useGrouping: 'always' })
const decimalSign = numbers.formatToParts(0.5).find(({ type }) => type === 'decimal')?.value ?? '.'
const times = new Intl.DateTimeFormat(locale, { timeStyle: 'medium' })
const zonedTimes = new Intl.DateTimeFormat(locale, { timeStyle: 'long' })
const dates = new Intl.DateTimeFormat(locale, { dateStyle: 'medium', timeStyle: 'long' })
const calendarDays = new Intl.DateTimeFormat(locale, { dateStyle: 'medium' })
const minutes = new Intl.DateTimeFormat(locale, { timeStyle: 'short' })
const days = new Intl.DateTimeFormat(locale, { day: 'numeric', month: 'short' })
/** Each with the next smaller unit, because these are not decimal. */
const longDurationUnits = [
  ['d', 86_400_000, 'h', 3_600_000],
  ['h', 3_600_000, 'min', 60_000],
  ['min', 60_000, 's', 1_000],
] as const
const durationUnits = [
  ['s', 1_000],
  ['ms', 1],
  ['µs', 0.001],
] as const
const sizeUnits = [
  ['TB', 1e12],
  ['GB', 1e9],
  ['MB', 1e6],
  ['kB', 1e3],
  ['B', 1],
] as const

/** "1 234.5", or "1 234,5". */
export function number(value: number): string {
  return written(numbers, value)
}

/** For a column of readings: always so many decimals, and no groups. */
export function fixed(value: number, decimals: number): string {
  return value.toFixed(decimals).replace('.', decimalSign)
}

/** "1 member", "2 members". */
export function counted(count: number, one: string, many = `${one}s`): string {
  return `${number(count)} ${count === 1 ? one : many}`
}

/** "1.25 s", "2 min 39 s", "7 d". */
export function duration(ms: number): string {
  const long = longDurationUnits.find(([, worthMs]) => ms >= worthMs)
  if (long === undefined) return inUnit(ms, durationUnits) ?? '0 ms'
  const [unit, worthMs, smallerUnit, smallerMs] = long
  const rest = Math.floor((ms % worthMs) / smallerMs)
  return [number(Math.floor(ms / worthMs)), unit, ...(rest > 0 ? [rest, smallerUnit] : [])].join('\u00a0')
}

export function size(bytes: number): string {
  return inUnit(bytes, sizeUnits) ?? '0 B'
}

/** Includes the browser's zone, and the date unless it is today's. */
export function time(atMs: number): string {
  const moment = new Date(atMs)
  if (Number.isNaN(moment.getTime())) return String(atMs)
  return (moment.toDateString() === new Date().toDateString() ? zonedTimes : dates).format(moment)
}

/** For an axis: without the date, and with seconds only where there are any. */
export function clockTime(atMs: number): string {
  return (atMs % 60_000 === 0 ? minutes : times).format(atMs)
}

/** With the year, and without the time. */
export function date(atMs: number): string {
  return calendarDays.format(atMs)
}

export function day(atMs: number): string {
  return days.format(atMs)
}

function inUnit(value: number, units: readonly (readonly [string, number])[]): string | undefined {
  const unit = units.find(([, worth]) => value >= worth)
  return unit && `${written(rounded, value / unit[1])}\u00a0${unit[0]}`
}

/** Groups digits by a narrow space: "1.234" and "1,234" each mean a thousand to some readers, and about one to others. */
function written(format: Intl.NumberFormat, value: number): string {
  return format
    .formatToParts(value)
    .map((part) => (part.type === 'group' ? '\u202f' : part.value))
    .join('')
}
