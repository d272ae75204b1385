/** An election: three members are candidates. Each leader soon resigns, and one of the others takes over. */
import { join } from 'cardumen'

async function runForLeader(name: string): Promise<void> {
  await using system = await join({ name })
  const candidacy = new AbortController()
  await system.lead('/leaders/class', { signal: candidacy.signal }, async () => {
    console.log(`${name} leads`)
    await system.sleep(200)
    console.log(`${name} resigns`)
    candidacy.abort()
  })
}

await Promise.all(['ana', 'ben', 'cleo'].map(runForLeader))
