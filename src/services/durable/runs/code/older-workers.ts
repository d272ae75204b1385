/**
 * Fallback for level 6: finds and names the workers of 0.4.0, for the features that they would misread.
 *
 * None of these features delays or fails `system.serve`, since a rolling deployment ends the old processes only when the new
 * ones are healthy. docs/guides/operations/upgrading.md lists what each does instead.
 */
import { type Address, memberOf } from '../../../../base/identifiers.ts'
import { levels } from '../../../../base/version.ts'
import type { Declaration } from './declarations.ts'
import type { KnownWorker } from './workers.ts'

const namedMax = 5

export function isOlder({ level }: Pick<KnownWorker, 'level'>): boolean {
  return level < levels['0.5.0']
}

/** Those of the workers that have 0.4.0, and code or a bundle of the module. */
export function olderWorkersOf(workers: readonly KnownWorker[], module: string): KnownWorker[] {
  return workers.filter((worker) => isOlder(worker) && (worker.code.has(module) || worker.bundles.has(module)))
}

/** Returns a clause such as "the members a, b have Cardumen 0.4.0". */
export function olderMembersText(members: readonly { readonly address: Address }[]): string {
  const names = [...new Set(members.map(({ address }) => memberOf(address)))]
  if (names.length === 1) return `the member ${names[0]} has Cardumen 0.4.0`
  const rest = names.length > namedMax ? ` and ${names.length - namedMax} more` : ''
  return `the members ${names.slice(0, namedMax).join(', ')}${rest} have Cardumen 0.4.0`
}

/** The declared options that 0.4.0 does not know. */
export function newerOptionsOf({ functions }: Declaration): string[] {
  const names = ['fromArguments', 'onFailure'] as const
  return names.filter((name) => functions.some(([, defaults]) => defaults[name] !== undefined))
}
