/** The user that this process runs as, and the person that it works for. */
import { homedir, userInfo } from 'node:os'
import process from 'node:process'
import { personCharactersMax } from '../platform/processes.ts'

export const personVariable = 'CARDUMEN_PERSON'
export const accountHomeVariable = 'CARDUMEN_ACCOUNT_HOME'

/** A program runs as its host's user, but works for its submitter. */
export function personName(): string {
  return (process.env[personVariable] || userName()).slice(0, personCharactersMax)
}

/** The home with the credentials of this user, also in a program whose HOME is its person's. */
export function accountHome(): string {
  return process.env[accountHomeVariable] || homedir()
}

/** The user's name, or the user id if the user database has no entry for it. */
export function userName(): string {
  try {
    return userInfo().username
  } catch {
    return String(process.getuid?.() ?? 'unknown')
  }
}

/** Different people get different names, and none leads out of the folder of homes. */
export function folderNameOf(person: string): string {
  return person.replaceAll(/^\.|[^\p{L}\p{N}_.@-]/gu, (character) =>
    Buffer.from(character).toString('hex').replaceAll(/../g, '%$&'),
  )
}
