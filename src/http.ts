/**
 * The public entry point for HTTP: services as JSON, the events of runs, and files over WebDAV. No other entry point loads this one.
 */
import './check-node.ts'

export { davHandler, type DavOptions } from './http/dav/dav-handler.ts'
export { breakDavLocks, type DavLock, listDavLocks } from './http/dav/lock-breaking.ts'
export { createDavPassword, type DavPassword, listDavPasswords, removeDavPassword } from './http/dav/passwords.ts'
export { serveDav, type ServeDavOptions } from './http/dav/serve-dav.ts'
export type { AccessEntry } from './core/node/local/access-log.ts'
export { type HttpHandler, httpHandler, type HttpOptions } from './http/http-handler.ts'
export { type OpenApiDocument, openApiOf, type OpenApiOptions } from './http/open-api.ts'
export { eventsResponse, sendEvents, type ServeEventsOptions } from './http/run-events.ts'
export { type ServedHttp, serveHttp, type ServeHttpOptions } from './http/serve-http.ts'
export { type TokenHandler, tokenHandler, type TokenHandlerOptions } from './http/token-handler.ts'
