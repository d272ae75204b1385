/** An HTTP server on a port of its own, with bounds on what a client can make it hold. */
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { CardumenError } from '../base/cardumen-error.ts'
import { messageOf } from '../base/thrown.ts'

const headerBytesMax = 16 * 1_024
const headersMsMax = 60_000
/** For the whole request to arrive. The answer may take longer. */
const requestMsMax = 300_000
const connectionsMax = 4_096

export interface ListenOptions {
  /** Default: a free port. */
  readonly port?: number | undefined
  /** An address of this machine. Default 127.0.0.1. */
  readonly listen?: string | undefined
}

export interface Listener {
  /** Ends with a slash. */
  readonly url: string
  /** Stops listening, and cuts off the requests that are still running after `timeoutMs`. Never rejects. */
  close(timeoutMs?: number): Promise<void>
}

/**
 * @param subject - begins the message of the error.
 * @param requestTimeout - 0 for a handler that takes uploads of any length, and limits their pauses itself.
 * @throws CardumenError `option-invalid` if it cannot listen.
 */
export async function listen(
  subject: string,
  handler: RequestListener,
  options: ListenOptions,
  requestTimeout = requestMsMax,
): Promise<Listener> {
  const limits = { maxHeaderSize: headerBytesMax, headersTimeout: headersMsMax, requestTimeout }
  const server = createServer(limits, (request, response) => {
    response.once('close', () => server.listening || server.closeIdleConnections())
    handler(request, response)
  })
  server.maxConnections = connectionsMax
  try {
    // An empty address would mean every interface.
    await once(server.listen(options.port ?? 0, options.listen || '127.0.0.1'), 'listening')
  } catch (cause) {
    const hint = 'Choose another port, or an address of this machine.'
    throw new CardumenError('option-invalid', `${subject} cannot listen: ${messageOf(cause)}.`, { hint, cause })
  }
  const { address, family, port } = server.address() as AddressInfo
  const closed = new Promise((resolve) => void server.once('close', resolve))
  return {
    url: `http://${family === 'IPv6' ? `[${address}]` : address}:${port}/`,
    async close(timeoutMs = 0) {
      server.close()
      if (timeoutMs === 0) server.closeAllConnections()
      const timer = setTimeout(() => server.closeAllConnections(), timeoutMs)
      await closed
      clearTimeout(timer)
    },
  }
}
