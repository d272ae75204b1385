/** The calls that take a publisher's batch to the combiner of its topic (`appender.ts`). One service has all topics of a member. */
import { BoundedMap } from '../../base/bounded-map.ts'
import { Lazy } from '../../base/lazy.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import type { Member } from '../../kernel/member.ts'
import { bytes, checked, listOf, objectOf, optional, text, truth, wholeNumber } from '../../kernel/schemas.ts'
import { type Client, defineService } from '../../kernel/service.ts'
import type { Served } from '../../kernel/serving.ts'
import { type Batch, batchMessages, keyCharactersMax, storedBytesMax } from './publishing.ts'
import type { Combiner } from './rows.ts'

const clientsMax = 1_024
/** A publisher sends one batch of a topic at a time. */
const batchesAtOnce = 1_024

const name = text(keyCharactersMax)
const CombinerService = defineService('topic-combiner', {
  append: {
    right: 'create',
    input: objectOf({
      topic: wholeNumber(),
      term: name,
      batch: objectOf({
        token: name,
        retentionMs: optional(
          checked('a duration', (value): value is number => typeof value === 'number' && value >= 0),
        ),
        messages: listOf(objectOf({ key: name, id: optional(name), value: bytes(storedBytesMax) }), batchMessages),
      }),
    }),
    output: truth(),
  },
})

export class Forwarding {
  readonly #member: Member
  readonly #served: Lazy<Served>
  /** By term. */
  readonly #clients = new BoundedMap<string, Client<typeof CombinerService.operations>>(clientsMax)

  constructor(member: Member, onBatch: (topic: number, batch: Batch, term: string) => Promise<boolean> | boolean) {
    this.#member = member
    this.#served = new Lazy(() =>
      member.serve(
        CombinerService,
        { append: ({ topic, batch, term }) => onBatch(topic, batch, term) },
        { concurrency: batchesAtOnce, speaksForItself: true, isAuxiliary: true },
      ),
    )
  }

  /** Undefined if this member would be a poor combiner: it is leaving, others cannot dial it, or a job may block its thread. */
  async offer(): Promise<Capability | undefined> {
    const { isClosing, reach } = this.#member
    if (isClosing || reach.isUnreachable() || reach.delegate !== undefined) return undefined
    return (await this.#served.get()).capability
  }

  /** Resolves to false if the batch was not stored and never will be. */
  async send(
    { address, capability, term }: Combiner,
    topic: number,
    batch: Batch,
    timeoutMs: number,
  ): Promise<boolean> {
    if (!(await this.#member.isMember(address))) return false
    const client = this.#clients.get(term) ?? this.#member.openFound(CombinerService, capability)
    this.#clients.set(term, client)
    const messages = batch.messages.map(({ key, id, value }) => ({ key, id, value }))
    return await client.append({ topic, term, batch: { ...batch, messages } }, { timeoutMs })
  }
}
