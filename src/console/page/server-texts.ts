/** Translates the texts that come from the server. Only what is shown depends on this, and an unknown sentence stays English. */
import type { sentences } from '../spanish-sentences.ts'
import { language } from './page-language.ts'

/** A longer text is shown as it is, which bounds the work of the patterns. */
const charactersMax = 4_000
const fetchTimeoutMs = 10_000

let patterns: readonly (readonly [pattern: RegExp, spanish: string])[] = []

/** Fetches the translations if the page is in Spanish. Without them, the server's texts stay English. */
export async function fetchTranslations(): Promise<void> {
  if (language !== 'es') return
  const response = await fetch('spanish.json', { signal: AbortSignal.timeout(fetchTimeoutMs) })
  setTranslations((await response.json()) as typeof sentences)
}

export function setTranslations(table: typeof sentences): void {
  patterns = table.map(([english, spanish]) => [patternOf(english), spanish])
}

/** A sentence ends before a space, so a point inside a name does not end it. */
function patternOf(english: string): RegExp {
  const parts = english.split(/(\{#?\})/).map((part) => {
    if (part === '{}') return '(.{1,300}?)'
    return part === '{#}' ? '(\\d[\\d,]*|…)' : part.replaceAll(/[$()*+.?[\\\]^{|}]/g, '\\$&')
  })
  return new RegExp(`^${parts.join('')}${english.endsWith(' ') ? '' : '(?= |$)'}`)
}

/** Translates sentence by sentence. `isWhole` says that none was unknown. */
export function inLanguage(english: string): { readonly text: string; readonly isWhole: boolean } {
  if (language !== 'es' || english.length > charactersMax) return { text: english, isWhole: false }
  let [text, rest, isWhole] = ['', english, true]
  while (rest !== '') {
    const [shortest] = patterns
      .flatMap(([pattern, spanish]) => {
        const found = pattern.exec(rest)?.[0]
        return found === undefined ? [] : { length: found.length, spanish: found.replace(pattern, spanish) }
      })
      .sort((left, right) => left.length - right.length)
    const { length } = shortest ?? /^(?: |.*?(?:[.?:] |$))/s.exec(rest)?.[0] ?? rest
    const passed = rest.slice(0, length)
    isWhole &&= shortest !== undefined || passed === ' '
    text += shortest?.spanish ?? passed
    rest = rest.slice(length)
  }
  return { text, isWhole }
}

const spanishDays = 'domingo lunes martes miércoles jueves viernes sábado'
const spanishMonths = 'enero febrero marzo abril mayo junio julio agosto septiembre octubre noviembre diciembre'
const englishNames =
  'Sunday Monday Tuesday Wednesday Thursday Friday Saturday January February March April May June July August September October November December'
const spanishNames = `${spanishDays} ${spanishMonths}`.split(' ')

/** The whole vocabulary of a schedule's `inWords`, with longer phrases first. */
const phrases = new Map([
  ...Object.entries({
    'on the weekday nearest day': 'el día laborable más cercano al día',
    'the weekday nearest day': 'el día laborable más cercano al día',
    'the last weekday': 'el último día laborable',
    'on the last weekday': 'el último día laborable',
    'of the month': 'del mes',
    'if that is': 'si es',
    'and also on': 'y también',
    'of every': 'de cada',
    'at seconds': 'en los segundos',
    'at second': 'en el segundo',
    'at minutes': 'en los minutos',
    'at minute': 'en el minuto',
    'of minutes': 'de los minutos',
    'of minute': 'del minuto',
    'of hours': 'de las horas',
    'of hour': 'de la hora',
    'on days': 'los días',
    'on day': 'el día',
    'on the second': 'el segundo',
    'on the': 'el',
    ...{ the: 'el', on: 'en', in: 'en', at: 'a las', to: 'a', and: 'y', every: 'cada', until: 'hasta' },
    ...{ seconds: 'segundos', minutes: 'minutos', hours: 'horas', days: 'días', once: 'una vez', times: 'veces' },
    ...{ second: 'segundo', minute: 'minuto', hour: 'hora', day: 'día' },
    ...{ first: 'primer', third: 'tercer', fourth: 'cuarto', fifth: 'quinto', last: 'último' },
  }),
  ...englishNames.split(' ').map((name, at) => [name, spanishNames[at] ?? name] as const),
])
/** A time zone is in parentheses, and stays. */
const phrase = new RegExp(`\\(.*?\\)|\\b(?:${[...phrases.keys()].join('|')})\\b`, 'g')

/** Such as "a las 02:00 cada día (Europe/Madrid)". */
export function timingText(english: string): string {
  return language !== 'es' ? english : english.replace(phrase, (found) => phrases.get(found) ?? found)
}
