/**
 * `cardumen etcd-config`: a folder for each node of an etcd cluster, with its certificate and its configuration.
 *
 * Paths in a configuration are relative, so its folder can be copied anywhere. etcd has an authority of its own: under the
 * system's, every host could issue a certificate in the name of an etcd node.
 */
import { existsSync, readdirSync } from 'node:fs'
import { isIP } from 'node:net'
import { join, resolve } from 'node:path'
import { CardumenError, invalidOption } from '../../../base/cardumen-error.ts'
import { hostAndPort } from '../../../engines/etcd/etcd-address.ts'
import { readPrivateFile, writePrivateFile } from '../local/private-file.ts'
import { createAuthority, type Credentials, fingerprintOf, issueLeaf } from './certificates.ts'
import { isLoopbackAddress } from './host-location.ts'

export interface EtcdConfigOptions {
  /** Each is `HOST[:CLIENTPORT[:PEERPORT]]`. */
  readonly nodes: readonly string[]
  readonly out: string
  /** Whether nodes without data join a cluster that is running. */
  readonly existing?: boolean | undefined
  /** Gets a copy of the authority's certificate, for `init`. */
  readonly stateFolder?: string
}

export interface EtcdConfig {
  /** Lacks only the system's prefix. */
  readonly address: string
  /** The file of the authority's certificate. */
  readonly ca: string
  readonly nodes: readonly { readonly name: string; readonly folder: string; readonly peerUrl: string }[]
}

interface EtcdNode {
  readonly name: string
  /** Both are `host:port`. */
  readonly client: string
  readonly peer: string
}

export function engineCaPath(stateFolder: string): string {
  return join(stateFolder, 'engine-ca.pem')
}

/**
 * Keeps the authority that `out` has from an earlier call, and the data of its nodes.
 * @throws CardumenError `option-invalid`, `state-unwritable`.
 */
export function writeEtcdConfig(options: EtcdConfigOptions): EtcdConfig {
  const { existing = false, stateFolder } = options
  const out = resolve(options.out)
  const nodes = options.nodes.map(parseNode)
  const repeated = nodes.flatMap((node) => [node.client, node.peer]).find((each, at, all) => all.indexOf(each) !== at)
  if (repeated !== undefined) throw new CardumenError('option-invalid', `${repeated} would be used twice.`)
  const authority = authorityIn(out, existing)
  for (const node of nodes) {
    const { host } = hostAndPort(node.client)
    // etcd compares a peer's certificate with the source of its connection, which on loopback is always 127.0.0.1.
    const addresses = isLoopbackAddress(host) ? [host, '127.0.0.1'] : [host]
    const { certificate, key } = issueLeaf(authority, { name: 'etcd node', addresses })
    const files = {
      'ca.pem': authority.certificate,
      'node.pem': certificate,
      'node-key.pem': key,
      'etcd.yaml': configurationOf(node, nodes, fingerprintOf(authority.certificate).slice(0, 16), existing),
    }
    for (const [file, text] of Object.entries(files)) writePrivateFile(join(out, node.name, file), text)
  }
  if (stateFolder !== undefined) writePrivateFile(engineCaPath(stateFolder), authority.certificate)
  return {
    address: `etcd://${nodes.map((node) => node.client).join(',')}`,
    ca: join(out, 'ca.pem'),
    nodes: nodes.map(({ name, peer }) => ({ name, folder: join(out, name), peerUrl: `https://${peer}` })),
  }
}

function parseNode(text: string): EtcdNode {
  const [, host = '', clientPort, peerPort] =
    /^(\w[\w-]*(?:\.[\w-]+)*|\[[\da-f:]+\])(?::(\d+))?(?::(\d+))?$/.exec(text.toLowerCase()) ?? []
  const client = Number(clientPort ?? 2379)
  const peer = Number(peerPort ?? client + 1)
  const isValid = [client, peer].every((port) => port > 0 && URL.canParse(`https://${host}:${port}`))
  if (!isValid || /^[0.:[\]]+$/.test(host))
    throw invalidOption('A node', JSON.stringify(text), 'HOST, HOST:CLIENTPORT or HOST:CLIENTPORT:PEERPORT')
  const name = host.replaceAll(/[[\]]/g, '').replaceAll(':', '_') + (clientPort === undefined ? '' : `-${client}`)
  return { name, client: `${host}:${client}`, peer: `${host}:${peer}` }
}

function authorityIn(out: string, existing: boolean): Credentials {
  const [certificate, key] = ['ca.pem', 'ca-key.pem'].map((file) => readPrivateFile(join(out, file)))
  if (certificate !== undefined && key !== undefined) return { certificate, key }
  if (existing || certificate !== undefined)
    throw new CardumenError('option-invalid', `${out} lacks ca.pem or ca-key.pem, the authority of the cluster.`, {
      hint: 'With --out, name the folder that the first "cardumen etcd-config" wrote.',
    })
  // The folder gets a .gitignore, which would also hide the user's own files.
  if (key === undefined && existsSync(out) && readdirSync(out).some((file) => file !== '.gitignore'))
    throw new CardumenError('option-invalid', `${out} is not empty.`, { hint: 'Name a new folder with --out.' })
  const authority = createAuthority({ name: 'etcd authority', ...(key !== undefined && { key }) })
  writePrivateFile(join(out, 'ca-key.pem'), authority.key)
  writePrivateFile(join(out, 'ca.pem'), authority.certificate)
  return authority
}

/** etcd cannot listen on a DNS name, so such a node listens on all interfaces. */
function listenUrl(endpoint: string): string {
  const { host, port } = hostAndPort(endpoint)
  return `https://${isIP(host) !== 0 || host === 'localhost' ? endpoint : `0.0.0.0:${port}`}`
}

function configurationOf(node: EtcdNode, nodes: readonly EtcdNode[], cluster: string, existing: boolean): string {
  return `# Start etcd in this folder: etcd --config-file etcd.yaml
name: '${node.name}'
data-dir: data
listen-client-urls: '${listenUrl(node.client)}'
advertise-client-urls: 'https://${node.client}'
listen-peer-urls: '${listenUrl(node.peer)}'
initial-advertise-peer-urls: 'https://${node.peer}'
initial-cluster: '${nodes.map(({ name, peer }) => `${name}=https://${peer}`).join(',')}'
initial-cluster-token: cardumen-${cluster}
initial-cluster-state: ${existing ? 'existing' : 'new'}
logger: zap
enable-grpc-gateway: false

# Clients log in with a password; "cardumen init" turns that on.
client-transport-security:
  cert-file: node.pem
  key-file: node-key.pem
peer-transport-security:
  cert-file: node.pem
  key-file: node-key.pem
  trusted-ca-file: ca.pem
  client-cert-auth: true
# Every process logs in when it starts. Generated passwords have 192 random bits and need no slow hash.
bcrypt-cost: 4

# A node that returns after a cut does not depose the leader.
pre-vote: true
# Clients may ping every 500 ms, given in nanoseconds.
grpc-keepalive-min-time: 500000000
# Writes that wait travel together, in one transaction.
max-txn-ops: 512
# 8 GiB, the most that etcd recommends; its default is 2 GiB. Defragmenting needs as much free disk again.
quota-backend-bytes: 8589934592
# Without compaction, old revisions fill etcd's quota.
auto-compaction-mode: periodic
auto-compaction-retention: 1h
`
}
