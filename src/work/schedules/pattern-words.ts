/** Says in English when a valid pattern fires, so that its author can compare that with what was meant. */
import { dayNames, type Field, fields, numericFields } from './pattern.ts'

const ordinals = ['first', 'second', 'third', 'fourth', 'fifth']
/** More times of day than this are given by their minutes and hours. */
const listedTimesMax = 6

/** Such as "at 09:00 on Monday to Friday in February". */
export function patternInWords(pattern: string): string {
  const [second = '', minute = '', hour = '', day = '', month = '', weekday = ''] = numericFields(pattern)
  const time = timeInWords(valuesOf(second, fields[0]), valuesOf(minute, fields[1]), valuesOf(hour, fields[2]))
  const days = daysInWords(day, weekday) ?? (/^at \d/.test(time) ? 'every day' : undefined)
  const months = valuesOf(month, fields[4])
  return [time, days, !isAll(months, fields[4]) && `in ${ranges(months, fields[4])}`].filter(Boolean).join(' ')
}

function timeInWords(seconds: readonly number[], minutes: readonly number[], hours: readonly number[]): string {
  const isOnMinute = seconds.length === 1 && seconds[0] === 0
  if (seconds.length === 1 && minutes.length * hours.length <= listedTimesMax) {
    const times = hours.flatMap((hour) => minutes.map((minute) => [hour, minute, ...(isOnMinute ? [] : seconds)]))
    return `at ${listed(times.map((time) => time.map((part) => String(part).padStart(2, '0')).join(':')))}`
  }
  const units = [
    [seconds, fields[0]],
    [minutes, fields[1]],
    [hours, fields[2]],
  ] as const
  let text = ''
  let isInterval = false
  for (const [values, field] of units.slice(isOnMinute ? 1 : 0)) {
    const step = (field.max + 1) / values.length
    const isEven = values.length > 1 && values.every((value, index) => value === index * step)
    const which = counted(field.unit, values, field)
    if (text === '') {
      isInterval = isEven
      text = isEven ? `every ${step === 1 ? field.unit : `${step} ${field.unit}s`}` : `at ${which}`
    } else if (!isAll(values, field)) text += ` of ${which}`
    else if (!isInterval) text += text.endsWith('every minute') ? '' : ` of every ${field.unit}`
  }
  return text
}

/** Undefined for every day. */
function daysInWords(day: string, weekday: string): string | undefined {
  const ofMonth = day.split(',')[0] === '*' ? undefined : monthDaysInWords(day)
  const ofWeek = /^\+?\*(,|$)/.test(weekday) ? undefined : weekdaysInWords(weekday.replace('+', ''))
  if (ofMonth === undefined || ofWeek === undefined) return (ofMonth ?? ofWeek) && `on ${ofMonth ?? ofWeek}`
  return `on ${ofMonth}${weekday.startsWith('+') ? ', if that is' : ', and also on'} ${ofWeek}`
}

function monthDaysInWords(day: string): string {
  const terms = day.toUpperCase().split(',')
  const plain = valuesOf(terms.filter((term) => !/[LW]/.test(term)).join(','), fields[3])
  const special = terms
    .filter((term) => /[LW]/.test(term))
    .map((term) => ({ L: 'the last day', LW: 'the last weekday' })[term] ?? `the weekday nearest day ${parseInt(term)}`)
  return `${listed([...(plain.length > 0 ? [counted('day', plain, fields[3])] : []), ...special])} of the month`
}

function weekdaysInWords(weekday: string): string {
  const daysOf = (terms: string): readonly number[] =>
    [...new Set(valuesOf(terms, fields[5]).map((value) => value % 7))].sort((left, right) => left - right)
  const terms = weekday.toUpperCase().split(',')
  const plain = daysOf(terms.filter((term) => !/[L#]/.test(term)).join(','))
  const special = terms.flatMap((term) => {
    const [, days, nth] = /^(.*?)(?:#?L|#(\d+))$/.exec(term) ?? []
    const ordinal = ordinals[Number(nth) - 1] ?? 'last'
    return daysOf(days ?? '').map((value) => `the ${ordinal} ${dayNames[value]} of the month`)
  })
  return listed([...(plain.length > 0 ? [ranges(plain, fields[5])] : []), ...special])
}

/** In order, each once. */
function valuesOf(part: string, { min, max }: Field): readonly number[] {
  const values = new Set<number>()
  for (const term of part === '' ? [] : part.split(',')) {
    const [range = '', step = '1'] = term.split('/')
    const [from = min, to = from] = range === '*' ? [min, max] : range.split('-').map(Number)
    for (let value = from; value <= to; value += Number(step)) values.add(value)
  }
  return [...values].sort((left, right) => left - right)
}

function isAll(values: readonly number[], { min, max }: Field): boolean {
  return values.length > max - min
}

function counted(unit: string, values: readonly number[], field: Field): string {
  return `${unit}${values.length > 1 ? 's' : ''} ${ranges(values, field)}`
}

/** Such as "1, 2 and 5 to 9". */
function ranges(values: readonly number[], { names, min }: Field): string {
  const runs = Map.groupBy(values, (value, index) => value - index).values()
  const texts = [...runs].map((run) => run.map((value) => names?.[value - min] ?? String(value)))
  return listed(texts.flatMap((run) => (run.length > 2 ? `${run[0]} to ${run.at(-1)}` : run)))
}

function listed(texts: readonly string[]): string {
  return texts.length > 1 ? `${texts.slice(0, -1).join(', ')} and ${texts.at(-1)}` : texts.join('')
}
