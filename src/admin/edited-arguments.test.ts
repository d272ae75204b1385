/** An edit of a run's arguments changes only what the operator has changed. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fc } from '../../test/support/seeded-properties.ts'
import { argumentsText, editedArguments } from './edited-arguments.ts'

function afterEdit(stored: unknown, from: string, to: string): unknown {
  return editedArguments([stored], JSON.parse(argumentsText([stored]).replace(from, to)) as unknown[])[0]
}

test('an edit keeps every other part, whatever its type', async () => {
  const anything = fc.anything({ withBigInt: true, withDate: true, withMap: true, withSet: true, withTypedArray: true })
  await fc.assert(
    fc.property(anything, (other) => {
      const rest = { others: [other], password: 'swordfish' }
      assert.deepEqual(afterEdit({ city: 'Lyma', ...rest }, 'Lyma', 'Lima'), { city: 'Lima', ...rest })
    }),
  )
})

test('a changed part keeps its type', () => {
  for (const [stored, from, to, expected] of [
    [new Date('2026-05-01'), '05', '06', new Date('2026-06-01')],
    [new Map([['a', new Set([1n])]]), '1', '2', new Map([['a', new Set([2n])]])],
    [[1n], '"1"', '"1", 2', [1n, 2n]],
    [Buffer.from('a'), 'YQ', 'Yg', Buffer.from('b')],
    [new URL('https://a.example/x'), '/x', '/y', new URL('https://a.example/y')],
  ] as const)
    assert.deepEqual(afterEdit(stored, from, to), expected)
})

test('an edit that would lose a type or a secret is refused', () => {
  for (const [stored, from, to] of [
    [new Date('2026-02-01'), '-01', '-30'],
    [1n, '1', '1.5'],
    [/a/, 'a', 'b'],
    ['/x?token=swordfish', '/x', '/y'],
    ['postgres://ana:swordfish@db.example/x', '/x', '/y'],
    [{ password: 'swordfish' }, 'password', 'note'],
  ] as const)
    assert.throws(() => afterEdit(stored, from, to), { code: 'input-refused', message: /^args\[0\]/ }, to)
})

test('an item of a list never gets the hidden field of another', () => {
  const users = [1, 2].map((id) => ({ id, token: `secret ${id}` }))
  const edit = (...ids: number[]): unknown =>
    editedArguments([users], [ids.map((id) => ({ id, token: '[hidden]' }))])[0]
  assert.deepEqual(edit(2), users.slice(1))
  assert.deepEqual(edit(2, 1), users.toReversed())
  assert.deepEqual(edit(1, 3), [users[0], { id: 3, token: 'secret 2' }])
  assert.throws(() => edit(3), { code: 'input-refused' })
})
