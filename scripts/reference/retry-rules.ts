/** Writes the judge's table into the guide to retries. */
import { readFileSync } from 'node:fs'
import { type Action, type Rule, rules } from '../../src/work/journal/objection-rules.ts'

const source = new URL('../../src/work/journal/objection-rules.ts', import.meta.url)
const actions: readonly Action[] = ['attempt', 'retry', 'fork']
const head = `| situation | ${actions.join(' | ')} |\n|---|---|---|---|\n`

export function rewriteRetryRules(page: string): string {
  const from = page.indexOf(head)
  if (from < 0) throw new Error(`The guide to retries has no table that begins with:\n${head}`)
  const rows = Object.entries(rules).map(
    ([reason, rule]) => `| ${commentOf(reason)} | ${actions.map((action) => cellOf(rule, action)).join(' | ')} |`,
  )
  return page.slice(0, from) + head + rows.join('\n') + page.slice(page.indexOf('\n\n', from))
}

function commentOf(reason: string): string {
  const comment = new RegExp(`/\\*\\* (.+) \\*/\n +'?${reason}'?: \\{`).exec(readFileSync(source, 'utf8'))?.[1]
  if (comment === undefined) throw new Error(`The rule "${reason}" has no comment of one line.`)
  return comment
}

function cellOf(rule: Rule, action: Action): string {
  const ruling = rule[action]
  if (ruling === undefined) return '–'
  if (ruling === 'refuse') return action === 'attempt' ? 'no' : 'needs `force`'
  const footnote = action === 'retry' && rule.storedAs !== undefined ? '¹' : ''
  return `yes${footnote}`
}
