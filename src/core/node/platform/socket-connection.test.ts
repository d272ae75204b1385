/** What only Node's sockets do; `test/conformance/network.test.ts` has the rest. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { test } from 'node:test'
import { acceptedConnection } from './socket-connection.ts'

test('an accepted socket reads into the shared buffer, and its server does not keep counting it', async () => {
  const server = createServer({ pauseOnConnect: true }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  connect((server.address() as AddressInfo).port, '127.0.0.1').end(Uint8Array.of(7))
  const [socket] = (await once(server, 'connection')) as [Socket]
  const connection = acceptedConnection(socket)
  const closed = once(server.close(), 'close')
  const reads: unknown[] = []
  const error = await new Promise((onClose) => {
    connection.handle({ onData: (...read) => void reads.push(read), onDrain() {}, onClose })
  })
  await closed
  // Only a read into the shared buffer says whether its chunk is lent.
  assert.deepEqual([error, reads], [undefined, [[Uint8Array.of(7), false]]])
})
