/** The schema of a topic decides the types of its messages. Only the compiler runs this. */
import { z } from 'zod'
import type { System } from '../../system/system.ts'
import { defineTopic } from './interface.ts'

declare const system: System
const Texts = defineTopic('texts', z.number().transform(String))

await system.publish(Texts.at('/other'), 1)
// @ts-expect-error A publisher gives the schema's input.
await system.publish(Texts, '1')
system.subscribe(Texts, { as: 'mail' }) satisfies AsyncIterable<string>
// @ts-expect-error A consumer gets the schema's output.
system.subscribe(Texts, { as: 'mail' }) satisfies AsyncIterable<number>
system.readTopic(Texts) satisfies AsyncIterable<{ readonly number: number; readonly value: string }>
// @ts-expect-error A subscription needs a name.
system.subscribe(Texts, {})
