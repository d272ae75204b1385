/** The client: `npm run chat -- ID QUESTION`. It reads events as a browser would, and the same id shows the same chat again. */
import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'
import type { AgentEvent } from './agent.ts'

const [id = 'first', question = 'Where is order 42?'] = process.argv.slice(2)
const url = `http://127.0.0.1:${process.env.PORT ?? 3000}/chats/${id}`
/** What each step has said. */
const texts = new Map<string, string>()
let openApproval: string | undefined

/** Both requests are safe to repeat, so this waits up to a minute for a server that is away. */
async function put(target: string): Promise<void> {
  for (let attempt = 0; attempt < 60; attempt++) {
    const response = await fetch(target, { method: 'PUT' }).catch(() => undefined)
    if (response?.ok) return
    if (response !== undefined && response.status < 500) throw new Error(`${response.status}: ${await response.text()}`)
    await delay(1_000)
  }
  throw new Error(`${url} does not answer.`)
}

function show(): void {
  console.clear()
  console.log([`> ${question}`, ...texts.values()].join('\n'))
}

await put(`${url}?${new URLSearchParams({ question })}`)
const source = new EventSource(url) // It reconnects by itself, and continues after its last event.
source.onmessage = ({ data }) => {
  const { step, value } = JSON.parse(data) as { step: string; value: AgentEvent }
  openApproval = 'approval' in value ? value.approval : undefined
  texts.set(step, (texts.get(step) ?? '') + ('text' in value ? value.text : `\n${value.question} (yes/no)`))
  show()
}
source.addEventListener('drop', (event) => {
  texts.delete(JSON.parse((event as MessageEvent).data).step)
  show()
})
source.addEventListener('end', (event) =>
  process.exit(JSON.parse((event as MessageEvent).data).state === 'done' ? 0 : 1),
)

for await (const answer of createInterface(process.stdin))
  if (openApproval !== undefined) await put(`${url}/${openApproval}?${new URLSearchParams({ answer })}`)
