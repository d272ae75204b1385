/** A distributed deadlock: two members take two locks in opposite orders. The system finds the cycle, and rejects one wait. */
import { defineService, isCardumenError, join } from 'cardumen'

const Copier = defineService('copier', { copy: {} })
const bothHoldOne = Promise.withResolvers<void>()
let holders = 0

async function copyAs(name: string, first: string, second: string): Promise<void> {
  await using system = await join({ name, breakDeadlocks: true })

  async function copy(): Promise<void> {
    await using _first = await system.lock(first).holdAsync()
    console.log(`${name} holds ${first}, and wants ${second}`)
    if (++holders === 2) bothHoldOne.resolve()
    await bothHoldOne.promise
    try {
      await using _second = await system.lock(second).holdAsync()
      console.log(`${name} has both`)
    } catch (error) {
      if (!isCardumenError(error, 'deadlock')) throw error
      console.log(`${name} gives way`)
    }
  }

  // A member breaks only the cycles that pass through its handlers.
  const { capability } = await system.serve(Copier, { copy })
  await system.open(Copier, capability).copy()
}

await Promise.all([
  copyAs('ana', '/locks/printer', '/locks/scanner'),
  copyAs('ben', '/locks/scanner', '/locks/printer'),
])
