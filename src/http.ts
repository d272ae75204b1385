/**
 * The public entry point for serving a service as JSON over HTTP. No other entry point loads this one.
 */
import './check-node.ts'

export { type HttpHandler, httpHandler, type HttpOptions } from './http/handler.ts'
export { type OpenApiDocument, openApiOf, type OpenApiOptions } from './http/open-api.ts'
export { type ServedHttp, serveHttp, type ServeHttpOptions } from './http/serve.ts'
