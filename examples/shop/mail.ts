/** The shop's mails. These functions are durable runs, on the threads of any member. A folder stands in for the mail server. */
import { mkdir, writeFile } from 'node:fs/promises'
import { type Planned, step, type StepContext } from 'cardumen'
import { Ledger, type Sale } from './contracts.ts'

export function receipt(outbox: string, { id, account, product, cents }: Sale): Promise<void> {
  return send(outbox, `receipt-${id}`, `Dear ${account}, you paid ${cents} cents for your ${product}.`)
}

export async function report(outbox: string, { plannedAtMs }: Planned): Promise<string> {
  const { orders, cents } = await step('read the ledger', readLedger, { attempts: 5 })
  const text = `${orders} orders so far, for ${cents} cents.`
  await step('send', () => send(outbox, `report-${new Date(plannedAtMs).toISOString().slice(0, 10)}`, text))
  return text
}

function readLedger({ system }: StepContext) {
  return system.open(Ledger, '/shop/ledger').totals()
}

/** A mail may be sent again after a crash. Its id makes that harmless, as an idempotency key does at a real provider. */
async function send(outbox: string, id: string, text: string): Promise<void> {
  await mkdir(outbox, { recursive: true })
  await writeFile(`${outbox}/${id}.txt`, `${text}\n`)
}
