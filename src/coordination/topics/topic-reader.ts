/** Reads a topic in order, from a position that only the reader knows. It stores nothing, and acknowledges nothing. */
import { CardumenError, invalidOption } from '../../base/cardumen-error.ts'
import { forwardAbort, type Signal, signalSource, type SignalSource } from '../../base/signal.ts'
import { anyOutage } from '../../base/temporary-errors.ts'
import { messageOf } from '../../base/thrown.ts'
import { Wakeup } from '../../base/wakeup.ts'
import type { Member } from '../../kernel/member.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import { outputOf, untilStopped } from './consumer.ts'
import { idleMsMax } from './feed.ts'
import type { ReadTopicOptions, Topic, TopicMessage } from './interface.ts'
import type { Log } from './topic-log.ts'

export interface ReaderParts {
  readonly member: Member
  /** Aborts when the system has closed. */
  readonly closed: Signal
  /** Checks the right to read. */
  open(signal: Signal): Promise<Log>
  /** Told the number after which the reader would have to continue: at its start, and with each message. */
  readonly onPosition?: ((after: number) => void) | undefined
}

export function readTopic<Output>(
  parts: ReaderParts,
  topic: Topic<unknown, Output>,
  options: ReadTopicOptions,
): AsyncGenerator<TopicMessage<Output>, void> {
  // "Now" is the time of the call, not that of the first iteration.
  const start = untilStopped(parts.member.clock, options.signal ?? parts.closed, async () => {
    const log = await parts.open(options.signal ?? parts.closed)
    await log.row.read()
    parts.onPosition?.(options.after ?? log.head.next - 1)
    return { log, head: log.head }
  })
  start.catch(() => undefined)
  return (async function* () {
    const stopper = signalSource()
    for (const signal of [options.signal, parts.closed]) forwardAbort(signal, stopper)
    try {
      const { log, head } = (await start) ?? {}
      if (log === undefined || head === undefined) return
      const { after = head.next - 1 } = options
      if (after >= head.next)
        throw invalidOption('after', after, `at most ${head.next - 1}, the number of the last message of ${log.path}`)
      yield* messagesOf(parts, log, topic, after === 0 ? head.first : after + 1, stopper, options)
    } catch (error) {
      if (!stopper.signal.aborted) throw error
      parts.member.background.report('stop reading a topic', error, [...anyOutage, 'object-unknown'])
    } finally {
      stopper.abort()
    }
  })()
}

async function* messagesOf<Output>(
  parts: ReaderParts,
  log: Log,
  topic: Topic<unknown, Output>,
  from: number,
  { signal }: SignalSource,
  { onExpired }: ReadTopicOptions,
): AsyncGenerator<TopicMessage<Output>, void> {
  const { clock, left } = parts.member
  const wakeup = new Wakeup()
  const onChanged = (): void => wakeup.wake()
  const stopListening = left.add(onChanged)
  log.readers.join(signal)
  const warnOfSkipped = (text: string): void => void log.warn('reader', `A reader of ${log.path} skipped ${text}`)
  try {
    await untilStopped(clock, signal, () => log.row.follow(onChanged))
    let next = from
    let end = from
    while (!signal.aborted) {
      const changed = wakeup.next()
      if ((await parts.open(signal)).id !== log.id || log.head.next < end)
        throw new CardumenError('object-unknown', `${log.path} was destroyed.`)
      end = log.head.next
      // A read may have found messages that the watch has not reported yet.
      if (next >= end) {
        await settlesWithin(clock, idleMsMax, changed, signal)
        continue
      }
      const segments = await untilStopped(clock, signal, () => log.sharedSegmentsFrom(signal, next))
      if (segments === undefined) return
      const resumesAt = segments[0]?.first ?? end
      if (resumesAt > next) {
        await untilStopped(clock, signal, () => log.row.read())
        if (log.head.next < end) continue
        const expired = Math.min(resumesAt, log.head.first) - next
        if (expired > 0 && onExpired !== undefined) onExpired(expired)
        else if (expired > 0) parts.member.notices.tell(`A reader of ${log.path} skipped ${expired} expired messages.`)
        if (log.head.first < resumesAt)
          warnOfSkipped(`messages before number ${resumesAt} that are damaged or missing.`)
        next = resumesAt
      }
      for (const { first, atMs: publishedAtMs, messages } of segments)
        for (const [key, bytes] of first > next ? [] : messages.slice(next - first)) {
          const number = next++
          let value: Output
          try {
            value = await outputOf(topic, number, bytes)
          } catch (error) {
            warnOfSkipped(`a message. ${messageOf(error)}`)
            continue
          }
          if (signal.aborted as boolean) return
          parts.onPosition?.(number)
          yield { number, key: key === '' ? undefined : key, value, publishedAtMs }
        }
    }
  } finally {
    stopListening()
    log.readers.leave(signal)
    log.row.unfollow(onChanged)
  }
}
