/**
 * Reads the text of a cron pattern: rewrites the spellings that croner lacks, and finds those that mean different things
 * in different schedulers. croner checks the rest, and computes the instants (`calendar.ts`).
 *
 *     Vixie cron   minute hour day month weekday                 Sunday is 0 or 7
 *     here         [second] minute hour day month weekday        Sunday is 0 or 7
 *     Quartz       second minute hour day month weekday [year]   Sunday is 1; one of the two days is "?"
 *     AWS          minute hour day month weekday year            Sunday is 1; one of the two days is "?"
 */

export interface Field {
  readonly unit: string
  readonly min: number
  readonly max: number
  /** The names of the values from `min` on. */
  readonly names?: readonly string[]
}

export const dayNames = ['Sunday', 'Monday', 'Tuesday', 'Wednesday', 'Thursday', 'Friday', 'Saturday']
const monthNames = 'January February March April May June July August September October November December'.split(' ')

export const fields = [
  { unit: 'second', min: 0, max: 59 },
  { unit: 'minute', min: 0, max: 59 },
  { unit: 'hour', min: 0, max: 23 },
  { unit: 'day', min: 1, max: 31 },
  { unit: 'month', min: 1, max: 12, names: monthNames },
  { unit: 'weekday', min: 0, max: 6, names: dayNames },
] as const satisfies readonly Field[]

const nicknames: Readonly<Record<string, string>> = {
  '@hourly': '0 * * * *',
  '@daily': '0 0 * * *',
  '@midnight': '0 0 * * *',
  '@weekly': '0 0 * * 0',
  '@monthly': '0 0 1 * *',
  '@yearly': '0 0 1 1 *',
  '@annually': '0 0 1 1 *',
}
const fullNames = new RegExp([...dayNames, ...monthNames].join('|'), 'gi')
/** A day of the week, as opposed to the number of a step or of a week. */
const dayNumbers = /(?<![/#\d])\d+/g

/** The same pattern in spellings that every release reads. One that needs no change is returned as it is. */
export function plainPattern(pattern: string): string {
  const parts = partsOf(pattern)
  const plain = parts.map((part, index) => {
    const field: Field | undefined = fields[index + fields.length - parts.length]
    return part
      .replace(fullNames, (name) => name.slice(0, 3))
      .replace(/(?<=^\+?|,)(\w*)(?=\/)/g, (from) => (from === '' ? '*' : `${from}-${field?.max}`))
  })
  return plain.some((part, index) => part !== parts[index]) && parts.length <= 6 ? plain.join(' ') : pattern
}

/** The six fields of a valid pattern, with numbers in place of names. */
export function numericFields(pattern: string): readonly string[] {
  const parts = partsOf(nicknames[pattern.trim().toLowerCase()] ?? plainPattern(pattern))
  return withSeconds(parts).map((part, index) => numeric(part.replaceAll('?', '*'), fields[index] ?? fields[0]))
}

/** Why another scheduler would read the pattern differently, and what to write instead. Undefined if none would. */
export function ambiguityOf(pattern: string): string | undefined {
  const wrapped = /^\s*cron\((.*)\)\s*$/.exec(pattern)?.[1]
  const parts = partsOf(wrapped ?? pattern)
  const [third, fifth, sixth = ''] = [parts[2], parts[4], parts[5]]
  if (parts.length === 6 && (wrapped !== undefined || third === '?' || fifth === '?' || /^\d{4}/.test(sixth)))
    return `it ends in a year, as in AWS, but six fields begin with the second here. ${withoutYear(parts)}`
  if (parts.length === 7)
    return `it ends in a year, as in Quartz, but a pattern has five or six fields here. ${withoutYear(parts)}`
  if (parts.length !== 5 && parts.length !== 6) return undefined
  const all = withSeconds(parts)
  const [day = '', , weekday = ''] = all.slice(3)
  const spelt = (newDay: string, newWeekday: string): string =>
    `"${parts.with(-3, newDay).with(-1, newWeekday).join(' ')}"`
  if (all.some((part, index) => part.includes('?') && index !== 3 && index !== 5))
    return `outside the days, some schedulers take "?" for the time of their start. Write "${parts.join(' ').replaceAll('?', '*')}" for every value, or a number.`
  if (/^l$/i.test(weekday))
    return `"L" alone is Saturday in Quartz and AWS. Write ${spelt(day, 'SAT')} for that, or ${spelt('L', '*')} for the last day of the month.`
  if (day === '?' && named(weekday, 0) !== weekday) {
    const quartz = /(?<![/#\d])0/.test(weekday) ? undefined : spelt('*', named(weekday, 1))
    return (
      quartz &&
      `with "?" it may be from Quartz or AWS, where day 1 is Sunday, but in cron day 1 is Monday. Write ${quartz} for the first meaning, or ${spelt('*', named(weekday, 0))} for the second.`
    )
  }
  const open = /(?<=^\+?|,)(\w+)\/(\d+)/.exec(weekday)
  const from = Number(numeric(open?.[1]?.slice(0, 3) ?? '', fields[5]))
  if (open !== null && from > 0 && (7 - from) % Number(open[2]) === 0) {
    const upTo = (last: string): string => spelt(day, weekday.replace(open[0], `${open[1]}-${last}/${open[2]}`))
    return `"${open[0]}" includes Sunday only where the week ends with it. Write ${upTo('SUN')} to include it, or ${upTo('SAT')}.`
  }
  const isAny = (part: string): boolean => /^[*?](,|$)/.test(part)
  if (isAny(day) || isAny(weekday) || weekday.startsWith('+') || ![day, weekday].some((part) => /^\*?\//.test(part)))
    return undefined
  const either = spelt(day.replace(/^\*?\//, '1-31/'), weekday.replace(/^\*?\//, 'SUN-SAT/'))
  return `if one of the two days begins with "*", Vixie cron needs both to match, and others need only one. Write ${spelt(day, `+${weekday}`)} for both, or ${either} for either.`
}

/** A range such as FRI-MON or 22-2 as the two ranges that it stands for. */
export function withoutWrapping(pattern: string): string {
  const parts = partsOf(pattern)
  return parts
    .map((part, index) => {
      const field: Field | undefined = fields[index + fields.length - parts.length]
      return part.replace(/(?<=^|,)(\w+)-(\w+)(?=,|$)/g, (range, from: string, to: string) =>
        field !== undefined && Number(numeric(from, field)) > Number(numeric(to, field))
          ? `${from}-${field.max},${field.min}-${to}`
          : range,
      )
    })
    .join(' ')
}

function withoutYear(parts: readonly string[]): string {
  const kept = parts.slice(0, -1).map((part) => (part === '?' ? '*' : part))
  const weekday = kept.at(-1) ?? ''
  // Without "?", it is not from Quartz or AWS, and may count the days like cron.
  const days = /^l$/i.test(weekday) ? 'SAT' : parts.includes('?') ? named(weekday, 1) : weekday
  const year = parts.at(-1) === '*' ? '' : ', and remove the schedule after its last year'
  return `Write "${kept.with(-1, days).join(' ')}"${year}.`
}

/** @param sunday - the number of Sunday. */
function named(weekday: string, sunday: number): string {
  const closed = sunday === 1 ? weekday.replace(/(?<=^|,)(\w+)(?=\/)/g, '$1-SAT') : weekday
  return closed.replace(dayNumbers, (number) => {
    const name = Number(number) <= 7 ? dayNames[(Number(number) - sunday) % 7] : undefined
    return name?.slice(0, 3).toUpperCase() ?? number
  })
}

function numeric(part: string, { names = [], min }: Field): string {
  const closed = part.replace(/(?<!sun)-sun/gi, '-7')
  return names.reduce((text, name, at) => text.replace(new RegExp(name.slice(0, 3), 'gi'), String(min + at)), closed)
}

function partsOf(pattern: string): readonly string[] {
  return pattern.trim().split(/\s+/)
}

function withSeconds(parts: readonly string[]): readonly string[] {
  return parts.length === 5 ? ['0', ...parts] : parts
}
