/**
 * Asks the console's server. The types of inputs and results are those of its operations.
 *
 * Views poll, and only while they are visible. So a page holds no connection, and a hidden one costs nothing.
 */
import { computed, signal } from '@preact/signals'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { Session } from '../console-handler.ts'
import type { Failure } from '../../http/http-failure.ts'
import type { Operations } from '../all-operations.ts'
import { beginAt, currentView, parameter } from './page-address.ts'

export type InputOf<Name extends keyof Operations> = Parameters<Operations[Name]['run']>[0]
export type ResultOf<Name extends keyof Operations> = Awaited<ReturnType<Operations[Name]['run']>>

export interface Answer<Result> {
  /** The last result for this input. It stays while later requests fail. */
  readonly result?: Result | undefined
  readonly failure?: Failure | undefined
}

/** `lead` is a sentence in the page's language. The rest is English. */
export type ShownFailure = Failure & { readonly lead?: string }

export class RequestFailed extends Error {
  readonly failure: ShownFailure

  constructor(failure: ShownFailure) {
    super(failure.message)
    this.failure = failure
  }
}

export const session = signal<Session | undefined>(undefined)
/** A failure that concerns the whole page. The shell shows it, so views do not. */
export const connectionProblem = signal<'unreachable' | 'session-absent' | 'console-closed' | undefined>(undefined)
/** Set if the program's own login has refused this browser: its page, or null if it has named none. */
export const loginUrl = signal<string | null | undefined>(undefined)
const revealedPlace = signal<string | undefined>(undefined)
const changesMade = signal(0)
const silenceMsMax = 4_000
let openRequests = 0
let silence: ReturnType<typeof setTimeout> | undefined

const place = computed(() => JSON.stringify([currentView(), parameter('id')]))
// Fields are hidden again as soon as the operator turns to something else.
place.subscribe(() => (revealedPlace.value = undefined))

export function isRevealing(): boolean {
  return revealedPlace.value === place.value
}

export function toggleRevealing(): void {
  revealedPlace.value = isRevealing() ? undefined : place.value
  refresh()
}

export async function openSession(token: string | undefined): Promise<void> {
  const opened = (await post('session', { token })) as Session
  beginAt(opened.firstView)
  session.value = opened
}

/** @throws RequestFailed */
export async function ask<Name extends keyof Operations>(
  name: Name,
  input: InputOf<Name>,
  signal?: AbortSignal,
): Promise<ResultOf<Name>> {
  return (await post(name, input, signal)) as ResultOf<Name>
}

/** Makes all queries on the page ask again. */
export function refresh(): void {
  changesMade.value++
}

/**
 * Asks now, and again `pauseMs` after each answer. `Infinity` asks only again after `refresh`.
 * @param input - undefined asks nothing.
 */
export function useQuery<Name extends keyof Operations>(
  name: Name,
  input: InputOf<Name> | undefined,
  pauseMs = 1_000,
): Answer<ResultOf<Name>> {
  const key = JSON.stringify([name, input])
  const [answer, setAnswer] = useState<Answer<ResultOf<Name>> & { readonly key?: string }>({})
  // A plain effect would ask only after the browser has drawn the empty view.
  useLayoutEffect(() => {
    if (input === undefined) return undefined
    const left = new AbortController()
    let timer: ReturnType<typeof setTimeout> | undefined
    const poll = async (isFirst: boolean): Promise<void> => {
      try {
        if (isFirst || !document.hidden) setAnswer({ key, result: await ask(name, input, left.signal) })
      } catch (error) {
        if (left.signal.aborted) return
        const failure = connectionProblem.peek() === undefined ? failureOf(error) : undefined
        setAnswer((before) => ({ key, result: before.key === key ? before.result : undefined, failure }))
      }
      if (!left.signal.aborted && pauseMs < Infinity) timer = setTimeout(() => void poll(false), pauseMs)
    }
    void poll(true)
    return () => {
      left.abort()
      clearTimeout(timer)
    }
  }, [key, pauseMs, changesMade.value])
  return answer.key === key ? answer : {}
}

/**
 * Keeps the last answer until that for a new input arrives, so that a list and its focus stay while its filter changes.
 * @param subject - the answer about another subject is not kept.
 */
export function useSteady<Result>(answer: Answer<Result>, subject?: string): Answer<Result> {
  const last = useRef({ answer, subject })
  if (answer.result !== undefined || answer.failure !== undefined || last.current.subject !== subject)
    last.current = { answer, subject }
  return last.current.answer
}

export function failureOf(error: unknown): Failure {
  if (error instanceof RequestFailed) return error.failure
  return { code: 'unreachable', message: String(error), executed: 'unknown' }
}

/**
 * A stopped process or a cut network neither answers nor refuses. One slow request proves nothing while others are answered,
 * so the time counts from the last answer, or from the first request after it.
 */
function watchSilence(): void {
  silence ??= setTimeout(() => {
    silence = undefined
    connectionProblem.value ??= 'unreachable'
  }, silenceMsMax)
}

function restartSilence(): void {
  clearTimeout(silence)
  silence = undefined
  if (openRequests > 0) watchSilence()
}

async function post(name: string, input: unknown, signal: AbortSignal | null = null): Promise<unknown> {
  let response: Response
  let body: unknown
  openRequests++
  watchSilence()
  try {
    const headers = { 'content-type': 'application/json' }
    response = await fetch(`api/${name}${isRevealing() ? '?reveal' : ''}`, {
      method: 'POST',
      headers,
      body: JSON.stringify(input),
      signal,
    })
    body = await response.json()
  } catch (error) {
    if (signal?.aborted !== true) connectionProblem.value = 'unreachable'
    throw error
  } finally {
    if (--openRequests === 0) restartSilence()
  }
  restartSilence()
  const code = response.ok ? undefined : (body as Failure).code
  connectionProblem.value = code === 'session-absent' || code === 'console-closed' ? code : undefined
  if (code === 'session-absent') loginUrl.value = (body as { readonly loginUrl?: string | null }).loginUrl
  if (!response.ok) throw new RequestFailed(body as Failure)
  return body
}
