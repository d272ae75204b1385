/** Reduces pages and queries to the same terms: no case, accents, endings or stop words. */
import { stemmer } from 'stemmer'

const stopWords = new Set(
  `a an and are as at be by can do does each every for from how i if in into is it its me my of on or s should that the this to
   use using vs what when where which why with you your
   about am any automatically been could did had has have just need our some their them there they want was we were will would
   al como con cual de del e el en es la las lo los mi o para por que se su un una y`.split(/\s+/),
)
/** Forms that no rule about endings leads back to their word. */
const irregular = new Map(
  Object.entries({
    began: 'begin',
    begun: 'begin',
    broken: 'break',
    caught: 'catch',
    children: 'child',
    chosen: 'choose',
    died: 'die',
    dies: 'die',
    failure: 'fail',
    failures: 'fail',
    found: 'find',
    frozen: 'freeze',
    held: 'hold',
    hidden: 'hide',
    hung: 'hang',
    kept: 'keep',
    lost: 'lose',
    ran: 'run',
    sent: 'send',
    threw: 'throw',
    thrown: 'throw',
    undone: 'undo',
    written: 'write',
    wrote: 'write',
  }),
)
/** Begins with the words whose stem is a word about something else: a schedule, and the framework Express. */
const stems = new Map(Object.entries({ scheduling: 'scheduling', expression: 'expression', expressions: 'expression' }))

/** A name such as `timeoutMs` counts as its words. */
function wordsOf(text: string): readonly string[] {
  const plain = text
    .normalize('NFD')
    .replace(/\p{M}/gu, '')
    .replace(/([a-z])(?=[A-Z][a-z])/g, '$1 ')
  return plain.toLowerCase().match(/[a-z\d]+/g) ?? []
}

export function termsOf(text: string): readonly string[] {
  return wordsOf(text)
    .filter((word) => !stopWords.has(word))
    .map((word) => stemOf(irregular.get(word) ?? word))
}

/** Porter's rules for English also remove Spanish plurals. British and American spellings get one stem. */
function stemOf(word: string): string {
  return stems.getOrInsertComputed(word, () =>
    stemmer(word.replace(/(?<=.{3})is(?=e[ds]?$|ing$|ation|ab)/, 'iz'))
      .replace(/(?<=.{4})li$/, '')
      .replace(/y$/, 'i'),
  )
}
