/** What the compiler and `defineWork` accept as `onFailure`. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { CardumenError } from '../../../base/cardumen-error.ts'
import { defineWork } from '../../functions/interface.ts'

it('onFailure must name a function of the work that has no handler', () => {
  const functions = { fail: (text: string): string => text, handle: ({ code }: CardumenError): string => code }
  // @ts-expect-error There is no such function.
  assert.throws(() => defineWork('shop', functions, { defaults: { onFailure: 'handel' } }), /one of its functions/)
  // @ts-expect-error This function takes other arguments.
  defineWork('shop', functions, { defaults: { onFailure: 'fail' } })
  const defaults = { functions: { handle: { onFailure: 'handle' } } } as const
  assert.throws(() => defineWork('shop', functions, { defaults }), /no handler itself/)
})
