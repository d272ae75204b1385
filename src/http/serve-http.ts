/** A service on an HTTP port of its own, as `cardumen http` serves it. */
import { CardumenError } from '../base/cardumen-error.ts'
import { closeTimeoutMsDefault } from '../kernel/closing-time.ts'
import type { Service } from '../kernel/service.ts'
import type { System } from '../system/system.ts'
import { httpHandler, httpOptionNames, type HttpOptions, needsCredentials } from './http-handler.ts'
import { handlerOptionsOf, listen, type ListenOptions } from './http-listener.ts'
import { isLoopbackAddress } from './request-source.ts'

/** The options of `serveHttp`. */
export interface ServeHttpOptions extends Omit<HttpOptions, 'path' | 'acceptLoopback'>, ListenOptions {}

/** A listener that `serveHttp` or `serveDav` has started. */
export interface ServedHttp extends AsyncDisposable {
  /** Ends with a slash; append an operation, or `openapi.json`. */
  readonly url: string
  /** Stops listening, ends the streams, and gives running calls 10 seconds. It also closes when the system does. */
  close(): Promise<void>
}

/** @throws CardumenError `option-invalid`, also if it cannot listen, or for an address beyond loopback without credentials. */
export async function serveHttp(system: System, service: Service, options: ServeHttpOptions = {}): Promise<ServedHttp> {
  const { listen: address } = options
  const handlerOptions = handlerOptionsOf('serveHttp', options, httpOptionNames)
  const handler = httpHandler(system, service, {
    ...handlerOptions,
    // The port serves nothing else, so no proxy leads to it by accident.
    acceptLoopback: !needsCredentials(options),
  })
  if (address && !isLoopbackAddress(address) && !needsCredentials(options))
    throw new CardumenError(
      'option-invalid',
      `Other machines can reach ${address}, so it needs a token or capabilities.`,
    )
  const listener = await listen('The server', handler, options)
  const close = (): Promise<void> => {
    handler.close()
    return listener.close(closeTimeoutMsDefault)
  }
  void system.memberships.ended.then(close)
  return { url: listener.url, close, [Symbol.asyncDispose]: close }
}
