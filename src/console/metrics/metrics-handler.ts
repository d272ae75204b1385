/**
 * `/metrics`, `/livez` and `/readyz` as a handler for `node:http`.
 *
 * Scrapers and probes have no session, so only `Host` is checked. That stops a web page that makes its own name resolve
 * to this server; a request for a bare IP address cannot be such a page's.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { checkOptionNames } from '../../base/option-checks.ts'
import { messageOf } from '../../base/thrown.ts'
import { Refusal } from '../../http/http-failure.ts'
import { dropUnreadBody } from '../../http/request-body.ts'
import { acceptedHosts, checkHost } from '../../http/request-source.ts'
import type { Member } from '../../kernel/member.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import { Readings } from '../../core/members/metrics/inspect.ts'
import type { System } from '../../system/system.ts'
import { Surveyor } from '../../admin/problems/problem-survey.ts'
import { contentTypes, formatFor, metricsTextOf } from './open-metrics.ts'
import { readSystemFacts } from './system-families.ts'

/** The options of the handler for metrics. */
export interface MetricsOptions {
  /** Host names, without a port, under which it answers. `localhost` and IP addresses are always accepted. */
  readonly hosts?: readonly string[] | undefined
}

/** @param next - gets the requests for other paths. Without it, they are answered with 404. */
export type MetricsHandler = (request: IncomingMessage, response: ServerResponse, next?: () => void) => void

type Answer = readonly [status: number, text: string, type?: string]

type Route = (request: IncomingMessage) => Promise<Answer>

const engineAnswerMsMax = 2_000

/** @throws CardumenError `option-invalid`. */
export function metricsHandler(system: System, options: MetricsOptions = {}): MetricsHandler {
  checkOptionNames('metricsHandler', options, ['hosts'])
  const names = acceptedHosts(options.hosts ?? [])
  const reader = system.memberships.perMember(({ member }) => {
    const readings = new Readings(member, { isRecorded: false })
    const surveyor = new Surveyor(system.stateFolder, system)
    return shared(() => Promise.all([readings.all(), readSystemFacts(system, surveyor)]))
  })
  const metrics: Route = async ({ headers }) => {
    const format = formatFor(headers.accept)
    return [200, metricsTextOf(...(await reader()()), format), contentTypes[format]]
  }
  const whileLive =
    (answer: Route): Route =>
    async (request) => {
      const { endError } = system.internals.member
      return endError === undefined ? await answer(request) : [503, `${endError.message}\n`]
    }
  const routes = new Map([
    ['/metrics', whileLive(metrics)],
    ['/livez', whileLive(async () => [200, 'ok\n'])],
    ['/readyz', whileLive(shared(() => readinessOf(system.internals.member)))],
  ])
  const answerTo = async (request: IncomingMessage, route?: Route): Promise<Answer> => {
    checkHost(request, names)
    if (route === undefined) return [404, `Only ${[...routes.keys()].join(', ')} are here.\n`]
    return request.method === 'GET' || request.method === 'HEAD' ? await route(request) : [405, 'Use GET.\n']
  }
  return (request, response, next) => {
    const route = routes.get(request.url?.split('?')[0] ?? '')
    if (route === undefined && next !== undefined) return next()
    dropUnreadBody(request, response)
    void answerTo(request, route)
      .catch((error: unknown): Answer => [error instanceof Refusal ? error.status : 500, `${messageOf(error)}\n`])
      .then((answer) => send(response, answer))
  }
}

async function readinessOf(member: Member): Promise<Answer> {
  if (member.isClosing) return [503, 'This member is leaving.\n']
  const read = member.engine.get('root').then(
    () => true,
    () => false,
  )
  if (!(await settlesWithin(member.clock, engineAnswerMsMax, read)) || !(await read))
    return [503, 'The engine does not answer.\n']
  return member.ownership.isHeld() ? [200, 'ok\n'] : [503, 'This member could not renew its lease in time.\n']
}

/** Requests that overlap get the same answer, so a flood of them does not reach the members. */
function shared<Result>(work: () => Promise<Result>): () => Promise<Result> {
  let running: Promise<Result> | undefined
  return () => (running ??= work().finally(() => (running = undefined)))
}

function send(response: ServerResponse, [status, text, type = 'text/plain; charset=utf-8']: Answer): void {
  // The user's server may have answered meanwhile, after a timeout of its own.
  if (response.headersSent) return
  const headers = { 'content-type': type, 'cache-control': 'no-store', 'x-content-type-options': 'nosniff' }
  response.writeHead(status, { ...headers, ...(status === 405 && { allow: 'GET, HEAD' }) }).end(text)
}
