/** The question before a command changes many things. */
import process from 'node:process'
import { createInterface } from 'node:readline'

const unaskedMax = 10

/** A script is never asked, since it could not answer. */
export function mayAsk({ yes }: { readonly yes?: boolean }): boolean {
  return yes !== true && process.stdin.isTTY === true && process.stderr.isTTY === true
}

export async function confirmsMany(question: string, count: number): Promise<boolean> {
  if (count <= unaskedMax) return true
  process.stderr.write(`${question} [y/N] `)
  const lines = createInterface({ input: process.stdin })
  const answer = await lines[Symbol.asyncIterator]().next()
  lines.close()
  return answer.done !== true && /^y(es)?$/i.test(answer.value.trim())
}
