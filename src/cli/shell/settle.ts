/** Frees the memory that a long-lived process needed only for starting, and from then on that of large messages early. */
import { flushCompileCache } from 'node:module'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { earlyCollection } from '../../core/node/local/early-collection.ts'

const settleMs = 1_000

export function settleSoon(): void {
  setTimeout(() => {
    flushCompileCache()
    setFlagsFromString('--expose-gc')
    const collect = runInNewContext('gc') as (options: object) => void
    collect({ type: 'major', execution: 'sync', flavor: 'last-resort' })
    earlyCollection.collect = collect
  }, settleMs).unref()
}
