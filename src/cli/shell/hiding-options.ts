/** Which fields a command hides. */
import process from 'node:process'
import { option } from './command.ts'

export const redactOption = option(
  '--redact <names>',
  'also hide these fields, such as iban,ssn (adds to CARDUMEN_REDACT)',
)

export const hidingOptions = [redactOption, option('--reveal', 'show hidden fields, such as password')] as const

export function redactedNames({ redact = '' }: { readonly redact?: string }): readonly string[] {
  return `${process.env['CARDUMEN_REDACT'] ?? ''},${redact}`.split(/[\s,]+/).filter(Boolean)
}
