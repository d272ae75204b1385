/** The public entry point for connecting two systems (`docs/guides/http/gateway.md`). No other entry point loads this one. */
import './check-node.ts'

export { type ConnectedGateway, connectGateway, type ConnectGatewayOptions } from './gateway/connect-gateway.ts'
export { type Grant, grant, type GrantOptions, listGrants, revokeGrants } from './gateway/grants.ts'
export type { Quota } from './gateway/quota.ts'
export { type ServedGateway, serveGateway, type ServeGatewayOptions } from './gateway/gateway-server.ts'

// The types that the declarations above mention.
export type { GivenQuota } from './gateway/quota.ts'
export type { AccessLogOptions } from './core/node/local/access-log.ts'
