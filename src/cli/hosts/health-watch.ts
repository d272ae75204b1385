/** Keeps watch over a host's health for `host ready` and the agent's log. */
import { addAbortListener } from 'node:events'
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { EtcdInspector } from '../../engines/etcd/etcd-inspector.ts'
import { agentName } from '../../core/node/local/daemon-records.ts'
import { log } from '../../system/node/daemons/daemon-log.ts'
import { enrolledHost, type HostFile } from '../../core/node/hosts/host-file.ts'
import { addressProblems, etcdProblems, full, type HostProblem, problemText } from '../../admin/host-health.ts'

const lookEveryMs = 2_000
/** Each refused login costs etcd a password hash and a line in its log. */
const refusedPauseMs = 60_000

/** What keeps a host from being ready. It does not ask etcd: the agent leaves a mark while that is full. */
export async function obstacles(folder: string): Promise<HostProblem[]> {
  return [...(existsSync(fullMarkPath(folder)) ? [full] : []), ...(await addressProblems(enrolledHost(folder)))]
}

/** Runs in the agent until the signal aborts, also while the agent cannot write to etcd. */
export async function watchHealth(folder: string, signal: AbortSignal): Promise<void> {
  let logged = new Map<string, HostProblem>()
  let ofEtcd: readonly HostProblem[] = []
  const look = async (host: HostFile, inspector: EtcdInspector): Promise<void> => {
    try {
      const report = await inspector.inspect()
      ofEtcd = etcdProblems(report)
      setFullMark(folder, report.isFull)
    } finally {
      const problems = new Map([...ofEtcd, ...(await addressProblems(host))].map((each) => [each.stage, each]))
      for (const [stage, problem] of problems)
        if (!logged.has(stage))
          log(agentName, problemText(problem), { level: problem.result === 'fail' ? 'error' : 'warn' })
      if (logged.has(full.stage) && !problems.has(full.stage)) log(agentName, 'etcd takes writes again')
      logged = problems
    }
  }
  while (!signal.aborted) {
    let pauseMs = lookEveryMs
    try {
      let host = enrolledHost(folder)
      const { engine } = host
      using inspector = new EtcdInspector(engine)
      using _stopping = addAbortListener(signal, () => inspector[Symbol.dispose]())
      for (; !signal.aborted && host.engine.address === engine.address; host = enrolledHost(folder)) {
        await look(host, inspector)
        await delay(lookEveryMs, undefined, { signal }).catch(() => undefined)
      }
    } catch (error) {
      // The agent itself logs why etcd does not answer.
      if (!isCardumenError(error)) throw error
      if (error.code === 'engine-refused') pauseMs = refusedPauseMs
    }
    await delay(pauseMs, undefined, { signal }).catch(() => undefined)
  }
  setFullMark(folder, false)
}

function fullMarkPath(folder: string): string {
  return join(folder, 'etcd-is-full')
}

function setFullMark(folder: string, isFull: boolean): void {
  try {
    if (isFull) writeFileSync(fullMarkPath(folder), '')
    else rmSync(fullMarkPath(folder), { force: true })
  } catch {
    // The mark only answers whether the host is ready, and the log has the same news.
  }
}
