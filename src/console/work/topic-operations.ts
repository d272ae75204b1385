/** Topics and their subscriptions for the view Work. */
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { checked, objectOf, oneOf } from '../../kernel/schemas.ts'
import { listTopics } from '../../coordination/topics/client.ts'
import { topicTable } from '../../coordination/topics/inspect.ts'
import { defineTopic, type Subscription, type SubscriptionDescription } from '../../coordination/topics/interface.ts'
import { change, type ConsoleContext, query } from '../console-operation.ts'
import { described, pageOf, rowsPerPage } from './list-bounds.ts'
import { idText, listInput, type Named, pathInput, type ResourceFinder } from './resources.ts'
import { problemText, shortText } from './value-text.ts'

const failedMessagesMax = 10

export function topicOperations({ system }: ConsoleContext, resources: ResourceFinder) {
  const anyTopic = defineTopic(
    'any',
    checked('anything', (_): _ is unknown => true),
  )
  const subscriptionOf = (topic: Capability, name: string): Subscription =>
    system.subscription(anyTopic.at(topic), name)
  const describe = async ({ id, path }: Named) => {
    const [topic] = await Array.fromAsync(listTopics(system.internals.member, id))
    if (topic === undefined) return undefined
    const { published, kept, retentionMs, subscriptions: all } = topic
    const sum = (name: 'waiting' | 'failed'): number => all.reduce((total, each) => total + each[name], 0)
    return {
      ...{ id, path, published, kept, waiting: sum('waiting'), failed: sum('failed') },
      retentionMs: retentionMs === Infinity ? undefined : retentionMs,
      subscriptionCount: all.length,
      subscriptions: all.toSorted(byFailures).slice(0, rowsPerPage),
    }
  }
  return {
    workTopics: query(listInput, async ({ prefix, page }) =>
      described(pageOf(await resources.stored(topicTable, prefix), page), describe, ({ failed }) => failed > 0),
    ),
    workTopic: query(pathInput, async ({ path }, signal) => {
      const resource = await resources.at(path, ['topic'])
      const topic = resource && (await describe({ id: resource.id, path }))
      if (resource === undefined || topic === undefined) return null
      const failedMessages = []
      for (const { name, failed } of topic.subscriptions) {
        if (failed === 0 || failedMessages.length === failedMessagesMax) break
        for await (const { key, value, reason, ...message } of subscriptionOf(resource.capability, name).failed({
          signal,
        })) {
          failedMessages.push({
            ...message,
            subscription: name,
            key: problemText(key),
            value: shortText(value),
            reason: problemText(reason),
          })
          if (failedMessages.length === failedMessagesMax) break
        }
      }
      return { ...topic, failedMessages }
    }),
    /** `retry` and `cancel` concern all of its failed messages, and resolve to their number. */
    workChangeSubscription: change(
      objectOf({ id: idText, path: idText, name: idText, action: oneOf('pause', 'resume', 'retry', 'cancel') }),
      async ({ name, action, ...topic }) => {
        const subscription = subscriptionOf(await resources.toChange(topic, 'topic'), name)
        return action === 'retry' || action === 'cancel'
          ? await subscription[action]('all')
          : await subscription[action]()
      },
    ),
  }
}

function byFailures(left: SubscriptionDescription, right: SubscriptionDescription): number {
  return right.failed - left.failed
}
