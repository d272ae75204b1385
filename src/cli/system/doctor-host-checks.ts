/** The checks that `doctor` adds on an enrolled host: its certificates and address, each node of etcd, and the agents and clocks of all hosts. */
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { messageOf } from '../../base/thrown.ts'
import { accessToEachNode } from '../../engines/etcd/etcd-address.ts'
import { EtcdInspector, type NodeReport } from '../../engines/etcd/etcd-inspector.ts'
import { revokesLiveLeases, skipsNestedPermissions } from '../../engines/etcd/known-faults.ts'
import { agentName, runningDaemons } from '../../core/node/local/daemon-records.ts'
import { fingerprintOf, validityOf } from '../../core/node/hosts/certificates.ts'
import { listHosts } from '../../core/node/hosts/host-engine.ts'
import { enrolledHost } from '../../core/node/hosts/host-file.ts'
import { leadsHere } from '../../core/node/hosts/host-location.ts'
import { checkClock, greet } from '../../core/node/hosts/redeeming/joiner.ts'
import { startsMembers } from '../shell/earlier-start.ts'
import { ok, type Result, warn } from '../../admin/finding.ts'
import { addressProblems, enrolAgain, etcdProblems, spaceText } from '../../admin/host-health.ts'
import { counted, duration } from '../../admin/units.ts'
import { renewalMs } from '../../admin/problems/system-problem.ts'

const clockOffsetMsMax = 10_000
const repairNodes = 'Start, repair or replace those nodes; "cardumen host engine" changes the endpoints.'

export function certificates(folder: string): Result {
  const host = enrolledHost(folder)
  const next = enrolAgain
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
  const command = startsMembers(folder) ? 'cardumen up --as-before' : 'cardumen up --members 0'
  return warn('not running, so this host redeems no tokens and may report deaths late', `Run "${command}".`)
}

export async function address(folder: string): Promise<Result> {
  const host = enrolledHost(folder)
  const [problem] = await addressProblems(host)
  if (problem !== undefined) return { result: problem.result, detail: problem.detail, next: problem.next }
  if ((await leadsHere(host.address)) === true) return ok(host.address)
  return warn(
    `${host.address} does not lead to this machine`,
    'Unless a router forwards it, run "cardumen host address ADDRESS".',
  )
}

/** For each endpoint, its report, or the result that says why there is none. */
export type NodeLooks = readonly (NodeReport | Result)[]

export function lookAtNodes(folder: string): Promise<NodeLooks> {
  const looks = Array.from(accessToEachNode(enrolledHost(folder).engine), async ([endpoint, access]) => {
    using inspector = new EtcdInspector(access)
    return await inspector.inspect().catch((error: unknown) => {
      // The node is not at fault if it refuses this host; the check of the engine reports that.
      if (isCardumenError(error, 'engine-refused')) return ok(`${endpoint} answers`)
      const reason = messageOf((isCardumenError(error) && error.cause) || error)
      return warn(reason.startsWith(endpoint) ? reason : `${endpoint}: ${reason}`, repairNodes)
    })
  })
  return Promise.all(looks)
}

export function etcdNodes(nodes: NodeLooks): Result {
  const results = nodes.flatMap((node) => ('result' in node ? node : resultsOf(node)))
  const detail = [...new Set(results.map((each) => each.detail))].join('; ')
  const next = new Set(results.flatMap((each) => each.next ?? []))
  if (nodes.length > 1 && versionsOf(nodes).some(revokesLiveLeases))
    next.add(
      'Upgrade etcd to 3.4.31, 3.5.13 or later: an older leader that has stalled can expel members that are healthy.',
    )
  if (next.size === 0) return ok(detail)
  return {
    result: results.some(({ result }) => result === 'fail') ? 'fail' : 'warn',
    detail,
    next: [...next].join(' '),
  }
}

export function etcdPermissions(nodes: NodeLooks): Result {
  const versions = versionsOf(nodes)
  const faulty = versions.filter(skipsNestedPermissions)
  if (faulty.length === 0)
    return ok(versions.length === 0 ? 'not checked, since no node told its version' : 'its version checks them')
  return warn(
    `version ${faulty.join(', ')} does not check them in nested transactions, so every host can read and write all keys`,
    'Upgrade etcd to 3.4.42, 3.5.28, 3.6.9 or later, above all if it has other systems or users.',
  )
}

function versionsOf(nodes: NodeLooks): string[] {
  return [...new Set(nodes.flatMap((node) => ('result' in node ? [] : (node.version ?? []))))]
}

function resultsOf(report: NodeReport): Result[] {
  const { endpoint, version = 'unknown', errors, quotaBytes } = report
  const results = [ok(`${endpoint} has version ${version} and ${spaceText(report)}`), ...etcdProblems(report)]
  if (errors.length > 0) results.push(warn(`${endpoint} reports ${errors.join(', ')}`, repairNodes))
  if (quotaBytes === undefined)
    results.push(
      warn(`${endpoint} does not tell its quota`, "Serve /metrics on etcd's client port, or watch its space yourself."),
    )
  return results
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
  return warn(problems.join('; '), 'Run doctor there, and check the firewall and the time service.')
}
