/**
 * What can go wrong with a host while its processes run: etcd fills up, a certificate ends, the host's address changes.
 * `doctor`, the list of problems, `host ready` and the agent's log say it in the same words.
 */
import { isFilling, type NodeReport } from '../engines/etcd/etcd-inspector.ts'
import { validityOf } from '../core/node/hosts/certificates.ts'
import type { HostFile } from '../core/node/hosts/host-file.ts'
import { hasLostAddress } from '../core/node/hosts/host-location.ts'
import type { Result } from './finding.ts'
import { duration, size } from './units.ts'
import { renewalMs } from './problems/system-problem.ts'

export interface HostProblem extends Result {
  readonly kind: 'engine-space' | 'certificate' | 'host-address'
  readonly subject: string
  readonly sinceMs?: number
  readonly next: string
  /** The log repeats a problem only when this has changed. */
  readonly stage: string
}

const dayMs = 86_400_000

export const full: HostProblem = {
  result: 'fail',
  kind: 'engine-space',
  subject: 'etcd',
  stage: 'full',
  detail: 'etcd is out of space and refuses all writes',
  next: 'Run "cardumen work runs --purge".',
}

export function problemText({ detail, next }: HostProblem): string {
  return `${detail}. ${next}`
}

export function spaceText({ sizeBytes, usedBytes = 0, quotaBytes = Infinity }: NodeReport): string {
  if (sizeBytes === undefined) return 'an unknown size'
  if (quotaBytes === Infinity) return size(sizeBytes)
  return `${size(sizeBytes)} of ${size(quotaBytes)} (${Math.floor((100 * sizeBytes) / quotaBytes)} %), ${size(usedBytes)} in use`
}

export function etcdProblems(report: NodeReport): HostProblem[] {
  const { endpoint, isFull, sizeBytes = 0, quotaBytes = Infinity, certifiedUntilMs = Infinity } = report
  const problems: HostProblem[] = []
  if (isFull) problems.push({ ...full, detail: `${full.detail}: it has ${spaceText(report)}` })
  else if (isFilling(report))
    problems.push({
      result: 'warn',
      kind: 'engine-space',
      subject: 'etcd',
      stage: `filling ${Math.floor((10 * sizeBytes) / quotaBytes)}`,
      detail: `etcd is running out of space: it has ${spaceText(report)}`,
      next: 'Run "cardumen work runs --purge", keep runs for a shorter time, or raise quota-backend-bytes.',
    })
  const leftMs = certifiedUntilMs - Date.now()
  if (leftMs < renewalMs)
    problems.push({
      result: 'warn',
      kind: 'certificate',
      subject: 'etcd',
      sinceMs: certifiedUntilMs - renewalMs,
      stage: `certificate ${Math.floor(leftMs / dayMs)}`,
      detail: `the certificate of etcd at ${endpoint}, or that of its authority, expires in ${duration(leftMs)}`,
      next: 'Renew it, or no host can connect afterwards. A new authority also needs "cardumen host engine --engine-ca".',
    })
  return problems
}

export async function addressProblems(host: HostFile): Promise<HostProblem[]> {
  if (!(await hasLostAddress(host))) return []
  const detail = `the address ${host.address} no longer leads to this machine, so other hosts cannot dial it`
  return [
    {
      result: 'fail',
      kind: 'host-address',
      subject: host.name,
      stage: 'address',
      detail,
      next: 'Run "cardumen host address --detect", or give that command the new address.',
    },
  ]
}

export const enrolAgain = 'Enrol this host again: "cardumen host leave", then "cardumen join" with a new token.'

export function certificateProblems({ name, certificate, authority }: HostFile): HostProblem[] {
  const untilMs = Math.min(validityOf(certificate).untilMs, validityOf(authority).untilMs)
  const leftMs = untilMs - Date.now()
  if (leftMs >= renewalMs) return []
  return [
    {
      result: leftMs > 0 ? 'warn' : 'fail',
      kind: 'certificate',
      subject: name,
      sinceMs: untilMs - renewalMs,
      stage: `own certificate ${Math.floor(leftMs / dayMs)}`,
      detail: `the certificate of this host, or that of its authority, ${leftMs > 0 ? `expires in ${duration(leftMs)}` : 'has expired'}`,
      next: enrolAgain,
    },
  ]
}
