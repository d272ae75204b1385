/**
 * The shared store of a system, for code that has its engine but no member: `join` before it joins, and copies of a system.
 *
 * To copy a content out, `locate(digest)` it, and read its `blocks`; one without a location is on the hosts' disks. To copy
 * it in, `write(digest, pieces)` once its reference exists; that returns false if the system keeps contents on disks. A backup
 * leaves out the rows under `objectRowPrefix`. A migration may keep them, and then need not copy what is in a bucket.
 */
import type { Signal } from '../../../base/signal.ts'
import { hostClock } from '../../../os/host-clock.ts'
import { warnOnProcess } from '../../../os/process-warning.ts'
import type { Engine } from '../../../platform/engine.ts'
import { openSharedStore, type SharedStore } from '../../contents/client.ts'
import { checkBucketQuery } from '../buckets/bucket-address.ts'
import { contentHashes, openBucket } from './content-folder.ts'
import { hostCrypto } from './host-crypto.ts'
import { withSystemTime } from '../../../platform/system-time.ts'

/** @param closed - cancels requests to buckets. */
export function sharedStoreOf(engine: Engine, closed?: Signal): Promise<SharedStore> {
  return openSharedStore({
    engine,
    clock: withSystemTime(hostClock, engine.time),
    crypto: hostCrypto,
    hashes: contentHashes,
    openBucket,
    closed,
  })
}

/** Records where the system stores new contents, and warns if that replaces another choice. */
export async function chooseStore(engine: Engine, address: string, signal: Signal | undefined): Promise<void> {
  checkBucketQuery(address)
  const shared = await sharedStoreOf(engine, signal)
  const before = await shared.choose(String(address))
  if (before === undefined) return
  const text = `All members now store new contents in "${await shared.current()}". Keep "${before}": it has the earlier ones.`
  warnOnProcess(text)
}
