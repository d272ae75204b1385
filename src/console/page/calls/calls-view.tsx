/** The view Calls: the calls between members as they happen, and one of them from end to end. */
import type { JSX } from 'preact'
import { useMemo, useRef, useState } from 'preact/hooks'
import type { SeenCall } from '../../calls/call-window.ts'
import type { TraceEvent } from '../../../platform/trace.ts'
import { adjust, go, isCallId, parameter } from '../page-address.ts'
import { counted, number, terms, words } from '../page-language.ts'
import { saveFile } from '../download-button.tsx'
import { Answered, Badge, Button, Empty } from '../page-elements.tsx'
import { SpaceTime } from '../space-time/space-time-picture.tsx'
import { CallDetails } from './call-details.tsx'
import { callOf, eventsOf, traceOf } from './call-events.ts'
import { CallList } from './call-list.tsx'
import { type LiveCalls, useLiveCalls } from './live-calls.ts'
import { isSystemCall } from './system-calls.ts'
import './calls.css'

const t = words(
  {
    pause: 'Pause',
    live: 'live',
    save: 'Save as a trace',
    picture: 'Calls between members',
    watched: (count: number) => `Watching ${counted(count, 'member')}.`,
    whole: 'No call is thinned away.',
    system: 'Show the system’s own calls',
    onlySystem: 'So far there are only the system’s own calls, such as those that look up names or start runs.',
    thinned: (oneIn: string) =>
      `Thinned: 1 in ${oneIn} calls of the busiest member is shown, plus failed and slow ones.`,
    none: 'Calls between members appear here as they happen, while this view is open. Make one:',
    noneOfMember: 'The selected member has made or served no call since this view was opened.',
    noMember: 'Calls between members appear here as they happen, but no member is running. Start some:',
    gone: 'The selected call is not among those that the console still keeps.',
  },
  {
    pause: 'Pausar',
    live: 'en vivo',
    save: 'Guardar como traza',
    picture: 'Llamadas entre miembros',
    watched: (count: number) => `Observando ${counted(count, 'miembro')}.`,
    whole: 'No se omite ninguna llamada por muestreo.',
    system: 'Mostrar las llamadas del propio sistema',
    onlySystem: 'Por ahora solo hay llamadas del propio sistema, como las que buscan nombres o inician ejecuciones.',
    thinned: (oneIn: string) =>
      `Muestreo: se ve 1 de cada ${oneIn} llamadas del miembro más ocupado, además de las fallidas y las lentas.`,
    none: 'Las llamadas entre miembros aparecen aquí según ocurren, mientras esta vista está abierta. Haga una:',
    noneOfMember: 'El miembro seleccionado no ha hecho ni atendido ninguna llamada desde que se abrió esta vista.',
    noMember:
      'Las llamadas entre miembros aparecen aquí según ocurren, pero no hay ningún miembro en marcha. Inicie algunos:',
    gone: 'La llamada seleccionada no está entre las que la consola aún conserva.',
  },
)

export function CallsView(): JSX.Element {
  const isPaused = parameter('paused') !== undefined
  return <Answered answer={useLiveCalls(isPaused)}>{(live) => <Calls live={live} isPaused={isPaused} />}</Answered>
}

function Calls({ live, isPaused }: { readonly live: LiveCalls; readonly isPaused: boolean }): JSX.Element {
  const { watched, oneIn, ends } = live
  const [member, id] = [parameter('member'), parameter('id')]
  const showsSystem = parameter('system') !== undefined
  const { calls, systemCount } = useMemo(() => {
    const all = live.calls.filter((call) => member === undefined || concerns(call, member))
    const own = all.filter((call) => !isSystemCall(call))
    return { calls: showsSystem ? all : own, systemCount: all.length - own.length }
  }, [live.calls, member, showsSystem])
  const events = useMemo(() => traceOf(calls, ends), [calls, ends])
  const [picked, setPicked] = useState<TraceEvent>()
  const listed = useRef<readonly SeenCall[]>([])
  const call = useSelectedCall(live.calls, id, [picked && callOf(picked), ...listed.current])
  const step = picked !== undefined && callOf(picked)?.id === id ? picked : call && eventsOf(call)[0]
  const onSelect = (event: TraceEvent): void => {
    setPicked(event)
    adjust({ id: callOf(event)?.id })
  }
  return (
    <div class="calls">
      <div class="tools">
        <Button onClick={() => go({ paused: isPaused ? undefined : 1 })}>{isPaused ? terms.resume : t.pause}</Button>
        <button type="button" disabled={events.length === 0} onClick={() => save(events)}>
          {t.save}
        </button>
        <label>
          <input type="checkbox" checked={showsSystem} onChange={() => go({ system: showsSystem ? undefined : 1 })} />
          {t.system} ({number(systemCount)})
        </label>
        <Badge tone={isPaused ? 'quiet' : 'busy'}>{isPaused ? terms.paused : t.live}</Badge>
        <span class="quiet">{t.watched(watched)}</span>
        {oneIn > 1 ? <strong>{t.thinned(number(oneIn))}</strong> : <span class="quiet">{t.whole}</span>}
      </div>
      {call === undefined && isCallId(id) && <p class="notice">{t.gone}</p>}
      {events.length === 0 ? (
        <NoCalls hasMembers={watched > 0} isFiltered={member !== undefined} hasHidden={systemCount > 0} />
      ) : (
        <div class="beside">
          <SpaceTime key={member} isLive {...{ events, member, onSelect }} selected={step} label={t.picture} />
          <div>
            {call !== undefined && <CallDetails call={call} />}
            <CallList calls={calls} shown={listed} selectedId={id} />
          </div>
        </div>
      )}
    </div>
  )
}

function NoCalls(props: {
  readonly hasMembers: boolean
  readonly isFiltered: boolean
  readonly hasHidden: boolean
}): JSX.Element {
  if (props.hasHidden) return <Empty>{t.onlySystem}</Empty>
  if (props.isFiltered) return <Empty>{t.noneOfMember}</Empty>
  if (props.hasMembers) return <Empty command="npx cardumen ls /">{t.none}</Empty>
  return <Empty command="npx cardumen up">{t.noMember}</Empty>
}

/** The selected call stays when the window moves on. A picture or a list that stands still can offer an older one. */
function useSelectedCall(
  calls: readonly SeenCall[],
  id: string | undefined,
  offered: readonly (SeenCall | undefined)[],
): SeenCall | undefined {
  const kept = useRef<SeenCall>(undefined)
  if (id === undefined) return undefined
  kept.current = [...calls, kept.current, ...offered].find((call) => call?.id === id)
  return kept.current
}

function concerns({ caller, server }: SeenCall, member: string): boolean {
  return caller.startsWith(`${member}#`) || server?.startsWith(`${member}#`) === true
}

/** In the format of `cardumen trace`. */
function save(events: readonly TraceEvent[]): void {
  saveFile(
    'calls.jsonl',
    events.map((event) => `${JSON.stringify(event)}\n`),
  )
}
