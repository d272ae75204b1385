/** Finds the names of time zones that `Intl` accepts, but often with another meaning than their author's. */

/** Each of these stands for one place, and follows its daylight saving time. */
const clearAbbreviations = new Set('UTC UCT GMT CET MET EET WET HST JST PRC ROC ROK'.split(' '))

const places: readonly (readonly [abbreviation: RegExp, zones: string])[] = [
  [/^BST$/, '"Europe/London" or "Asia/Dhaka"'],
  [/^IST$/, '"Asia/Kolkata", "Europe/Dublin" or "Asia/Jerusalem"'],
  [/^A[SD]T$/, '"America/Halifax", "America/Puerto_Rico" or "Asia/Riyadh"'],
  [/^E[SD]?T$/, '"America/New_York"'],
  [/^C[SD]?T$/, '"America/Chicago" or "Asia/Shanghai"'],
  [/^M[SD]?T$/, '"America/Denver" or "America/Phoenix"'],
  [/^P[SD]?T$/, '"America/Los_Angeles" or "Asia/Manila"'],
  [/^CEST$/, '"Europe/Berlin"'],
  [/^AE[SD]?T$/, '"Australia/Sydney" or "Australia/Brisbane"'],
]

/** Why the name may not mean what it seems to, and what to write instead. Undefined if it is clear, or is simply unknown. */
export function zoneAmbiguityOf(timeZone: string): string | undefined {
  const name = timeZone.toUpperCase()
  const [, sign, hours = '', minutes = '00'] = /^(?:ETC\/)?(?:GMT|UTC)([+-])(\d\d?)(?::?(\d\d))?$/.exec(name) ?? []
  if (sign !== undefined && Number(hours + minutes) > 0) {
    const offset = `${hours.padStart(2, '0')}:${minutes}`
    return `in the zone database and in POSIX, its sign is the opposite of the usual one. Write "+${offset}" for a zone ahead of UTC, "-${offset}" for one behind it, or the name of a place.`
  }
  const zones = places.find(([abbreviation]) => abbreviation.test(name))?.[1]
  if (zones === undefined && (!/^[A-Z]{3}$/.test(name) || clearAbbreviations.has(name))) return undefined
  return `an abbreviation can stand for several places, or for only half of the year. Write the name of a place, such as ${zones ?? '"Europe/Madrid"'}.`
}
