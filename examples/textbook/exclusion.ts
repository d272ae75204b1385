/** Mutual exclusion: three members ask for one lock at once, and each leaves before the next enters. */
import { join } from 'cardumen'

async function takeTurn(name: string): Promise<void> {
  await using system = await join({ name })
  await using hold = await system.lock('/locks/printer').holdAsync()
  console.log(`${name} enters with the fencing token ${hold.token}`)
  await system.sleep(200)
  console.log(`${name} leaves`)
}

await Promise.all(['ana', 'ben', 'cleo'].map(takeTurn))
