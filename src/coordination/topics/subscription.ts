/** Inspects and steers subscriptions. It works on their rows, so no consumer has to be running. */
import { checkInstant } from '../../base/option-checks.ts'
import { CardumenError, invalidOption, isCardumenError } from '../../base/cardumen-error.ts'
import { decode } from '../../base/codec/codec.ts'
import type { Signal } from '../../base/signal.ts'
import { attempt } from '../../base/thrown.ts'
import { asRead, entriesOf, pagesOf } from '../../kernel/engine-rows.ts'
import type { Member } from '../../kernel/member.ts'
import type { Engine } from '../../platform/engine.ts'
import { request, type RequestOptions, checkRequestOptions, type WriteGuard } from '../../core/store/engine-request.ts'
import { decodeRow, pathOf } from '../../core/store/row-formats.ts'
import type { Discarded, Discarding } from '../../core/members/discard-report.ts'
import { countsOf, type Cursor, cursorAt, openMax, prune, reopen, roomIn } from './cursor.ts'
import { describeSubscription } from './description.ts'
import { FailedPages, removeStalePages } from './failed-pages.ts'
import type { FailedMessage, Subscription, SubscriptionDescription } from './interface.ts'
import { drawToken, type Log } from './topic-log.ts'
import {
  cursorOf,
  encodeCursor,
  type Head,
  headPrefix,
  prefixOf,
  type Row,
  type LogSegment,
  subscriptionKeyOf,
} from './rows.ts'

type Use = 'observe' | 'steer'

export interface ListedTopic {
  readonly path: string
  readonly published: number
  readonly kept: number
  readonly retentionMs: number
  readonly subscriptions: readonly SubscriptionDescription[]
}

export class SubscriptionClient implements Subscription {
  readonly #member: Member
  readonly #name: string
  readonly #open: (use: Use, signal: Signal) => Promise<Log>

  constructor(member: Member, name: string, open: (use: Use, signal: Signal) => Promise<Log>) {
    this.#member = member
    this.#name = name
    this.#open = open
  }

  describe(options?: RequestOptions): Promise<SubscriptionDescription> {
    return this.#request('describe', 'observe', options, async (log) =>
      describeSubscription(this.#member, log, this.#name, await this.#read(log)),
    )
  }

  pause(options?: RequestOptions): Promise<void> {
    return this.#change('pause', options, (cursor) => ({ ...cursor, isPaused: true }))
  }

  resume(options?: RequestOptions): Promise<void> {
    return this.#change('resume', options, (cursor) => ({ ...cursor, isPaused: false }))
  }

  async replay(fromMs: number, options?: RequestOptions): Promise<void> {
    checkInstant('fromMs', fromMs)
    const round = drawToken(this.#member)
    await this.#change('replay', options, async (cursor, log) =>
      cursor.round === round ? cursor : { ...cursorAt(await log.numberAt(fromMs), round), isPaused: cursor.isPaused },
    )
    await this.#request('replay', 'steer', options, (log) => removeStalePages(this.#member.engine, log.id, this.#name))
  }

  async *failed(options?: RequestOptions): AsyncGenerator<FailedMessage> {
    const { log, cursor } = await this.#request('failed', 'observe', options, async (log) => ({
      log,
      cursor: await this.#read(log),
    }))
    const ask = <Answer>(work: () => Promise<Answer>): Promise<Answer> =>
      request(this.#member, { ...options, subject: 'failed' }, work)
    const list: Engine['list'] = (prefix, range) => ask(() => this.#member.engine.list(prefix, range))
    let segment: LogSegment | undefined
    for await (const { number, attempts, reason } of new FailedPages({ list }, log.id, this.#name, cursor).messages()) {
      if (number >= log.head.first && segment?.messages[number - segment.first] === undefined)
        [segment] = await ask(() => log.segmentsFrom(number, 1))
      const [key = '', bytes] = segment?.messages[number - segment.first] ?? []
      // A missing message is damaged, unless a fresh head shows that it has just expired.
      if (bytes === undefined && number >= log.head.first) await ask(() => log.row.read())
      if (number < log.head.first) continue
      const value = bytes && attempt(() => decode(bytes))
      const publishedAtMs = segment?.atMs ?? log.head.atMs
      yield {
        number,
        key: key === '' ? undefined : key,
        value,
        publishedAtMs,
        attempts,
        ...(reason !== undefined && { reason }),
      }
    }
  }

  async retry(number: number | 'all', options?: RequestOptions): Promise<number> {
    checkNumber('retry', number)
    // An attempt whose answer was lost may have found more than its repetition.
    let count = 0
    await this.#change('retry', options, async (cursor, _, pages) => {
      if (number === 'all') count = Math.max(count, pages.retryAll())
      else {
        const messages = await pages.take(number)
        if (messages.length > 0 && roomIn(cursor) < -openMax) {
          const hint = 'Let a consumer handle them first, or retry "all".'
          throw new CardumenError('capacity-reached', 'Too many retried messages wait for a consumer.', { hint })
        }
        reopen(cursor, messages)
        count = Math.max(count, messages.length)
      }
      return cursor
    })
    return count
  }

  async cancel(number: number | 'all', options?: RequestOptions): Promise<number> {
    checkNumber('cancel', number)
    let count = 0
    let hasMore = true
    while (hasMore) {
      // Includes the messages cancelled by an attempt whose answer was lost.
      const cancelled = new Set<number>()
      await this.#change('cancel', options, async (cursor, _, pages) => {
        for (const message of await (number === 'all' ? pages.takeSome() : pages.take(number)))
          cancelled.add(message.number)
        hasMore = number === 'all' && cursor.pages.failed > 0 && cancelled.size > 0
        return cursor
      })
      count += cancelled.size
    }
    return count
  }

  async remove(options?: RequestOptions): Promise<void> {
    await this.#request('remove', 'steer', options, async (log, progress) => {
      await progress.transact({ then: [{ kind: 'delete', key: log.subscriptionRow(this.#name).key }] })
      await removeStalePages(this.#member.engine, log.id, this.#name)
    })
  }

  async #read(log: Log): Promise<Cursor> {
    return existingCursor(log, this.#name, await log.subscriptionRow(this.#name).read())
  }

  #change(
    subject: string,
    options: RequestOptions | undefined,
    change: (cursor: Cursor, log: Log, pages: FailedPages) => Cursor | Promise<Cursor>,
  ): Promise<void> {
    return this.#request(subject, 'steer', options, (log, progress) =>
      log.subscriptionRow(this.#name).update(async (row) => {
        const cursor = existingCursor(log, this.#name, row)
        prune(cursor, log.head.first)
        const pages = new FailedPages(this.#member.engine, log.id, this.#name, cursor)
        return { result: undefined, value: encodeCursor(await change(cursor, log, pages)), also: pages.operations }
      }, progress),
    )
  }

  async #request<Result>(
    subject: string,
    use: Use,
    options: RequestOptions | undefined,
    work: (log: Log, progress: WriteGuard) => Promise<Result>,
  ): Promise<Result> {
    checkRequestOptions(`subscription.${subject}`, options)
    return await request(this.#member, { ...options, subject }, async (progress) => {
      const log = await this.#open(use, progress.signal)
      await log.row.read()
      return await work(log, progress)
    })
  }
}

/** All topics, or the one with this id. */
export async function* listTopics(member: Member, id = ''): AsyncGenerator<ListedTopic> {
  const { engine } = member
  for await (const heads of pagesOf(engine, headPrefix + id))
    for (const head of heads.entries) {
      const stored = attempt(() => decodeRow(head) as Head)
      if (stored === undefined) {
        yield { path: pathOf(head), published: 0, kept: 0, retentionMs: 0, subscriptions: [] }
        continue
      }
      const topic = { id: head.key.slice(headPrefix.length, -1), head: stored }
      const { path, first, next, retentionMs } = topic.head
      const prefix = prefixOf('subscription', topic.id)
      const subscriptions: SubscriptionDescription[] = []
      for await (const { entries } of pagesOf(engine, prefix))
        for (const row of entries) {
          const name = row.key.slice(prefix.length, -1)
          try {
            subscriptions.push(await describeSubscription(member, topic, name, cursorOf(row)))
          } catch (error) {
            if (!isCardumenError(error, 'state-damaged')) throw error
            const problem = `Its row ${row.key} is damaged: remove the subscription, or restore a backup.`
            subscriptions.push({ name, isPaused: false, waiting: 0, running: 0, failed: 0, expired: 0, problem })
          }
        }
      yield { path, published: next - 1, kept: next - first, retentionMs, subscriptions }
    }
}

export function existingCursor({ path }: Log, name: string, row: Row | undefined): Cursor {
  if (row !== undefined) return cursorOf(row)
  throw new CardumenError(
    'subscription-unknown',
    `${path} has no subscription "${name}": it was removed, or no consumer has used it yet.`,
    {
      hint: '"cardumen work topics PATH" lists the subscriptions.',
    },
  )
}

function checkNumber(subject: string, number: number | 'all'): void {
  if (number !== 'all' && !(Number.isSafeInteger(number) && number > 0))
    throw invalidOption(`The argument of ${subject}`, number, 'the number of a failed message, or "all"')
}

/** Moves every subscription to the end of its topic, past its failed messages too. A new round ends all holds. */
export async function* discardMessages(member: Member, isDryRun: boolean): Discarding {
  const { engine } = member
  const discard = async (id: string, name: string): Promise<Discarded[]> => {
    const key = subscriptionKeyOf(id, name)
    const [row, stored] = await Promise.all([engine.get(key), engine.get(prefixOf('head', id))])
    const head = stored && attempt(() => decodeRow(stored) as Head)
    const cursor = row && attempt(() => cursorOf(row))
    if (head === undefined || cursor === undefined) return []
    prune(cursor, head.first)
    const { waiting, running, failed } = countsOf(cursor, head.next)
    const count = waiting + running + failed
    if (count > 0 && !isDryRun) {
      const value = encodeCursor({ ...cursorAt(head.next, drawToken(member)), isPaused: cursor.isPaused })
      const written = await engine.transact({ conditions: [asRead(key, row)], then: [{ kind: 'put', key, value }] })
      if (!written.succeeded) return await discard(id, name)
    }
    if (!isDryRun) await removeStalePages(engine, id, name)
    return count === 0 ? [] : [{ kind: 'messages', name: `${head.path} ${name}`, count }]
  }
  for await (const head of entriesOf(engine, headPrefix)) {
    const id = head.key.slice(headPrefix.length, -1)
    const prefix = prefixOf('subscription', id)
    for await (const { entries } of pagesOf(engine, prefix))
      yield (await Promise.all(entries.map(({ key }) => discard(id, key.slice(prefix.length, -1))))).flat()
  }
}
