/**
 * Resources: locks, queues, topics and the like as objects, so that the directory names them and capabilities guard them.
 * A resource only says what it is; its users keep their state in the engine, under its id.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import { defineService } from '../../../kernel/service.ts'
import { namesToRow } from '../directory/client.ts'

export type ResourceKind =
  | 'lock'
  | 'semaphore'
  | 'signalling semaphore'
  | 'event'
  | 'leader'
  | 'object'
  | 'queue'
  | 'schedule'
  | 'segment'
  | 'service'
  | 'topic'
  | 'space'
  | 'group'

/**
 * For each kind, the function that deletes the data of a resource that is being destroyed, or undefined if the kind stores
 * none. It must be safe to repeat. The resource goes last, so that a failed call can be repeated, unless the function
 * removes it earlier.
 */
export type Removers = {
  readonly [Kind in ResourceKind]:
    | ((id: string, removeResource: () => Promise<unknown>) => Promise<unknown>)
    | undefined
}

/** What the server of resources does for each kind. */
export interface ResourceKinds {
  readonly removers: Removers
  readonly describers: Describers
}

export interface Resource {
  /** Hexadecimal. A resource that is removed and created again under the same path has the same id. */
  readonly id: string
  readonly kind: ResourceKind
  /** The path under which it was created, from the root directory of the process that did so. */
  readonly path: string
  readonly capability: Capability
  /** The rights of the capability. */
  readonly rights: number
  /** The object number of the capability. */
  readonly object: number
  /** Only for the use that has created it. A restored resource has stored state all the same. */
  readonly isNew?: true
}

export const resourcesIdentity = '_places'

/** Has only the operations that every object has. */
export const ResourceService = defineService('places', {})

/** @throws CardumenError `option-invalid`, `name-invalid`, `too-large`. */
export function checkTarget(target: string | Capability, kind: ResourceKind): void {
  if (target instanceof Capability) return
  if (typeof target === 'string' && target.startsWith('/')) return void namesToRow(target)
  throw new CardumenError(
    'option-invalid',
    `Each ${kind} is named by a capability or a path, such as "/${kind}s/reports".`,
  )
}

/** The line of `info` for the kinds that have more to tell than their name. */
export type Describers = { readonly [Kind in ResourceKind]?: (id: string) => Promise<string> }
