/**
 * A notice board that every process keeps in its own memory. Run it in several terminals, and type notes into any.
 *
 *     node examples/board/main.ts ana
 *
 * All show the same notes in the same order. One that starts later shows the earlier notes first, and the board lasts
 * as long as one of them runs.
 */
import process from 'node:process'
import { createInterface } from 'node:readline'
import { join } from 'cardumen'

const [name] = process.argv.slice(2)
const notes: string[] = []

function pin(note: string): void {
  console.log(`${notes.push(note)}. ${note}`)
}

await using system = await join(name === undefined ? {} : { name })
await using board = await system.group<string, string[]>('/groups/board').join({
  resilience: 1,
  getState: () => notes,
  setState: (earlier) => earlier.forEach(pin),
  onMessage: (text, { from }) => pin(`${from.name}: ${text}`),
  onView: ({ members }) => console.log(`(here: ${members.map((member) => member.name).join(', ')})`),
})

const input = createInterface(process.stdin)
void board.ended.then((reason) => {
  if (reason !== undefined) console.error(reason.message)
  input.close()
})
for await (const line of input) await board.send(line)
