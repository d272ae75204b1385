/**
 * Works out which runs each worker should claim, from the code and the queues of all live workers. The run store knows
 * nothing about versions of code. So the answer is given as *scopes*, each of which names one module, some queues and
 * some routes. A worker sends a scope with every claim (`../../queues/claimer.ts`).
 *
 * A *route* is a label on a run, and is usually empty. A run that is pinned to one version of the code has that version
 * as its route. A worker that has claimed a run which needs other code gives it back with a version, or with one
 * worker's address, as its route.
 *
 * Each worker takes the routes of its own versions and its own address. The workers with the newest code also take
 * every route that no other worker has, so no run waits for a worker that is gone.
 *
 * A *bundle* is a stored copy of an older version, which a worker can execute for the runs that are pinned to it. The
 * *implicit* queue, whose id is empty, has the runs without a queue. `Among` is a set, given as `only` or as `except`.
 */
import type { Among, Offer, Scope } from '../../../platform/run-store.ts'
import { executionsMax } from '../../../platform/workers.ts'
import { suspectRouteOf, versionRouteOf } from '../state/run-facts.ts'
import { type KnownWorker, KnownWorkers, servingFor, type WorkerLimits } from './live-workers.ts'

/** Stands for all queues that no worker names. No queue has this id. */
const unnamedQueue = '*'

export interface WorkerScope extends Scope {
  /** One of the scope's queues, by which its work is found. Undefined for the implicit queue. */
  readonly queue: string | undefined
}

/**
 * The scopes of this member, which do not overlap.
 * @param servings - the calls of `serve` for a module. Each has its own slots, and so its own scopes.
 */
export function ownScopes(
  workers: KnownWorkers,
  own: KnownWorker,
  servings: (module: string) => readonly Pick<WorkerLimits, 'queues'>[],
): WorkerScope[] {
  return modulesOf(own).flatMap((module) => {
    const served = servings(module)
    const peers = workers.all().filter((each) => each !== own && modulesOf(each).includes(module))
    return scopesOf(module, namedQueuesOf(workers, module, served), (queue) => {
      const versions = versionsFor(workers, own, module, queue)
      if (versions === undefined) return undefined
      const routes =
        'only' in versions
          ? { only: [...versions.only, own.address] }
          : { except: [...versions.except, ...peers.map(({ address }) => address)] }
      return { routes, serving: served.indexOf(servingFor(served, queue) ?? {}) }
    })
  })
}

/**
 * The scopes of all workers whose event loop is not blocked, for `Offer.others`. Workers with the same scope share an
 * item.
 */
export function liveScopes(workers: KnownWorkers): Offer['others'] {
  const scopes = new Map<string, Offer['others'][number]>()
  for (const worker of workers.all().filter(({ isBlocked }) => !isBlocked))
    for (const module of modulesOf(worker)) {
      const counts = worker.limits[module]?.slots ?? [Infinity]
      const slots = Math.min(
        executionsMax,
        counts.reduce((sum, count) => sum + count, 0),
      )
      const termsOf = (queue: string | undefined): Terms | undefined => {
        const routes = versionsFor(workers, worker, module, queue)
        return routes && { routes }
      }
      for (const { queues, routes } of scopesOf(module, namedQueuesOf(workers, module), termsOf)) {
        const id = JSON.stringify([module, queues, routes])
        const { slots: earlierSlots = 0, workers: earlier = [] } = scopes.get(id) ?? {}
        scopes.set(id, { module, queues, routes, slots: earlierSlots + slots, workers: [...earlier, worker.address] })
      }
    }
  return [...scopes.values()]
}

export function without(among: Among, left: readonly string[]): Among {
  if (left.length === 0) return among
  return 'only' in among
    ? { only: among.only.filter((each) => !left.includes(each)) }
    : { except: [...among.except, ...left] }
}

/** Queues with equal terms share a scope. */
interface Terms {
  readonly routes: Among
  readonly serving?: number
}

/**
 * Divides a module's queues into scopes. It asks for the terms of the implicit queue, of each named queue, and of all
 * others together, and joins the queues that get the same answer.
 * @param termsOf - undefined if the worker takes nothing from the queue.
 */
function scopesOf(
  module: string,
  named: readonly string[],
  termsOf: (queue: string | undefined) => Terms | undefined,
): WorkerScope[] {
  const ids = ['', ...named, unnamedQueue]
  const queues = ids.map((id) => ({ id, terms: termsOf(id || undefined) }))
  return [...Map.groupBy(queues, ({ terms }) => JSON.stringify(terms)).values()].flatMap((alike) => {
    const [first] = alike
    if (first?.terms === undefined) return []
    const own = new Set(alike.map(({ id }) => id))
    return {
      module,
      queue: first.id || undefined,
      queues: own.has(unnamedQueue) ? { except: ids.filter((id) => !own.has(id)) } : { only: [...own] },
      routes: withSuspects(first.terms.routes),
    }
  })
}

/**
 * The routes that the worker takes from a queue, apart from addresses. Undefined if it does not take that queue. A
 * worker with the newest code takes all routes except the versions that others have. Any other takes only its own.
 */
function versionsFor(
  workers: KnownWorkers,
  worker: KnownWorker,
  module: string,
  queue: string | undefined,
): Among | undefined {
  const candidates = workers.candidatesOf(module, queue)
  if (!worker.bundles.has(module) && !candidates.some((each) => each.worker === worker)) return undefined
  const bundled = workers.all().flatMap(({ bundles }) => bundles.get(module) ?? [])
  const versions = [...new Set([...candidates.map(({ version }) => version), ...bundled])]
  const own = versions.filter((version) => workers.takersOf(module, version, queue).includes(worker))
  if (!workers.of(module, queue).includes(worker)) return { only: own.map(versionRouteOf) }
  return { except: versions.filter((version) => !own.includes(version)).map(versionRouteOf) }
}

/** A run that is suspected of crashing workers has a variant of its route, which belongs to the same scope. */
function withSuspects(routes: Among): Among {
  if ('only' in routes) return { only: [...routes.only, ...routes.only.map(suspectRouteOf)] }
  return { except: [...routes.except, ...routes.except.map(suspectRouteOf)] }
}

function modulesOf({ code, bundles }: KnownWorker): string[] {
  return [...new Set([...code.keys(), ...bundles.keys()])]
}

function namedQueuesOf(
  workers: KnownWorkers,
  module: string,
  own: readonly Pick<WorkerLimits, 'queues'>[] = [],
): string[] {
  const limits = [...workers.all().map((worker) => worker.limits[module]), ...own]
  return [...new Set(limits.flatMap((each) => each?.queues ?? []))]
}
