/** A WebDAV gateway on a port of its own, as `cardumen dav` serves it. */
import { closeTimeoutMsDefault } from '../../kernel/closing-time.ts'
import type { System } from '../../system/system.ts'
import { handlerOptionsOf, listen, type ListenOptions } from '../http-listener.ts'
import type { ServedHttp } from '../serve-http.ts'
import { davHandler, davOptionNames, type DavOptions, rootOf } from './dav-handler.ts'

/** The options of `serveDav`. */
export interface ServeDavOptions extends Omit<DavOptions, 'path'>, ListenOptions {}

/** @throws CardumenError `option-invalid`, also if it cannot listen; `name-unknown` or `not-a-directory` for the root. */
export async function serveDav(system: System, options: ServeDavOptions): Promise<ServedHttp> {
  const handler = davHandler(system, handlerOptionsOf('serveDav', options ?? {}, davOptionNames))
  if (options.token !== undefined) await system.openDirectory(await rootOf(system, options)).sequence()
  const listener = await listen('The gateway', handler, options, 0)
  const close = (): Promise<void> => {
    handler.close()
    return listener.close(closeTimeoutMsDefault)
  }
  void system.memberships.ended.then(close)
  return { url: listener.url, close, [Symbol.asyncDispose]: close }
}
