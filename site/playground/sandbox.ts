/**
 * Runs a student's code, or code from a URL, apart from the page.
 *
 *     page ── port ──> frame without an origin ──> Worker
 *
 * The frame cannot reach the page or its storage, and its policy, which the Worker inherits, allows no request. The code
 * runs only in the Worker, so it cannot navigate the frame, and a loop ends with the frame. The code can forge an answer,
 * so each is checked here before the page shows it as text.
 */
import { checkedEvent } from '../../src/simulator/traces/trace-lines.ts'
import { graderPath } from './grader-messages.ts'
import { type Answer, departures, movesMax, offerKinds, searchMs } from './messages.ts'
import { fetchText, type Runner } from './runner.ts'
import { t } from './words.ts'

/** The time for an answer, beyond that of a search. */
const answerMs = 5_000
/** The grader stops a loop by a count, which also makes the code slower. */
const countedAnswerMs = 60_000
const answerLengthMax = 8_000_000
const listLengthMax = 10_000

const policy = `default-src 'none'; script-src 'unsafe-inline' 'unsafe-eval'; worker-src blob:`
/** Passes one answer on for each request, so that a Worker cannot flood the page. */
const relay = `onmessage = ({ source, data: script, ports: [port] }) => {
  if (source !== parent) return
  const worker = new Worker(URL.createObjectURL(new Blob([script], { type: 'text/javascript' })))
  let isAsked = true
  port.onmessage = ({ data }) => { isAsked = true; worker.postMessage(data) }
  worker.onerror = () => worker.onmessage({})
  worker.onmessage = ({ data }) => {
    if (!isAsked) return worker.terminate()
    isAsked = false
    port.postMessage(typeof data === 'string' && data.length <= ${answerLengthMax} ? data : '')
  }
}`

export interface Sandbox {
  /** One request at a time. Returns the Worker's text, or undefined if the time runs out or the sandbox closes. */
  ask(request: object, limitMs: number): Promise<string | undefined>
  close(): void
}

export async function openSandboxedRunner(path: string): Promise<Runner> {
  const sandbox = await openSandbox(path)
  return {
    async ask(request) {
      const limitMs =
        (path === graderPath ? countedAnswerMs : answerMs) + (request.action?.kind === 'search' ? searchMs : 0)
      const json = await sandbox.ask(request, limitMs)
      if (json === undefined) throw new Error(t.loops(limitMs / 1_000))
      return checkedAnswer(json)
    },
    close: () => sandbox.close(),
  }
}

/** @param path - that of the Worker's script. */
export async function openSandbox(path: string): Promise<Sandbox> {
  const script = await fetchText(path)
  const frame = document.createElement('iframe')
  frame.hidden = true
  frame.sandbox.add('allow-scripts')
  frame.srcdoc = `<meta http-equiv="Content-Security-Policy" content="${policy}"><script>${relay}</script>`
  const { port1: port, port2 } = new MessageChannel()
  frame.onload = () => frame.contentWindow?.postMessage(script, '*', [port2])
  document.body.append(frame)
  await new Promise((resolve) => (port.onmessage = resolve))
  let settle: ((json?: string) => void) | undefined
  port.onmessage = ({ data }: MessageEvent<string>) => settle?.(data)
  return {
    ask: (request, limitMs) =>
      new Promise((resolve) => {
        const timer = setTimeout(() => settle?.(), limitMs)
        settle = (json) => {
          clearTimeout(timer)
          resolve(json)
        }
        port.postMessage(request)
      }),
    close() {
      settle?.()
      frame.remove()
    },
  }
}

/** Returns a copy with only the known fields, or throws. */
type Check = (value: unknown) => unknown

const text = is((value) => typeof value === 'string')
const count = is(Number.isSafeInteger)
const flag = is((value) => typeof value === 'boolean')
const move = is((value) => typeof value === 'string' && /^[a-z][\d._]{1,200}$/.test(value))
const offers = listOf(shaped({ move, kind: oneOf(offerKinds), what: text, drawn: text }))
const fields = listOf(shaped({ name: text, value: text, before: optional(text) }))
const view = shaped({
  moves: listOf(move, movesMax),
  settings: listOf(shaped({ name: text, value: text, values: listOf(text) })),
  members: listOf(shaped({ name: text, life: count, isUp: flag, fields, records: listOf(text), offers })),
  flights: listOf(shaped({ from: text, to: text, what: text, offers })),
  events: listOf(checkedEvent),
  departures: listOf(oneOf(departures)),
  isAtRest: flag,
  violation: optional(text),
  blocked: optional(text),
  search: optional(shaped({ verdict: oneOf(['violated', 'holds', 'bounded']), states: count })),
})

function checkedAnswer(json: string): Answer {
  try {
    const value = JSON.parse(json) as object
    return ('error' in value ? shaped({ error: text }) : view)(value) as Answer
  } catch {
    return { error: t.unreadable }
  }
}

function is(isRight: (value: unknown) => boolean): Check {
  return (value) => {
    if (isRight(value)) return value
    throw new TypeError('The answer has another shape.')
  }
}

function oneOf(values: readonly unknown[]): Check {
  return is((value) => values.includes(value))
}

function optional(check: Check): Check {
  return (value) => (value === undefined ? undefined : check(value))
}

function listOf(check: Check, lengthMax = listLengthMax): Check {
  const list = is((value) => Array.isArray(value) && value.length <= lengthMax)
  return (value) => (list(value) as readonly unknown[]).map((each) => check(each))
}

function shaped(checks: Readonly<Record<string, Check>>): Check {
  return (value) =>
    Object.fromEntries(Object.entries(checks).map(([name, check]) => [name, check(Reflect.get(value as object, name))]))
}
