/** The console's page: it exchanges the token of its link for a session, and draws the shell around the current view. */
import { type JSX, render } from 'preact'
import { useEffect, useErrorBoundary, useLayoutEffect, useRef } from 'preact/hooks'
import { addressOf, currentView, go, isCallId, parameter, selectionNames } from './page-address.ts'
import {
  connectionProblem,
  isRevealing,
  loginUrl,
  openSession,
  refresh,
  session,
  toggleRevealing,
  useQuery,
} from './api.ts'
import { Confirmations } from './change-button.tsx'
import { counted, language, number, words } from './page-language.ts'
import { Button, Empty, Problem, Text, visible } from './page-elements.tsx'
import { fetchTranslations } from './server-texts.ts'
import { views } from './view-menu.ts'
import { placeOf, problems } from './system/problem-list.tsx'
import './console.css'

const t = words(
  {
    views: 'Views',
    skip: 'Skip to the view',
    search: 'Run, path, function, tag or error',
    problems: (count: number) => counted(count, 'problem'),
    find: 'Find',
    readOnly: 'read only',
    viewer: 'viewer',
    operator: 'operator',
    reveal: 'Reveal hidden fields',
    hide: 'Hide them again',
    signedOut: 'You are not signed in, or may not use this console.',
    signIn: 'Sign in',
    selected: 'Selected:',
    member: 'member',
    call: 'call',
    id: 'id',
    clear: (what: string) => `${what}: clear the selection`,
    unreachable: 'The console does not answer. This is the last that the page saw; it keeps trying.',
    'console-closed': 'The console has left its system. This is the last that the page saw.',
    'session-absent':
      'This browser has no session, and each link works only once. Open the last link that the console has printed, or start another console.',
  },
  {
    views: 'Vistas',
    skip: 'Saltar a la vista',
    search: 'Ejecución, ruta, función, etiqueta o error',
    problems: (count) => counted(count, 'problema'),
    find: 'Buscar',
    readOnly: 'solo lectura',
    viewer: 'lector',
    operator: 'operador',
    reveal: 'Revelar campos ocultos',
    hide: 'Volver a ocultarlos',
    signedOut: 'No ha iniciado sesión, o no tiene acceso a esta consola.',
    signIn: 'Iniciar sesión',
    selected: 'Selección:',
    member: 'miembro',
    call: 'llamada',
    id: 'id',
    clear: (what: string) => `${what}: quitar de la selección`,
    unreachable: 'La consola no responde. Esto es lo último que vio la página, que lo sigue intentando.',
    'console-closed': 'La consola ha salido de su sistema. Esto es lo último que vio la página.',
    'session-absent':
      'Este navegador no tiene sesión, y cada enlace sirve una sola vez. Abra el último enlace que haya mostrado la consola, o inicie otra.',
  },
)

const retryMs = 1_000
const problemsPauseMs = 2_000

function Shell(): JSX.Element {
  const view = views.find(({ name }) => name === currentView()) ?? views[0]
  const main = useRef<HTMLElement>(null)
  useEffect(() => void (document.title = `${view.title} · Cardumen`), [view])
  const lastView = useRef(view)
  // A link inside a view disappears with it. The keyboard then continues at the top of the new view.
  useLayoutEffect(() => {
    if (lastView.current !== view && document.activeElement === document.body)
      main.current?.focus({ preventScroll: true })
    lastView.current = view
  }, [view])
  return (
    <>
      <header>
        <button type="button" class="skip" onClick={() => main.current?.focus()}>
          {t.skip}
        </button>
        <span class="brand">
          <img src="icon.svg" alt="" width={22} height={22} /> Cardumen
        </span>
        <Menu current={view.name} />
        <User />
        <Search />
      </header>
      <main ref={main} tabIndex={-1}>
        <div class="heading">
          <h1>{view.title}</h1>
          <Selection />
          {session.value?.allowsReveal && parameter('id') !== undefined && (
            <Button onClick={toggleRevealing}>{isRevealing() ? t.hide : t.reveal}</Button>
          )}
        </div>
        <div role="alert">
          {connectionProblem.value === 'session-absent' ? (
            <NoSession />
          ) : (
            connectionProblem.value !== undefined && <p class="notice warning">{t[connectionProblem.value]}</p>
          )}
        </div>
        {session.value !== undefined && <Guarded key={view.name} view={view} />}
        <Confirmations />
      </main>
    </>
  )
}

function User(): JSX.Element | undefined {
  const { user, role, allowsChanges } = session.value ?? {}
  const facts = [user, role && t[role], allowsChanges === false && role !== 'viewer' && t.readOnly].filter(Boolean)
  return facts.length === 0 ? undefined : <span class="quiet user">{visible(facts.join(' · '))}</span>
}

function NoSession(): JSX.Element {
  if (loginUrl.value === undefined) return <Empty command="npx cardumen console">{t['session-absent']}</Empty>
  return (
    <p class="notice warning">
      {t.signedOut} {loginUrl.value !== null && <a href={loginUrl.value}>{t.signIn}</a>}
    </p>
  )
}

/** The first view counts all problems, and each other those that it explains. */
function Menu({ current }: { readonly current: string }): JSX.Element {
  const answer = useQuery('problems', session.value && {}, problemsPauseMs)
  useLayoutEffect(() => void (problems.value = answer), [answer.result, answer.failure])
  return (
    <nav aria-label={t.views}>
      {views.map(({ name, title }) => {
        const own =
          answer.result?.problems.filter((each) => name === views[0].name || placeOf(each)?.[0] === name) ?? []
        const tone = own.some(({ severity }) => severity === 'error') ? 'bad' : 'warning'
        return (
          <a
            key={name}
            href={addressOf({}, name)}
            aria-current={name === current ? 'page' : undefined}
            aria-description={own.length > 0 ? t.problems(own.length) : undefined}
          >
            {title}
            {own.length > 0 && (
              <span class={`count ${tone}`} aria-hidden="true">
                {number(own.length)}
              </span>
            )}
          </a>
        )
      })}
    </nav>
  )
}

/** A view that throws leaves the others usable. */
function Guarded({ view: { Content } }: { readonly view: (typeof views)[number] }): JSX.Element {
  const [error] = useErrorBoundary(reportError) as readonly unknown[]
  if (error === undefined) return <Content />
  return <Problem failure={{ code: 'internal', message: String(error), executed: 'no' }} />
}

function Search(): JSX.Element {
  const field = useRef<HTMLInputElement>(null)
  const onSubmit = (event: Event): void => {
    event.preventDefault()
    const id = field.current?.value.trim()
    go({ id, kind: undefined }, isCallId(id) ? 'calls' : 'work')
  }
  return (
    <form role="search" onSubmit={onSubmit}>
      <input ref={field} type="search" aria-label={t.search} placeholder={t.search} />
      <button type="submit">{t.find}</button>
    </form>
  )
}

function Selection(): JSX.Element | undefined {
  const chosen = selectionNames.flatMap((name) => {
    const value = parameter(name)
    return value === undefined ? [] : [{ name, value, title: name === 'id' && isCallId(value) ? t.call : t[name] }]
  })
  if (chosen.length === 0) return undefined
  return (
    <p class="selection">
      <span class="quiet">{t.selected}</span>
      {chosen.map(({ name, value, title }) => (
        <a key={name} href={addressOf({ [name]: undefined })} aria-label={t.clear(`${title} ${visible(value)}`)}>
          {title} <Text>{value}</Text> <span aria-hidden="true">×</span>
        </a>
      ))}
    </p>
  )
}

/** The token is in the fragment, so it reaches no log of a proxy, and it is removed before it can be shared. */
function takeToken(): string | undefined {
  const [, token, rest = ''] = /^#token=([\w-]*)(.*)$/.exec(location.hash) ?? []
  if (token !== undefined) location.replace(`#${rest || '/'}`)
  return token
}

/** The views wait for this, so that no text changes its language after it was drawn. */
const translated = fetchTranslations().catch(() => undefined)

async function connect(token: string | undefined): Promise<void> {
  // A view that is already drawn has failed for want of a session.
  const isDrawn = session.peek() !== undefined
  await translated
  await openSession(token).then(isDrawn ? refresh : undefined, () => {
    if (connectionProblem.peek() !== 'session-absent') setTimeout(() => void connect(token), retryMs)
  })
}

document.documentElement.lang = language
// A new link for a page that is open changes only the fragment.
addEventListener('hashchange', () => {
  const token = takeToken()
  if (token !== undefined) void connect(token)
})
void connect(takeToken())
render(<Shell />, document.body.appendChild(document.createElement('div')))
