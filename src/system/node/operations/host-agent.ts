/**
 * The agent of a host: it shows that the host is up, redeems tokens, and keeps the engine's address in `host.json` current.
 * Since it has the engine open, it also reports the death of the host's last member. It is not a member itself.
 */
import { addAbortListener } from 'node:events'
import { CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import { messageOf } from '../../../base/thrown.ts'
import { parseEtcdAddress } from '../../../engines/etcd/etcd-address.ts'
import { claimRow } from '../../../kernel/engine-rows.ts'
import { follow } from '../../../kernel/follow-prefix.ts'
import type { Engine } from '../../../platform/engine.ts'
import { hostClock } from '../../../os/host-clock.ts'
import { openConverted } from '../conversion/open-converted.ts'
import { validityOf } from '../../../core/node/hosts/certificates.ts'
import { refuseCopy } from '../../../core/node/hosts/copied-host.ts'
import { openHostEngine } from '../../../core/node/hosts/host-engine.ts'
import { enrolledHost, type HostFile, onAddressChanged, writeHostFile } from '../../../core/node/hosts/host-file.ts'
import { leadsHere } from '../../../core/node/hosts/host-location.ts'
import { agentRows, engineAddressKey, hostRows, tokenRows } from '../../../core/node/hosts/host-rows.ts'
import { TokenServer } from '../../../core/node/hosts/redeeming/token-server.ts'
import { encryptionKeyOf } from '../../../core/node/local/encryption-key.ts'

const leaseTtlMs = 10_000

export interface AgentEvents {
  log(text: string): void
  /** Called when the engine has confirmed that this is the host, before the agent shows that it is up. */
  onConnected?: ((engine: Engine) => Promise<void>) | undefined
  onServing(): void
}

/**
 * Serves until the signal aborts.
 * @throws CardumenError `lease-lost`, `name-taken`, and the errors of the engine; the caller starts it again.
 */
export async function serveAgent(folder: string, signal: AbortSignal, events: AgentEvents): Promise<void> {
  const log = (text: string): void => events.log(text)
  const host = enrolledHost(folder)
  await using engine = await openConverted(() => openHostEngine(folder, host, signal), {
    encryptionKey: encryptionKeyOf(),
    keyUse: 'looks',
    raiseFormat: async () =>
      (await import('../conversion/earlier-system.ts')).raiseFormat({ folder, server: host.engine, signal }),
    signal,
    warn: log,
  })
  // Closing the engine ends the lease, and every request that waits for an etcd that is away.
  using _stopping = addAbortListener(signal, () => void engine.close())
  const row = await hostRows.get(engine, host.name)
  if (row?.value.id !== host.id)
    throw new CardumenError('engine-refused', `The system has no host "${host.name}" any more.`)
  await refuseCopy(folder, engine)
  await events.onConnected?.(engine)
  using server = new TokenServer(host, engine, log)
  const agentPort = await server.listen(row.value.agentPort)
  const certifiedUntilMs = validityOf(host.certificate).untilMs
  const lease = await engine.grantLease({ ttlMs: leaseTtlMs })
  const claimed = await claimRow({ engine, clock: hostClock }, agentRows.key(host.name), [
    agentRows.put(host.name, { pid: process.pid }, lease.id),
    hostRows.put(host.name, { ...row.value, address: host.address, agentPort, certifiedUntilMs }),
    // The credentials have arrived, so their sealed copy is no longer needed.
    { kind: 'delete', key: tokenRows.key(host.id) },
  ])
  if (typeof claimed !== 'number')
    throw new CardumenError('name-taken', 'The lease of an earlier agent has not ended yet.')
  log(`listening on ${host.address}, port ${agentPort}, pid ${process.pid}`)
  events.onServing()
  const adopt = ({ value }: { readonly value: Uint8Array }): void =>
    adoptAddress(folder, Buffer.from(value).toString(), log)
  const following = await follow({ engine, clock: hostClock }, engineAddressKey, {
    onListing: (entries) => entries.forEach(adopt),
    onChange: (change) => void (change.kind === 'put' && adopt(change)),
  })
  await noteOwnAddress(folder, host)
  const moved = Promise.withResolvers<string>()
  using _moves = onAddressChanged(folder, host.address, (address) => Promise.resolve(moved.resolve(address)))
  const address = await Promise.race([lease.ended, moved.promise])
  await following.close()
  if (address !== undefined) throw new CardumenError('lease-lost', `The address of this host is now ${address}.`)
  if (!signal.aborted) throw engine.failure ?? new CardumenError('lease-lost', 'Its lease has ended.')
}

/** For a host whose older file lacks `isAddressOwn`, or whose name did not resolve when it was enrolled. */
async function noteOwnAddress(folder: string, { address, isAddressOwn }: HostFile): Promise<void> {
  if (isAddressOwn === true || (await leadsHere(address)) !== true) return
  try {
    const host = enrolledHost(folder)
    if (host.address === address) writeHostFile(folder, { ...host, isAddressOwn: true })
  } catch (error) {
    // The next start tries again.
    if (!isCardumenError(error)) throw error
  }
}

function adoptAddress(folder: string, address: string, log: (text: string) => void): void {
  try {
    const host = enrolledHost(folder)
    if (host.engine.address === address) return
    const engine = { ...host.engine, address }
    if (parseEtcdAddress(engine).usesTls !== parseEtcdAddress(host.engine).usesTls)
      return log(`did not adopt ${address}, which turns TLS on or off: run "cardumen host engine" on this host`)
    writeHostFile(folder, { ...host, engine })
    log(`the engine's address is now ${address}`)
  } catch (error) {
    log(`could not adopt the engine's new address: ${messageOf(error)}`)
  }
}
