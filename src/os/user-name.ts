/** The user that this process runs as. */
import { userInfo } from 'node:os'
import process from 'node:process'

/** The user's name, or the user id if the user database has no entry for it. */
export function userName(): string {
  try {
    return userInfo().username
  } catch {
    return String(process.getuid?.() ?? 'unknown')
  }
}
