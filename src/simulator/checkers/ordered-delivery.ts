/**
 * Checks totally ordered delivery without gaps or duplicates: all members deliver the same messages in the same order,
 * and a member that has delivered fewer has delivered a prefix. With `isComplete`, no member may have delivered fewer.
 */
import { checkOptionNames } from '../../base/option-checks.ts'
import { type CertainVerdict, held, violated } from './verdict.ts'

const claim = 'ordered-delivery'

/** The messages that one member has delivered, in order. */
export interface DeliveryLog {
  readonly member: string
  /** The identifiers of the messages, in the order of delivery. */
  readonly delivered: readonly string[]
}

/** @param sent - all messages that may be delivered; omit it to skip this check. */
export function checkOrderedDelivery(
  logs: readonly DeliveryLog[],
  options: { readonly sent?: readonly string[]; readonly isComplete?: boolean } = {},
): CertainVerdict {
  checkOptionNames('checkOrderedDelivery', options, ['sent', 'isComplete'])
  const { sent, isComplete = false } = options
  const possible = sent === undefined ? undefined : new Set(sent)
  const longest = logs.reduce<DeliveryLog | undefined>(
    (best, each) => (best === undefined || each.delivered.length > best.delivered.length ? each : best),
    undefined,
  )
  for (const { member, delivered } of logs) {
    const seen = new Set<string>()
    for (const [index, message] of delivered.entries()) {
      if (seen.has(message))
        return violated(claim, `${member} delivered ${message} twice, the second time as number ${index + 1}.`)
      seen.add(message)
      if (possible?.has(message) === false)
        return violated(claim, `${member} delivered ${message}, which was never sent.`)
      const other = longest?.delivered[index]
      if (other !== message)
        return violated(
          claim,
          `As number ${index + 1} ${member} delivered ${message}, but ${longest?.member} delivered ${other}.`,
        )
    }
  }
  if (!isComplete || longest === undefined) return held
  const short = logs.find((each) => each.delivered.length < longest.delivered.length)
  if (short !== undefined)
    return violated(
      claim,
      `${short.member} never delivered ${longest.delivered[short.delivered.length]}, which ${longest.member} did.`,
    )
  const lost = sent?.find((message) => !longest.delivered.includes(message))
  return lost === undefined ? held : violated(claim, `${lost} was sent but never delivered.`)
}
