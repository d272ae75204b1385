/** The one member of this process. It is global, because Next.js loads a module once for each bundle and each reload. */
import { join, type System } from 'cardumen'

const shared = globalThis as { cardumenSystem?: Promise<System> }

export function getSystem(): Promise<System> {
  return (shared.cardumenSystem ??= join())
}
