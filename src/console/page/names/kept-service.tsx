/** The state of the kept service that a name leads to. */
import type { JSX } from 'preact'
import { useQuery } from '../api.ts'
import { duration, number, terms, words } from '../language.ts'
import { Answered, Facts } from '../parts.tsx'

const t = words(
  {
    title: 'Kept service',
    states: { waiting: 'waiting', starting: 'starting', running: 'running', upgrading: 'upgrading', failed: 'failed' },
    probation: 'Probation left',
    restart: 'Next start in',
    reason: 'Reason',
    copies: 'Copies ready',
    next: 'Version on trial',
    previous: 'Previous version',
  },
  {
    title: 'Servicio mantenido',
    states: {
      waiting: 'en espera',
      starting: 'arrancando',
      running: 'en marcha',
      upgrading: 'actualizándose',
      failed: 'fallido',
    },
    probation: 'Periodo de prueba restante',
    restart: 'Próximo arranque en',
    reason: 'Motivo',
    copies: 'Copias listas',
    next: 'Versión en arranque',
    previous: 'Versión anterior',
  },
)

export function KeptService({ path }: { readonly path: string }): JSX.Element {
  const shown = (value: number | undefined, text: (value: number) => string): string | undefined =>
    value === undefined ? undefined : text(value)
  return (
    <Answered answer={useQuery('keptService', { path }, 3_000)}>
      {(service) =>
        service === null ? (
          <></>
        ) : (
          <>
            <h3>{t.title}</h3>
            <Facts
              of={[
                [terms.state, t.states[service.state]],
                [t.probation, shown(service.probationLeftMs, duration)],
                [t.restart, shown(service.restartInMs, duration)],
                [t.reason, service.reason],
                [t.copies, `${number(service.copiesReady)}/${number(service.copiesWanted)}`],
                [terms.version, number(service.version)],
                [t.next, shown(service.nextVersion, number)],
                [t.previous, shown(service.previousVersion, number)],
              ]}
            />
          </>
        )
      }
    </Answered>
  )
}
