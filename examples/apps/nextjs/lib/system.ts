/** Joins at the first use, so that `next build` does not. */
import { join, type System } from 'cardumen'

let system: Promise<System> | undefined

export function getSystem(): Promise<System> {
  return (system ??= join())
}
