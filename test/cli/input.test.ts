/** Every command that takes a value refuses one that it cannot decode, or that has no end. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { onlyIf, slow } from '../support/effort.ts'
import { Sandbox } from './fixtures/sandbox.ts'

const skip = slow.skip || onlyIf(process.platform === 'linux', 'with /proc').skip
const western = String.raw`printf '"Espa\361a"'`

for (const command of ['work send order-1 address', 'work start shop order', 'call shop order'])
  it(`${command} refuses Windows-1252 and endless input`, { skip }, async () => {
    await using box = new Sandbox()
    for (const [line, says] of [
      [`${western} | cardumen ${command} -`, /The standard input is not UTF-8/],
      [`cardumen ${command} "$(${western})"`, /is not UTF-8/],
      [`yes ${'1'.repeat(500)} | cardumen ${command} -`, /is larger than/],
    ] as const)
      assert.match((await box.shell(line)).stderr, says)
  })
