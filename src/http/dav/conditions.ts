/** What must hold before a request is executed: HTTP's conditions, WebDAV's `If` header, and the tokens of locks. */
import { hash } from 'node:crypto'
import type { Stat } from '../../files/storage/interface.ts'
import { Refusal } from '../http-failure.ts'
import { type Exchange, FailedCondition, headerOf } from './dav-exchange.ts'
import type { Lock, Locks } from './dav-lock-table.ts'
import { timeOfHttpDate } from './times.ts'
import { idOf, locate, type Resource, type Subtree } from './dav-tree.ts'
import { dav } from './dav-xml.ts'

/** Each list with a URL costs look-ups. */
const listsMax = 256

interface Test {
  readonly isNegated: boolean
  readonly token: string | undefined
  readonly etag: string | undefined
}

/** Holds if all of its tests do. Without a URL it is about the request's resource. */
interface List {
  readonly url: string | undefined
  readonly tests: readonly Test[]
}

/** Half of the digest, since some clients have little room for an `If` header. */
export function etagOf(stat: Stat | undefined): string | undefined {
  if (stat?.kind !== 'file') return undefined
  // The capability of an exported file names one version, also after a change that keeps its size and time.
  const digest = stat.digest ?? hash('sha256', `${idOf(stat)} ${stat.sizeBytes} ${stat.modifiedMs}`)
  return `"${digest.slice(0, 32)}"`
}

/**
 * Returns the current locks.
 * @throws Refusal 412 if a condition fails, 304 if a reader has the current version, 400.
 */
export async function checkConditions(exchange: Exchange, resource: Resource): Promise<Locks> {
  checkHttpConditions(exchange, resource.stat)
  const locks = await exchange.locks.read()
  const lists = listsOf(exchange)
  for (const { url, tests } of lists) {
    const names = url === undefined ? undefined : exchange.urls.namesOf(url)
    const about = url === undefined ? resource : names && (await locate(exchange.files, exchange.root, names))
    const holds = ({ token, etag }: Test): boolean =>
      about !== undefined &&
      (token === undefined ? etag === etagOf(about.stat) : locks.on(about).some((lock) => lock.token === token))
    if (tests.every((test) => holds(test) !== test.isNegated)) return locks
  }
  if (lists.length > 0) throw failed('If')
  return locks
}

/** Those of the locks that the request has shown the token of, and may use. */
export function heldOf<Each extends Lock>(exchange: Exchange, locks: readonly Each[]): readonly Each[] {
  if (locks.length === 0) return []
  const tokens = new Set(listsOf(exchange).flatMap(({ tests }) => tests.map(({ token }) => token)))
  return locks.filter(({ token, principal }) => tokens.has(token) && principal === exchange.principal)
}

/** One of several shared locks is enough. @throws Refusal 423. */
export function checkUnlocked(exchange: Exchange, locks: Locks, resource: Resource, subtree?: Subtree): void {
  const own = locks.on(resource)
  const deep = own.filter((lock) => lock.isDeep)
  const below = Map.groupBy(subtree === undefined ? [] : locks.within(subtree), (lock) => lock.target)
  const groups = [own, ...below.values().map((group) => [...group, ...deep])]
  if (groups.every((group) => group.length === 0 || heldOf(exchange, group).length > 0)) return
  const { names, stat } = own[0]?.root ?? resource
  const href = dav('href', exchange.urls.hrefOf(names, stat?.kind === 'folder'))
  throw new FailedCondition(423, dav('lock-token-submitted', href))
}

function checkHttpConditions(exchange: Exchange, stat: Stat | undefined): void {
  const isRead = exchange.request.method === 'GET' || exchange.request.method === 'HEAD'
  const matches = (tags: string): boolean =>
    stat !== undefined && tags.split(',').some((tag) => tag.trim() === '*' || tag.trim() === etagOf(stat))
  const [match, noneMatch] = [headerOf(exchange, 'if-match'), headerOf(exchange, 'if-none-match')]
  if (match === undefined ? secondsAfter(exchange, stat, 'if-unmodified-since') > 0 : !matches(match))
    throw failed(match === undefined ? 'If-Unmodified-Since' : 'If-Match')
  if (
    noneMatch === undefined
      ? isRead && secondsAfter(exchange, stat, 'if-modified-since') <= 0
      : matches(noneMatch.replaceAll('W/', ''))
  )
    throw isRead ? new Refusal(304, 'not-modified', 'The file has not changed.') : failed('If-None-Match')
}

/** How long after the header's date the file was changed. NaN, which fails every comparison, without one valid date. */
function secondsAfter({ request, clock }: Exchange, stat: Stat | undefined, header: string): number {
  const dateMs = timeOfHttpDate(request.headersDistinct[header]?.join() ?? '', clock.wallMs())
  return stat?.kind === 'file' && dateMs !== undefined ? Math.floor(stat.modifiedMs / 1_000) - dateMs / 1_000 : NaN
}

/** The npm package `webdav` sends a token as the whole of `If` or `Lock-Token`, without any brackets. */
export function bareTokenIn(exchange: Exchange, header: string): string | undefined {
  return /^urn:uuid:[\w-]+$/.exec(headerOf(exchange, header) ?? '')?.[0]
}

function listsOf(exchange: Exchange): readonly List[] {
  const header = headerOf(exchange, 'if')
  if (header === undefined) return []
  const token = bareTokenIn(exchange, 'if')
  if (token !== undefined) return [{ url: undefined, tests: [{ isNegated: false, token, etag: undefined }] }]
  const lists: List[] = []
  const listStart = /\s*(?:<([^<>]*)>\s*)?\(/y
  const test = /\s*(not\s*)?(?:<([^<>]*)>|\[([^\]]*)\])/iy
  const listEnd = /\s*\)/y
  let offset = 0
  const take = (pattern: RegExp): RegExpExecArray | null => {
    pattern.lastIndex = offset
    const found = pattern.exec(header)
    offset += found?.[0].length ?? 0
    return found
  }
  do {
    const start = take(listStart)
    const tests: Test[] = []
    for (let found = take(test); found !== null; found = take(test))
      tests.push({ isNegated: found[1] !== undefined, token: found[2], etag: found[3] })
    if (start === null || tests.length === 0 || take(listEnd) === null || lists.length === listsMax)
      throw new Refusal(400, 'header-invalid', `The header "If" is malformed, or has over ${listsMax} lists.`)
    lists.push({ url: start[1] ?? lists.at(-1)?.url, tests })
  } while (offset < header.length)
  return lists
}

export function failed(header: string): Refusal {
  return new Refusal(412, 'condition-failed', `The condition in "${header}" does not hold.`)
}
