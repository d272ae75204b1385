/** The relay against a server in memory: what it refuses, and its bounds. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { slow } from '../../../test/support/effort.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { port } from '../../base/identifiers.ts'
import { encode } from '../../base/codec/codec.ts'
import { type Signal, whenAborted } from '../../base/signal.ts'
import { decodeError } from '../../kernel/calls/errors-on-the-wire.ts'
import { Capability, encodeHeader } from '../../kernel/capabilities/capability.ts'
import { tailBytes } from '../../kernel/capabilities/chain.ts'
import { relayedBytesMax } from '../../platform/processes.ts'
import { answerKind } from './interface.ts'
import { CallRelay, relayedCallsMax } from './server.ts'

const header = encodeHeader({ port: port('0'.repeat(32)), object: 0, generation: 0, rights: 1, keyId: 0 })
const capability = Capability.fromHeader(header, new Uint8Array(tailBytes))
const flags = { isStandard: false, isStream: false, isIdempotent: false }
const call = { kind: 'call', id: 0, capability, service: 'desk', operation: 'echo', body: Uint8Array.of(1), ...flags }

function relayInMemory(): { relay: CallRelay; ask: (changes: object) => Promise<string> } {
  const relay = new CallRelay(() => ({
    echo: (body: Uint8Array) => Promise.resolve(body),
    huge: () => Promise.resolve(new Uint8Array(relayedBytesMax + 1)),
    wait: (_: Uint8Array, { signal }: { signal: Signal }) =>
      new Promise((_resolve, reject) => whenAborted(signal, () => reject(new CardumenError('cancelled', '')))),
  }))
  const ask = async (changes: object): Promise<string> => {
    const answer = await relay.answer(encode({ ...call, ...changes }))
    return answer[0] === answerKind.error ? decodeError(answer.subarray(1)).code : 'answered'
  }
  return { relay, ask }
}

it('refuses names, bound capabilities and malformed requests', async () => {
  const { relay, ask } = relayInMemory()
  for (const [changes, code] of [
    [{ capability: 'run' }, 'frame-refused'],
    [{ capability: capability.restrict({ holder: new Uint8Array(32) }) }, 'capability-refused'],
    [{ operation: 'constructor' }, 'frame-refused'],
    [{ kind: 'serve' }, 'frame-refused'],
    [{ timeoutMs: '5' }, 'option-invalid'],
    [{ operation: 'huge' }, 'too-large'],
    [{}, 'answered'],
  ] as const)
    assert.equal(await ask(changes), code, Object.keys(changes).join())
  assert.equal((await relay.answer(Uint8Array.of(0xc1)))[0], answerKind.error)
})

for (const [what, count, body] of [
  ['calls', relayedCallsMax, call.body],
  ['bytes', 3, new Uint8Array(relayedBytesMax)],
] as const)
  it(`bounds the ${what} in progress, and cancels them when it closes`, slow, async () => {
    const { relay, ask } = relayInMemory()
    const waiting = Array.from({ length: count }, (_, id) => ask({ id, operation: 'wait', body }))
    assert.equal(await ask({ id: count, body }), 'try-again')
    assert.equal(await ask({ kind: 'next', id: 0 }), 'frame-refused')
    await Promise.all([ask({ kind: 'cancel', id: 0 }), waiting[0]])
    assert.equal(await ask({ id: count, body }), 'answered')
    relay.close()
    assert.deepEqual(new Set(await Promise.all(waiting)), new Set(['cancelled']))
    assert.equal(await ask({}), 'closed')
  })
