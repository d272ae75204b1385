/** A member that publishes to a topic or consumes it. */
import { z } from 'zod'
import { defineTopic, join } from '../../src/cardumen.ts'
import { answer, childArgument } from '../harness/answer.ts'

export interface Work {
  readonly messages: number
  readonly ms: number
  readonly cpuUs: number
}

export type TopicMethods = {
  publish(load: { tasks: number; forMs: number }): Promise<Work>
  /** Ends when the subscription has no more messages. */
  consume(subscription: string): Promise<Work>
}

const KEYS = 1_000
const LOOK_MS = 20
const Events = defineTopic('events', z.number())
const system = await join({ home: childArgument<string>() })
let messages = 0

async function measured(run: () => Promise<unknown>): Promise<Work> {
  const [startMs, startCpu] = [performance.now(), process.cpuUsage()]
  messages = 0
  await run()
  const cpu = process.cpuUsage(startCpu)
  return { messages, ms: performance.now() - startMs, cpuUs: cpu.user + cpu.system }
}

const methods: TopicMethods = {
  publish({ tasks, forMs }) {
    const endMs = performance.now() + forMs
    const loop = async (): Promise<void> => {
      while (performance.now() < endMs) await system.publish(Events, messages++, { key: `key-${messages % KEYS}` })
    }
    return measured(() => Promise.all(Array.from({ length: tasks }, loop)))
  },
  consume(as) {
    const stopper = new AbortController()
    const stopAtEnd = async (): Promise<void> => {
      while (!stopper.signal.aborted) {
        await system.sleep(LOOK_MS)
        // The subscription may not exist yet.
        const left = await system
          .subscription(Events, as)
          .describe()
          .catch(() => undefined)
        if (left?.waiting === 0 && left.running === 0) stopper.abort()
      }
    }
    void stopAtEnd()
    return measured(async () => {
      for await (const _ of system.subscribe(Events, { as, signal: stopper.signal })) messages++
    })
  },
}

answer(methods, () => system.close())
