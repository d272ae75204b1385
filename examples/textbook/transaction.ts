/** An atomic transaction: a transfer changes both wallets, or neither. The second one fails after its deposit. */
import { defineService, isCardumenError, join } from 'cardumen'
import { z } from 'zod'

const Wallet = defineService(
  'wallet',
  { set: { input: z.number() }, add: { input: z.number() }, balance: { output: z.number() } },
  { state: z.object({ balance: z.number().min(0).default(0) }) },
)

await using system = await join()
await system.serve(Wallet, {
  set(sum, { state }) {
    state.balance = sum
  },
  add(sum, { state }) {
    state.balance += sum
  },
  balance: (_, { state }) => state.balance,
})
const ana = system.open(Wallet, '/wallets/ana')
const ben = system.open(Wallet, '/wallets/ben')
await ana.set(100)
await ben.set(100)

for (const sum of [30, 500]) {
  try {
    await system.transaction(async (tx) => {
      await tx.open(Wallet, '/wallets/ben').add(sum)
      await tx.open(Wallet, '/wallets/ana').add(-sum)
    })
    console.log(`the transfer of ${sum} is committed`)
  } catch (error) {
    if (!isCardumenError(error)) throw error
    console.log(`the transfer of ${sum} is aborted: ${error.message}`)
  }
  console.log(`  ana has ${await ana.balance()}, ben has ${await ben.balance()}`)
}
