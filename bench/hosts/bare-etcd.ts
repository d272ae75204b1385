/**
 * The floor for puts to etcd: one HTTP/2 connection, and all puts that wait in one flat transaction.
 *
 * It checks nothing but the status, decodes no answer, and survives no fault. etcd must allow that many operations.
 */
import { connect, type IncomingHttpHeaders } from 'node:http2'
import type { EngineAdapter } from '../engine/bench-engine.ts'

const HEADERS = { ':method': 'POST', 'content-type': 'application/grpc', te: 'trailers' }

export const adapter: EngineAdapter = {
  async open(_folder, address = '') {
    const { host, pathname } = new URL(address)
    const session = connect(`http://${host}`)
    const call = (method: string, parts: readonly Uint8Array[]): Promise<void> =>
      new Promise((resolve, reject) => {
        const body = Buffer.concat([Buffer.alloc(5), ...parts])
        body.writeUInt32BE(body.length - 5, 1)
        const onStatus = (headers: IncomingHttpHeaders): void => {
          if (headers['grpc-status'] === '0') resolve()
          else if (headers['grpc-status'] !== undefined) reject(new Error(String(headers['grpc-message'])))
        }
        const stream = session.request({ ...HEADERS, ':path': `/etcdserverpb.KV/${method}` })
        stream.on('response', onStatus).on('trailers', onStatus).on('error', reject).resume().end(body)
      })
    const waiting: Uint8Array[] = []
    let sent: Promise<void> = Promise.resolve()
    return {
      put(key, value) {
        if (waiting.length === 0) sent = sent.then(nextTick).then(() => call('Txn', waiting.splice(0)))
        // Keys and values of the bench are so short that every length is one byte.
        const name = `${pathname}/data/rows/${key}`
        const size = name.length + value.length + 4
        const head = String.fromCharCode(0x12, size + 2, 0x12, size, 0x0a, name.length)
        waiting.push(Buffer.from(head + name + String.fromCharCode(0x12, value.length), 'latin1'), value)
        return sent
      },
      get: () => Promise.reject(new Error('the bare client only puts')),
      close: async () => session.destroy(),
    }
  },
}

function nextTick(): Promise<void> {
  return new Promise((resolve) => process.nextTick(resolve))
}
