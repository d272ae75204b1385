/**
 * Preloaded into the programs that a member runs: ends the program when the member has ended.
 *
 * The member holds the other end of the socket at descriptor 3. On Windows, where a process cannot catch the signals of
 * another, it sends their names there, one on each line, and each is answered with whether the program listens to it.
 *
 * Loaded with the query `?suspended`, it keeps Node from loading the program until the line `start` arrives.
 */
import { Socket } from 'node:net'
import { isMainThread } from 'node:worker_threads'

const parentDescriptor = 3
const killedCode = 137

// Threads and forked children inherit the preload, but the socket is not theirs.
if (isMainThread && process.send === undefined) {
  const parent = new Socket({ fd: parentDescriptor, readable: true, writable: true })
  parent.on('error', () => undefined)
  parent.on('close', () => process.exit(killedCode))
  const started = Promise.withResolvers<void>()
  parent.setEncoding('latin1').on('data', (lines: string) => {
    for (const name of lines.trim().split('\n') as (NodeJS.Signals | 'start')[]) {
      if (name === 'start') {
        started.resolve()
        continue
      }
      parent.write(process.listenerCount(name) > 0 ? 'y' : 'n')
      process.emit(name, name)
    }
  })
  if (import.meta.url.endsWith('?suspended')) await started.promise
  parent.unref()
}
