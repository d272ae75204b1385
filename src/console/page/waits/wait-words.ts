/** Parties, waits and deadlocks in the language of the page. Members and threads describe their waits in English. */
import type { Deadlock, Party } from '../../waits/shown-wait-graph.ts'
import { language, number, words } from '../page-language.ts'

const t = words(
  {
    kinds: { member: 'member', process: 'process', thread: 'thread', run: 'run' },
    of: 'of',
    holds: (what: string) => `holds ${what} and `,
    waitsFor: 'waits for',
    more: (count: string) => `and ${count} more`,
  },
  {
    kinds: { member: 'miembro', process: 'proceso', thread: 'hilo', run: 'ejecución' },
    of: 'de',
    holds: (what: string) => `tiene ${what} y `,
    waitsFor: 'espera',
    more: (count: string) => `y ${count} más`,
  },
)

/** The first pattern that matches is replaced. Any other text stays as it is. */
const spanish: readonly (readonly [RegExp, string])[] = [
  [/^the program$/, 'el programa'],
  [/^a queued call$/, 'una llamada en cola'],
  [/^a handler$/, 'un manejador'],
  [/^the call /, 'la llamada '],
  [/^the run /, 'la ejecución '],
  [/^a free handler of /, 'un manejador libre de '],
  [/^(?:the )?lock /, 'el cerrojo '],
  [/^read-write lock /, 'el cerrojo de lectura y escritura '],
  [/^(?:the )?semaphore /, 'el semáforo '],
  [/^barrier /, 'la barrera '],
  [/^event /, 'el evento '],
  [/^condition /, 'la condición '],
  [/^channel /, 'el canal '],
  [/^resources /, 'los recursos '],
  [/^the end of the main thread$/, 'el final del hilo principal'],
  [/^the end of thread /, 'el final del hilo '],
  [/^the end of /, 'el final de '],
  [/^it does not answer/, 'no responde'],
  [/^it has too many waits$/, 'tiene demasiadas esperas'],
]

const stepsNamedMax = 12

export function translated(text: string): string {
  const found = language === 'es' ? spanish.find(([pattern]) => pattern.test(text)) : undefined
  return found === undefined ? text : text.replace(...found)
}

/** "member", "thread of m1", "process 4711 of m1". */
export function kindText({ kind, member, pid }: Party): string {
  if (kind === 'member' || kind === 'run') return t.kinds[kind]
  return `${t.kinds[kind]}${kind === 'process' ? ` ${pid}` : ''} ${t.of} ${member}`
}

export function cycleText({ cycle }: Deadlock): string {
  const steps = cycle.slice(0, stepsNamedMax).map(({ party, task, holds, waitsFor }) => {
    const detail = task === undefined ? kindText(party) : translated(task)
    return `${party.name} (${detail}) ${holds === undefined ? '' : t.holds(holds)}${t.waitsFor} ${translated(waitsFor)}`
  })
  if (cycle.length > steps.length) steps.push(t.more(number(cycle.length - steps.length)))
  return `${steps.join('; ')}.`
}
