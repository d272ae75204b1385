/** Finds the key with which a process encrypts values. */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { checkedKey, keyFileVariable, keyVariable } from '../../../platform/encryption.ts'
import { readPrivateFile } from './private-file.ts'

/** The variables of a process that must not inherit a key. */
export const withoutKey: Readonly<Record<string, string>> = { [keyVariable]: '', [keyFileVariable]: '' }

/** The option, or else the variable, or else the file. @throws CardumenError `option-invalid`, `state-unwritable`. */
export function encryptionKeyOf(option?: string): string | undefined {
  if (option !== undefined) return checkedKey('encryptionKey', option)
  const { [keyVariable]: text, [keyFileVariable]: path } = process.env
  if (text) return checkedKey(keyVariable, text)
  if (!path) return undefined
  const stored = readPrivateFile(path)
  if (stored !== undefined) return checkedKey(`The text in ${path}`, stored)
  throw new CardumenError('option-invalid', `${keyFileVariable} names the file ${path}, which does not exist.`)
}
