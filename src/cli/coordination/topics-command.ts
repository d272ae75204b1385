/** `cardumen work topics`: lists topics and their subscriptions, and steers one subscription. */
import { hidingOptions } from '../shell/hiding-options.ts'
import { usageError } from '../../admin/errors.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { checked } from '../../kernel/schemas.ts'
import type { ListedTopic } from '../../coordination/topics/client.ts'
import type { FailedMessage, Subscription, SubscriptionDescription } from '../../coordination/topics/interface.ts'
import { argument, chosenAction, defineCommand, option, type StandardOptions, wholeNumber } from '../shell/command.ts'
import { exitCode } from '../shell/exit-code.ts'
import { countColumn, errorFacts, printByPath, timeText, valueText } from '../shell/printed-facts.ts'
import { joinExisting } from '../shell/joined.ts'
import { checkedPath, isPath } from '../../admin/path-text.ts'
import { plain } from '../../core/node/local/plain-value.ts'
import { type Column, tableOf } from '../shell/table.ts'
import { note, print } from '../shell/terminal.ts'
import { counted, duration, parseDuration } from '../../admin/units.ts'

const actions = ['pause', 'resume', 'replay', 'retry', 'cancel', 'remove'] as const

interface Options extends StandardOptions, Partial<Record<Exclude<(typeof actions)[number], 'replay'>, true>> {
  readonly replay?: string
  readonly message?: number
}

export const topicsCommand = defineCommand({
  name: 'topics',
  summary: 'list topics; show, pause and replay their subscriptions',
  description: 'Lists the topics, the subscriptions of one topic, or the failed messages of one subscription.',
  inputs: [
    argument('[topic]', 'the name or path of one topic'),
    argument('[subscription]', 'the name of one of its subscriptions'),
    option('--pause', 'give its consumers no more messages'),
    option('--resume', 'end a pause'),
    option('--replay <time>', 'continue from this time: 2h (ago), 2026-03-01T08:00Z, or 0s to skip all'),
    option('--retry', 'deliver its failed messages again'),
    option('--cancel', 'give up its failed messages'),
    option('--message <number>', 'with --retry or --cancel: only this one', wholeNumber(1, Number.MAX_SAFE_INTEGER)),
    option('--remove', 'remove the subscription'),
    ...hidingOptions,
    option('--json', 'print JSON, one line per topic or subscription'),
  ],
  examples: [
    ['cardumen work topics', 'all topics'],
    ['cardumen work topics orders', 'how far behind each subscription is'],
    ['cardumen work topics orders billing --retry', 'retry its failed messages'],
  ],
  exitCodes: '0 done, 1 the topic, subscription or message does not exist, 2 wrong usage, 3 there is no system.',
  async run(options, topic: string | undefined, name: string | undefined) {
    checkUsage(options, name)
    const fromMs = options.replay === undefined ? undefined : timeOf(options.replay)
    const path = topic === undefined ? undefined : checkedPath(isPath(topic) ? topic : `/topics/${topic}`)
    await using system = await joinExisting(options)
    const resource = path === undefined ? undefined : await system.internals.resources.existing(path, ['topic'])
    if (path === undefined || name === undefined) {
      const { listTopics } = await import('../../coordination/topics/client.ts')
      return list(await Array.fromAsync(listTopics(system.internals.member, resource?.id)), path, options)
    }
    const { defineTopic } = await import('../../coordination/topics/interface.ts')
    const anything = checked('anything', (_): _ is unknown => true)
    const subscription = system.subscription(defineTopic('any', anything).at(path), name)
    if (options.pause) await subscription.pause()
    if (options.resume) await subscription.resume()
    if (fromMs !== undefined) await subscription.replay(fromMs)
    if (options.retry || options.cancel) {
      const count = await subscription[options.retry ? 'retry' : 'cancel'](options.message ?? 'all')
      if (count === 0 && options.message !== undefined) {
        note(`Message ${options.message} is not among the failed messages of ${name}.`)
        return exitCode.failed
      }
      note(`${options.retry ? 'Retried' : 'Cancelled'} ${counted(count, 'message')}.`)
    }
    // A subscription whose row is damaged cannot be shown, and must be removable.
    await show(subscription, options).catch((error: unknown) => {
      if (!(options.remove && isCardumenError(error, 'state-damaged'))) throw error
    })
    if (options.remove) {
      await subscription.remove()
      note(`Removed the subscription ${name}.`)
    }
    return exitCode.ok
  },
})

function checkUsage(options: Options, name: string | undefined): void {
  const action = chosenAction(options, actions, name === undefined && 'a topic and a subscription')
  if (options.message !== undefined && action !== 'retry' && action !== 'cancel')
    throw usageError('--message needs --retry or --cancel.')
}

/** A number alone is refused: it could be a year, and a time that is too late skips messages. */
function timeOf(text: string): number {
  const agoMs = /\D$/.test(text) ? parseDuration(text) : undefined
  const atMs = /^\d{4}-\d\d-\d\d/.test(text) ? Date.parse(text) : Date.now() - (agoMs ?? Number.NaN)
  if (Number.isNaN(atMs)) throw usageError(`"${text}" is not a valid time: write it like 2h or 2026-03-01T08:00Z.`)
  return atMs
}

function list(topics: ListedTopic[], path: string | undefined, { json }: Options): void {
  const subscriptions = topics[0]?.subscriptions ?? []
  if (json === true || path === undefined) printByPath(topicColumns, topics, { json, ifEmpty: 'There are no topics.' })
  else if (subscriptions.length > 0) printSubscriptions(subscriptions)
  else note(`${path} has no subscriptions.`)
}

async function show(subscription: Subscription, { json }: Options): Promise<void> {
  const description = await subscription.describe()
  const failedMessages = await Array.fromAsync(subscription.failed())
  if (json === true) return print(JSON.stringify(plain({ ...description, failedMessages }, false, errorFacts)))
  printSubscriptions([description])
  if (failedMessages.length > 0) print(`\n${tableOf(failedColumns, failedMessages)}`)
}

function printSubscriptions(subscriptions: readonly SubscriptionDescription[]): void {
  print(tableOf(subscriptionColumns, subscriptions))
  for (const { name, pause, problem } of subscriptions)
    for (const cause of [pause, problem]) if (cause !== undefined) note(`${name}: ${cause}`)
}

const topicColumns: readonly Column<ListedTopic>[] = [
  { title: 'PATH', cell: ({ path }) => path },
  countColumn('published'),
  countColumn('kept'),
  { title: 'RETENTION', cell: ({ retentionMs }) => (retentionMs === Infinity ? 'unlimited' : duration(retentionMs)) },
  { title: 'SUBSCRIPTIONS', cell: ({ subscriptions }) => subscriptions.map(({ name }) => name).join() || '-' },
]

const subscriptionColumns: readonly Column<SubscriptionDescription>[] = [
  { title: 'SUBSCRIPTION', cell: ({ name }) => name },
  { title: 'STATE', cell: stateOf },
  ...(['waiting', 'running', 'failed', 'expired'] as const).map(countColumn),
]

function stateOf({ isPaused, pause }: SubscriptionDescription): string {
  if (isPaused) return 'paused'
  return pause === undefined ? 'active' : 'all work paused'
}

const failedColumns: readonly Column<FailedMessage>[] = [
  countColumn('number'),
  countColumn('attempts'),
  { title: 'KEY', cell: ({ key = '-' }) => key },
  { title: 'PUBLISHED', cell: ({ publishedAtMs }) => timeText(publishedAtMs) },
  { title: 'VALUE', cell: ({ value }) => valueText(value) },
  { title: 'REASON', cell: ({ reason = 'not acknowledged' }) => reason },
]
