/** A host offers and hands out only the cards of its own variable. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, it } from 'node:test'
import type { Program } from '../../../detached/interface.ts'
import { capacityOf, declareCapacity, hiddenCardsFor } from './host-capacity.ts'
import { withGpus } from './gpus.ts'

const folder = mkdtempSync(join(tmpdir(), 'cardumen-gpus-'))
after(() => rmSync(folder, { recursive: true }))

function cardOf(unit: number): string | undefined {
  const program = { needs: { gpu: 1 }, options: { env: { CARDUMEN_RESOURCE_GPU: String(unit) } } }
  return withGpus(folder, program as unknown as Program).options.env?.['CUDA_VISIBLE_DEVICES']
}

function offeredCards(): (string | undefined)[] {
  return Array.from({ length: capacityOf(folder)['gpu'] ?? 0 }, (_, unit) => cardOf(unit))
}

it('a program without a reservation sees no card once its host has declared some', () => {
  assert.deepEqual(hiddenCardsFor(folder, {}), {})
  declareCapacity(folder, { gpu: 2 }, undefined)
  assert.deepEqual(hiddenCardsFor(folder, { CUDA_VISIBLE_DEVICES: '0' }), { CUDA_VISIBLE_DEVICES: '' })
  assert.deepEqual(hiddenCardsFor(folder, { CARDUMEN_RESOURCE_GPU: '0' }), {})
})

it('the units of a host are the cards of its variable, up to the declared number', () => {
  for (const [variable, cards] of [
    ['7,5, 3,1', ['7', '5', '3']],
    ['0,2,-1,1', ['0', '2']],
    ['GPU-8932f937,MIG-GPU-8932f937/1/2', ['GPU-8932f937', 'MIG-GPU-8932f937/1/2']],
    ['1,1', ['1']],
    ['', []],
  ] as const) {
    declareCapacity(folder, { gpu: 3 }, variable)
    assert.deepEqual(offeredCards(), cards)
  }
  assert.throws(() => cardOf(0), /CUDA_VISIBLE_DEVICES/)
})

it('a start without the variable keeps the cards, and one with it changes them', () => {
  declareCapacity(folder, { gpu: 2 }, '2,3')
  declareCapacity(folder, { cores: 1 }, undefined)
  assert.deepEqual(offeredCards(), ['2', '3'])
  declareCapacity(folder, {}, '4')
  assert.deepEqual(offeredCards(), ['4'])
})
