/** The checks that `doctor` adds on an enrolled host: its certificates, each node of etcd, and the agents and clocks of all hosts. */
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { isCardumenError } from '../base/cardumen-error.ts'
import { messageOf } from '../base/thrown.ts'
import { parseEtcdAddress } from '../engines/etcd/address.ts'
import { EtcdClient } from '../engines/etcd/client.ts'
import { revokesLiveLeases } from '../engines/etcd/known-faults.ts'
import { agentName, runningDaemons } from '../node/daemons/daemon-records.ts'
import { fingerprintOf, validityOf } from '../node/hosts/certificates.ts'
import { listHosts } from '../node/hosts/host-engine.ts'
import { enrolledHost } from '../node/hosts/host-file.ts'
import { checkClock, greet } from '../node/hosts/redeeming/joiner.ts'
import { ok, type Result, warn } from './finding.ts'
import { counted, duration, size } from './units.ts'

const renewalMs = 30 * 86_400_000
const nodeTimeoutMs = 2_000
const clockOffsetMsMax = 10_000

export function certificates(folder: string): Result {
  const host = enrolledHost(folder)
  const next = 'Enrol this host again: "cardumen host leave", then "cardumen join" with a new token.'
  const own = new X509Certificate(host.certificate)
  if (!own.verify(new X509Certificate(host.authority).publicKey) || !own.checkPrivateKey(createPrivateKey(host.key)))
    return { result: 'fail', detail: `the key and the certificates of the host "${host.name}" do not match`, next }
  const { fromMs, untilMs } = validityOf(host.certificate)
  const [from, until] = [fromMs, untilMs].map((ms) => new Date(ms).toISOString().slice(0, 10))
  const detail = `the host "${host.name}" is certified from ${from} to ${until}`
  if (Date.now() < fromMs || Date.now() > untilMs) return { result: 'fail', detail, next: `Check the clock. ${next}` }
  return untilMs - Date.now() < renewalMs ? warn(detail, next) : ok(detail)
}

export function agent(folder: string): Result {
  const record = runningDaemons(folder).find(({ name }) => name === agentName)
  if (record !== undefined) return ok(`pid ${record.pid}`)
  return warn('not running, so this host redeems no tokens and may report deaths late', 'Run "cardumen up".')
}

export async function etcdNodes(folder: string): Promise<Result> {
  const { engine } = enrolledHost(folder)
  const { endpoints, usesTls, prefix } = parseEtcdAddress(engine)
  const versions: string[] = []
  const look = async (endpoint: string): Promise<string> => {
    using client = new EtcdClient({ ...engine, address: `etcd${usesTls ? '' : '+plain'}://${endpoint}${prefix}` })
    const status = await client.call('Maintenance/Status', {}, { timeoutMs: nodeTimeoutMs }).catch((error: unknown) => {
      // The node is not at fault if it refuses this host; the check of the engine reports that.
      if (isCardumenError(error, 'engine-refused')) return undefined
      const reason = messageOf((isCardumenError(error) && error.cause) || error)
      throw new Error(reason.startsWith(endpoint) ? reason : `${endpoint}: ${reason}`)
    })
    if (status === undefined) return `${endpoint} answers`
    const alarms = status.repeated(8).join(', ')
    if (alarms !== '') throw new Error(`${endpoint} reports ${alarms}`)
    versions.push(status.text(2))
    return `${endpoint} has version ${status.text(2)} and ${size(status.number(3))}`
  }
  const nodes = await Promise.allSettled(endpoints.map(look))
  const detail = nodes.map((node) => (node.status === 'fulfilled' ? node.value : messageOf(node.reason))).join('; ')
  if (nodes.some((node) => node.status === 'rejected'))
    return warn(detail, 'Start, repair or replace those nodes; "cardumen host engine" changes the endpoints.')
  if (nodes.length === 1 || !versions.some(revokesLiveLeases)) return ok(detail)
  return warn(
    detail,
    'Upgrade etcd to 3.4.31, 3.5.13 or later: an older leader that has stalled can expel members that are healthy.',
  )
}

/** @throws CardumenError `clock-wrong`. */
export async function hosts(folder: string): Promise<Result> {
  const fingerprint = fingerprintOf(enrolledHost(folder).authority)
  const all = await listHosts(folder)
  const looks = all.map(async ({ name, state, hasAgent, agent: endpoint = '' }): Promise<string[]> => {
    if (!hasAgent) return [`${name} ${state === 'down' ? 'is down' : 'has no agent'}`]
    const greeted = await greet(endpoint, fingerprint).catch(messageOf)
    if (typeof greeted === 'string') return [`${name} cannot be reached at ${endpoint} (${greeted})`]
    greeted.socket.destroy()
    checkClock(greeted.aheadMs, `the host "${name}"`)
    const offsetMs = Math.abs(greeted.aheadMs)
    return offsetMs > clockOffsetMsMax ? [`the clock of ${name} differs by ${duration(offsetMs)}`] : []
  })
  const problems = (await Promise.all(looks)).flat()
  if (problems.length === 0) return ok(`${counted(all.length, 'host')}; all answer, and their clocks agree`)
  return warn(problems.join('; '), 'Run "cardumen up" there, and check the firewall and the time service.')
}
