/** These tests run the agent in memory. They need no running process and write no state. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { UIMessageChunk } from 'ai'
import { checkCrashes, testRun } from 'cardumen/testing'
import { agent } from './agent.ts'
import type { ChatMessage } from './history.ts'

const question: ChatMessage = { id: 'first', role: 'user', parts: [{ type: 'text', text: 'Where is my order?' }] }

test('a refund that is not approved within a day is not made', async () => {
  const run = testRun(agent.answer, ['chat', question.id, [question]], { steps: { save: () => {} } })
  assert.equal(await run.result(), 'I have not refunded anything.')
})

test('an approved refund is made once, wherever the server crashes', async () => {
  const refunds = new Set<string>()
  const { expected } = await checkCrashes(agent.answer, ['chat', question.id, [question]], {
    // The SDK makes ids and measures times for its telemetry. No step depends on them.
    trustedPackages: ['ai', '@ai-sdk/core', '@ai-sdk/provider-utils-core'],
    steps: {
      save: () => {},
      'refund *': ({ key }) => {
        refunds.add(key)
        return 'The order was refunded.'
      },
    },
    beforeEach: () => refunds.clear(),
    async during(run) {
      await run.skip()
      for (const chunk of run.events as UIMessageChunk[])
        if (chunk.type === 'tool-approval-request') run.send(`approval ${chunk.approvalId}`, true)
    },
    observe: () => refunds.size,
  })
  assert.equal(expected.result, 'The money is on its way.')
  assert.equal(expected.observed, 1)
})
