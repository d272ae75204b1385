/**
 * Detects processes that have the same release of a work, but declare different defaults for its functions. That
 * happens when each region takes the name of its queue from an environment variable, for example. Such a process is
 * called a *variant*, and an option on which they disagree a *dispute*.
 *
 * Only one set of defaults is stored for a work (`declarations.ts`), so a caller that relies on it could get another
 * region's queue. Each worker therefore also publishes its defaults in its own row. These functions compare them, so
 * that callers can be warned and the regions' queues kept apart.
 */
import { equalBytes } from '../../../base/bytes.ts'
import { encode } from '../../../base/codec/codec.ts'
import { type RunDeclaration, runDefaultNames } from '../../model/run-defaults.ts'
import type { LiveCode } from '../decide/routing.ts'
import type { LiveCandidate } from './live-workers.ts'

/** A worker's row omits larger defaults, since every worker watches the rows of all others. */
const defaultsBytesMax = 16_384
const startOptions = [...runDefaultNames, 'fromArguments', 'onConflict'] as const

type Functions = readonly (readonly [name: string, defaults: RunDeclaration])[]

/** By function, the options on which instances disagree. */
export type Disputes = ReadonlyMap<string, readonly string[]>

export function sharedDefaultsOf({ functions }: { readonly functions: Functions }): LiveCode['defaults'] {
  const groups = Map.groupBy(functions, ([, defaults]) => encode(defaults).join()).values()
  const shared = [...groups].map((alike) => [alike[0]?.[1] ?? {}, alike.map(([name]) => name)] as const)
  return shared.length === 0 || encode(shared).length > defaultsBytesMax ? undefined : shared
}

/** Without a stated release, the code's version stands for it. */
export function isSameRelease(
  left: Pick<LiveCode, 'release'> & { readonly version?: string },
  right: typeof left,
): boolean {
  return left.release === right.release && (left.release !== undefined || left.version === right.version)
}

/** The live instances of the same release that declare something else. */
export function variantsOf<Code extends LiveCode>(own: LiveCode, live: readonly Code[]): Code[] {
  return live.filter((each) => isSameRelease(each, own) && each.declaration !== own.declaration)
}

/** A variant whose defaults are unknown disagrees on all options. */
export function disputesWith(functions: Functions, variants: readonly LiveCode[]): Disputes {
  const disputes = functions.map(([name, own]) => {
    const differs = (option: keyof RunDeclaration, { defaults }: LiveCode): boolean => {
      const [other = own] = defaults?.find(([, names]) => names.includes(name)) ?? []
      return defaults === undefined || !equalBytes(encode(own[option]), encode(other[option]))
    }
    return [name, startOptions.filter((option) => variants.some((each) => differs(option, each)))] as const
  })
  return new Map(disputes.filter(([, options]) => options.length > 0))
}

/** Undefined if the worker's row does not say. */
export function declaredQueuesOf({ defaults }: LiveCode): string[] | undefined {
  return defaults?.flatMap(([{ queue }]) => queue ?? [])
}

/**
 * The ids of the queues that instances of one stated release keep apart: they declare different queues, and each takes only
 * its own. That stays true while one of them is down, or has another release for a while.
 * @param known - the earlier result. It ends when the current workers take all those queues.
 */
export function separateQueuesOf(
  module: string,
  known: readonly string[],
  live: readonly LiveCandidate[],
  current: LiveCandidate,
): string[] {
  const takenBy = ({ worker }: LiveCandidate): readonly string[] | undefined => worker.limits[module]?.queues
  const pathsOf = (code: LiveCode): string | undefined => declaredQueuesOf(code)?.join() ?? code.declaration
  const kinds = [...new Map(live.map((each) => [`${each.version} ${each.declaration}`, each])).values()]
  const found = kinds.flatMap((code) => {
    const others = variantsOf(code, kinds).filter((each) => pathsOf(each) !== pathsOf(code))
    const isOwn = (id: string): boolean => others.some((each) => takenBy(each)?.includes(id) === false)
    return code.release === undefined ? [] : (takenBy(code) ?? []).filter(isOwn)
  })
  const isUnited = known.every((id) => takenBy(current)?.includes(id) !== false)
  return [...new Set([...(isUnited ? [] : known), ...found])]
}
