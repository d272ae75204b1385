/** The values of runs for a thin client, which has no disk and reaches no host. Large ones are in the system's shared store. */
import { CardumenError, isCardumenError, restated } from '../../base/cardumen-error.ts'
import { Lazy } from '../../base/lazy.ts'
import { type ContentReference, encodeReference, referenceKey, inlineBytesMax, type Uncollected } from './interface.ts'
import type { SharedStoreParts } from './shared-store.ts'
import { type Values, valuesOf } from './stored-values.ts'

/** `Contents.collectEverywhere` for a thin client. */
export async function collectShared(parts: SharedStoreParts): Promise<Uncollected[]> {
  const [{ SharedStore }, { collectObjects }, { uncollectedAfter }] = await Promise.all([
    import('./shared-store.ts'),
    import('./collect-objects.ts'),
    import('./prompt-collection.ts'),
  ])
  const { engine, clock } = parts
  const shared = new SharedStore(parts)
  const store = { kind: 'store', name: await shared.current() } as const
  return [
    { kind: 'host', name: 'every host', message: 'A client cannot reach their disks.' },
    ...(await uncollectedAfter(store, collectObjects({ engine, clock, endError: undefined }, shared))),
  ]
}

export function sharedValues(parts: SharedStoreParts): Values {
  const shared = new Lazy(async () => new (await import('./shared-store.ts')).SharedStore(parts))
  const add = async (bytes: Uint8Array, holder: string, labels?: readonly string[]): Promise<ContentReference> => {
    const rowsOf = ({ digest, sizeBytes }: ContentReference) => {
      const value = encodeReference({ sizeBytes, atMs: parts.clock.wallMs(), isStored: true, labels })
      return { then: [{ kind: 'put', key: referenceKey(digest, holder), value } as const] }
    }
    const store = await shared.get()
    const target = await store.target()
    const reference = target && (await store.addBytes(target, bytes, { rowsOf }))
    if (reference !== undefined) return reference
    throw new CardumenError(
      'too-large',
      `The system keeps values over ${inlineBytesMax} bytes on its hosts' disks, which a client cannot reach.`,
    )
  }
  return valuesOf(parts, {
    add: (bytes, holder, _signal, labels) =>
      add(bytes, holder, labels).catch((error: unknown) => {
        // What is left over has no effect on the caller's work.
        throw isCardumenError(error) ? restated(error, { executed: 'no' }) : error
      }),
    async read(value) {
      const store = await shared.get()
      const location = await store.locate(value.digest)
      if (location !== undefined) return await store.whole(location)
      throw new CardumenError(
        'content-missing',
        `The content ${value.digest} is not in the shared store, and a client cannot reach the hosts' disks.`,
      )
    },
  })
}
