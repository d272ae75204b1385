/** The problems of the system, each with a link to the view that explains it, and with its commands. */
import { signal } from '@preact/signals'
import type { JSX } from 'preact'
import type { Problem, ProblemKind } from '../../../admin/problems/system-problem.ts'
import type { Parameters } from '../page-address.ts'
import type { Answer, ResultOf } from '../api.ts'
import { counted, duration, language, number, time, words } from '../page-language.ts'
import { Answered, Badge, Copyable, Link, Text, Said } from '../page-elements.tsx'

/** The page's shell fetches the problems, since the menu shows their count in every view. */
export const problems = signal<Answer<ResultOf<'problems'>>>({})

const t = words(
  {
    problems: 'Problems',
    none: 'No problems.',
    checked:
      'Runs, queues, schedules, subscriptions, services, members, waits, files and the engine are checked every few seconds.',
    severities: { error: 'error', warning: 'warning' },
    since: (at: string, ago: string) => `since ${at}, ${ago} ago`,
    latest: 'Latest run',
    todo: 'What to do',
    more: (count: string) => `${count} more are not shown.`,
  },
  {
    problems: 'Problemas',
    none: 'Sin problemas.',
    checked:
      'Cada pocos segundos se revisan ejecuciones, colas, programaciones, suscripciones, servicios, miembros, esperas, archivos y el motor.',
    severities: { error: 'error', warning: 'aviso' },
    since: (at, ago) => `desde ${at}, hace ${ago}`,
    latest: 'Última ejecución',
    todo: 'Qué hacer',
    more: (count) => `No se muestran otros ${count}.`,
  },
)

function many({ count = 1, isCut }: Problem, one: string, several?: string): string {
  return (isCut === true ? 'al menos ' : '') + counted(count, one, several)
}

/** The server has the English texts. Where it names the cause or the cure, that stays in English. */
const spanish: Readonly<Record<ProblemKind, (problem: Problem) => readonly [summary: string, next?: string]>> = {
  unchecked: () => [
    'Parte del sistema no se puede revisar',
    'Sus problemas quedan ocultos hasta que esto se resuelva.',
  ],
  'engine-space': () => ['Al motor le queda poco espacio'],
  'engine-health': () => ['El motor necesita atención'],
  certificate: ({ subject }) => [`El certificado de ${subject} está por vencer`],
  'host-address': ({ subject }) => [`La máquina ${subject} ha perdido su dirección`],
  'host-down': ({ subject }) => [
    `La máquina ${subject} está caída`,
    'Iníciela. Si no va a volver, expúlsela; si está apagada a propósito, vacíela.',
  ],
  'host-failing': ({ subject, example }) => [
    `Los elementos de ${example} fallan en la máquina ${subject}`,
    'Lea el registro de uno de ellos. Instale lo que le falta a la máquina, o vacíela.',
  ],
  'lending-failed': ({ subject }) => [
    `La estación de trabajo ${subject} no se puede prestar`,
    'Repare su comando de inactividad o su disco. El préstamo continúa entonces por sí solo.',
  ],
  'state-older': () => [
    'El sistema aún no se ha convertido a esta versión',
    'Detenga sus miembros, haga una copia de seguridad e inicie esta versión.',
  ],
  'release-mismatch': ({ subject }) => [
    `El miembro ${subject} ejecuta una versión incompatible de Cardumen`,
    'Deténgalo, o actualice de versión en versión: solo las versiones consecutivas funcionan juntas.',
  ],
  'member-dead': ({ subject }) => [
    `El miembro ${subject} ha muerto`,
    'Su trabajo ha pasado a otros. Busque la causa en su registro e inícielo de nuevo.',
  ],
  'member-silent': ({ subject }) => [
    `El miembro ${subject} no responde`,
    'Busque código que bloquee su bucle de eventos. Reanúdelo, o termínelo para que su trabajo pase a otros.',
  ],
  'node-removed': ({ subject }) => [
    `Hay miembros en ${subject} que ejecutan un Node desinstalado`,
    'Reinícielos con las opciones que tenían. Si su máquina los inicia al arrancar, repita antes su "cardumen join" con --at-boot.',
  ],
  'clock-offset': ({ subject }) => [
    `El reloj de ${subject} está desajustado`,
    'Cardumen usa la hora de la base de datos, pero sus fechas y registros no. Revise el servicio de hora de ambas máquinas.',
  ],
  'clock-step': () => [
    'La hora del sistema ha saltado',
    'Todos los miembros la siguen. Si no ajustó ese reloj, revise el servicio de hora de la base de datos.',
  ],
  'member-unreachable': ({ subject }) => [
    `El miembro ${subject} es inalcanzable`,
    'Revise la dirección y el cortafuegos de su máquina.',
  ],
  deadlock: ({ subject }) => [
    subject === 'runs' ? 'Interbloqueo entre ejecuciones' : `Interbloqueo en ${subject}`,
    'Termine uno de estos miembros o cancele una de estas ejecuciones, y haga que el código tome los cerrojos y llame a los objetos y a las ejecuciones siempre en el mismo orden.',
  ],
  'service-failed': ({ subject }) => [
    `El servicio ${subject} ha fallado`,
    'Lea su registro. Después reinícielo o vuelva a la versión anterior.',
  ],
  'service-flapping': ({ subject }) => [
    `El servicio ${subject} falla una y otra vez`,
    'Lea su registro. Se reinicia solo; si la causa es una versión nueva, vuelva a la anterior.',
  ],
  'service-waiting': ({ subject }) => [
    `Al servicio ${subject} le faltan copias`,
    'Arranca solo cuando desaparece la causa.',
  ],
  'files-lost': (each) => [
    `Sin copia en ninguna máquina activa: ${many(each, 'contenido')}`,
    'Inicie las máquinas caídas, o guarde de nuevo los archivos.',
  ],
  'files-unstored': ({ subject, commands }) => [
    `Hay cambios sin guardar en archivos montados, como ${subject}`,
    commands.length === 0
      ? 'Su montaje tenía otra raíz. En esta máquina, ejecute "cardumen shell --root CARPETA -c true" con esa raíz.'
      : 'Un montaje con la misma raíz en esta máquina los guarda cuando desaparece la causa.',
  ],
  'files-space': () => [
    'Queda poco espacio para los archivos',
    'Elimine archivos propios y libere su espacio con "cardumen undelete --purge RUTA", que borra todo el historial bajo RUTA. O amplíe el espacio.',
  ],
  'files-conflict': ({ subject }) => [
    `Dos escritores han cambiado ${subject}`,
    'Conserve lo que necesite de la segunda versión, y elimínela o cámbiele el nombre.',
  ],
  'files-short': (each) => [
    `Faltan copias de ${many(each, 'contenido')}`,
    'Inicie las máquinas caídas o libere espacio. Las copias se hacen después solas.',
  ],
  'database-unconfirmed': () => [
    'La base de datos puede ser una copia',
    'Confírmela si debe hacer el trabajo, como tras una conmutación o una restauración. Si no, pause el trabajo.',
  ],
  'work-paused': () => ['Todo el trabajo está en pausa', 'Reanúdelo cuando pueda ejecutarse.'],
  'objects-inherited': () => [
    'La base de datos fue copiada, restaurada o conmutada, y no recolecta sus objetos anteriores',
    'Ejecute el primer comando solo si la original ya no existe, como tras una conmutación. En una copia, ejecute el segundo.',
  ],
  'segment-lost': ({ subject }) => [
    `El segmento ${subject} ha perdido escrituras`,
    'Devuélvalo a su último estado guardado con system.segments.restore, o destrúyalo.',
  ],
  'work-overdue': ({ subject }) => [
    `El trabajo ${subject} lleva retraso`,
    'Revise la tarea de cron o el autoescalador que llama a su workOff, y lea el registro de su última llamada.',
  ],
  'runs-stuck': (each) => [
    `Sin poder avanzar: ${many(each, 'ejecución', 'ejecuciones')} de ${each.subject}`,
    'Siguen solas cuando hay código que les sirve. Si la causa es otra, reinténtelas o cancélelas.',
  ],
  'undos-owed': (each) => [
    `Con compensaciones pendientes: ${many(each, 'ejecución', 'ejecuciones')} de ${each.subject}`,
    each.commands.some((command) => command.includes(' --step '))
      ? 'Ejecute el paso omitido por su nombre si todavía hace falta. Si no, descártelo.'
      : 'Corrija la causa y reintente las compensaciones. O deshaga los pasos por su cuenta y descártelas.',
  ],
  'steps-failing': (each) => [
    `Con fallas repetidas: ${many(each, 'ejecución', 'ejecuciones')} de ${each.subject}`,
    'Corrija la causa. Se reintentan solas, o puede ejecutarlas ahora.',
  ],
  'steps-slow': (each) => [
    `Con una duración excesiva: ${many(each, 'paso')} de ${each.subject}`,
    'Mire a qué espera el paso. Si está colgado, cancele y reintente la ejecución, y ponga un timeoutMs al paso.',
  ],
  'queue-paused': ({ subject }) => [
    `Hay tareas esperando en la cola en pausa ${subject}`,
    'Reanúdela cuando puedan ejecutarse.',
  ],
  'queue-held-up': ({ subject, example }) => [
    `Hay tareas de ${subject} que esperan el próximo intento de ${example}`,
    'Corrija la causa y ejecute esa tarea ahora. O cancélela, para que las demás sigan sin ella.',
  ],
  'queue-behind': ({ subject }) => [
    `La tarea más antigua de ${subject} espera cada vez más`,
    'Añada miembros, suba los límites de la cola o mire las tareas en curso.',
  ],
  'schedule-unserved': ({ subject }) => [
    `Ningún miembro atiende la programación ${subject}`,
    'Inicie uno, o elimine la programación.',
  ],
  'schedule-late': ({ subject }) => [
    `La programación ${subject} va con retraso`,
    'Se pone al día sola cuando desaparece la causa.',
  ],
  'objects-crashing': (each) => [
    `Con código apartado tras varias caídas: ${many(each, 'objeto')} de ${each.subject}`,
    'Corrija la alarma o la migración, y reintente el objeto.',
  ],
  'alarm-late': ({ subject }) => [
    `Una alarma del servicio ${subject} va con retraso`,
    'Se reintenta sola. Ofrezca el servicio, o corrija su operación.',
  ],
  'subscription-stalled': ({ subject, example }) => [
    `La suscripción ${example} de ${subject} no avanza`,
    'Inicie o corrija su consumidor, u omita sus mensajes. Si ya no hace falta, elimínela.',
  ],
  'messages-failed': (each) => [
    `Con falla: ${many(each, 'mensaje')} de ${each.subject} para ${each.example}`,
    'Corrija el consumidor y reinténtelos, o descártelos.',
  ],
  'programs-stuck': (each) => [`Sin poder continuar: ${many(each, 'programa')}`],
  'programs-waiting': (each) => [
    `A la espera de un inicio conjunto: ${many(each, 'programa')} de ${each.subject}`,
    'Cada programa necesita su propio miembro. Inicie más miembros.',
  ],
  'tuples-failed': (each) => [
    `Con falla: ${many(each, 'tupla')} de ${each.subject}`,
    'Corrija el trabajador y reinténtelas, o descártelas.',
  ],
  'tuples-returning': (each) => [
    `De vuelta una y otra vez: ${many(each, 'tupla')} de ${each.subject}`,
    'Si el trabajador falla siempre, pase { attempts } a "in". Si solo toma prestada la tupla, llame a release().',
  ],
  'tuples-held': (each) => [
    `Sin soltar desde hace más de 10 minutos: ${many(each, 'tupla')} de ${each.subject}`,
    'Si el trabajador está colgado, termine su miembro. Sus tuplas vuelven entonces al espacio.',
  ],
  'destination-failing': ({ subject, example }) => [
    `No se puede conectar con el destino ${example} de ${subject}`,
    'Inícielo, o corrija la oferta. El aviso desaparece con la siguiente conexión que funcione.',
  ],
  'writes-waiting': (each) => [
    `Con confirmación, pero sin efecto: ${many(each, 'inicio o mensaje', 'inicios o mensajes')}`,
    'Inicie un miembro de la versión más reciente. Si ya hay uno, busque una ejecución con la misma clave que siga en su limpieza.',
  ],
  'writes-refused': (each) => [
    `Con rechazo tras la confirmación: ${many(each, 'inicio o mensaje', 'inicios o mensajes')}`,
    'Envíelos de nuevo si aún hacen falta, y quítelos de la lista.',
  ],
  'runs-failed': (each) => [
    `Con falla: ${many(each, 'ejecución', 'ejecuciones')} de ${each.subject}`,
    'Corrija la causa y reinténtelas, o elimínelas. Si no tienen retención, se conservan hasta entonces.',
  ],
}

function spanishPlaceOf({ onHost }: Problem): string {
  if (onHost === undefined) return ''
  const account = onHost.user === undefined ? 'la cuenta que ejecuta sus miembros' : `la cuenta ${onHost.user}`
  const quoted = onHost.commands.map((command) => `"${command}"`).join(' y después ')
  return ` En la máquina ${onHost.host}, con ${account}, ejecute ${quoted}.`
}

/** The view that tells more about a problem. */
export function placeOf({ kind, subject, example }: Problem): readonly [view: string, Parameters] | undefined {
  const [family = '', what] = kind.split('-')
  const at = (view: string, to: Parameters) => [view, { member: undefined, id: undefined, ...to }] as const
  if (family === 'runs')
    return at('work', { kind: 'runs', state: what, function: subject === 'an unknown function' ? undefined : subject })
  if (family === 'undos') return at('work', { kind: 'runs', function: subject, owing: 1 })
  if (family === 'steps') return at('work', { kind: 'runs', function: subject, id: example })
  if (family === 'queue' || family === 'schedule') return at('work', { kind: `${family}s`, id: subject })
  if (family === 'subscription' || family === 'messages') return at('work', { kind: 'topics', id: subject })
  if (family === 'alarm' || kind === 'objects-crashing') return at('work', { kind: 'objects', id: example })
  if (family === 'writes') return at('work', { kind: 'runs' })
  if (family === 'service') return at('services', { id: subject })
  if (family === 'deadlock') return at('waits', {})
  if (family === 'files') return at('files', {})
  if (family === 'host' || family === 'certificate') return at('hosts', {})
  return family === 'member' && what !== 'dead' ? at('system', { member: subject }) : undefined
}

export function ProblemList(): JSX.Element {
  return (
    <section class="problems" aria-label={t.problems}>
      <Answered answer={problems.value}>
        {({ problems: all, total, nowMs }) =>
          total === 0 ? (
            <p class="notice good">
              <Badge tone="good">{t.none}</Badge> <span class="quiet">{t.checked}</span>
            </p>
          ) : (
            <>
              {all.map((each) => (
                <Shown
                  key={`${each.kind} ${each.subject} ${/^(runs|steps|undos)-/.test(each.kind) || each.example}`}
                  problem={each}
                  nowMs={nowMs}
                />
              ))}
              {total > all.length && <p class="quiet">{t.more(number(total - all.length))}</p>}
            </>
          )
        }
      </Answered>
    </section>
  )
}

function Shown({ problem, nowMs }: { readonly problem: Problem; readonly nowMs: number }): JSX.Element {
  const { kind, severity, sinceMs, why, commands, example } = problem
  const [summary = problem.summary, next] = language === 'es' ? spanish[kind](problem) : []
  const tone = severity === 'error' ? 'bad' : 'warning'
  const place = placeOf(problem)
  const agoMs = Math.max(1_000, nowMs - (sinceMs ?? 0))
  return (
    <article class={`problem ${tone}`}>
      <p class="tools">
        <Badge tone={tone}>{t.severities[severity]}</Badge>
        <strong>
          {place === undefined ? (
            <Text>{summary}</Text>
          ) : (
            <Link view={place[0]} to={place[1]}>
              {summary}
            </Link>
          )}
        </strong>
        {sinceMs !== undefined && (
          <span class="quiet">{t.since(time(sinceMs), duration(agoMs - (agoMs % 1_000)))}</span>
        )}
      </p>
      <p>
        <Said>{why}</Said>{' '}
        {kind.startsWith('runs') && example !== undefined && (
          <Link view="work" to={{ kind: 'runs', id: example, member: undefined }}>
            {t.latest}
          </Link>
        )}
      </p>
      <details>
        <summary>{t.todo}</summary>
        <p lang={next === undefined ? 'en' : undefined}>
          <Text>{next === undefined ? problem.next : next + spanishPlaceOf(problem)}</Text>
        </p>
        {commands.map((command) => (
          <Copyable key={command}>{`npx ${command}`}</Copyable>
        ))}
      </details>
    </article>
  )
}
