/**
 * Runs the agent of a host in this process, for `cli/agent.ts` and for `cardumen host serve`. With PostgreSQL there are no
 * tokens to redeem and no deaths to report, so all that is left of it is the record, and the wait for the engine.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { timerMsMax } from '../../kernel/sleep.ts'
import { keepRunning } from '../../system/node/daemons/keep-running.ts'
import { log } from '../../system/node/daemons/daemon-log.ts'
import { openEngine } from '../../system/node/joining/open-engine.ts'
import { agentName, type DaemonState, setDaemonState, writeDaemonRecord } from '../../core/node/local/daemon-records.ts'
import { isPostgresFolder } from '../../core/node/local/state-folder.ts'
import { type AgentEvents, serveAgent } from '../../system/node/operations/host-agent.ts'
import { settleSoon } from '../shell/settle.ts'
import { watchHealth } from './health-watch.ts'

export interface AgentOptions extends Pick<AgentEvents, 'onConnected'> {
  /** The agent's record is not ready before this, since daemons that are still starting have no record of their own. */
  readonly daemonsReady?: Promise<void>
}

/** Resolves when the signal has aborted, or the host is no longer enrolled. */
export async function runAgent(folder: string, signal: AbortSignal, options: AgentOptions = {}): Promise<void> {
  const { onConnected, daemonsReady = Promise.resolve() } = options
  process.once('exit', writeDaemonRecord(folder, agentName))
  settleSoon()
  let state: DaemonState | undefined
  const setState = (next: DaemonState | undefined): void => {
    state = next
    void daemonsReady.then(() => setDaemonState(folder, agentName, state))
  }
  const events: AgentEvents = { log: (text) => log(agentName, text), onConnected, onServing: () => setState('serving') }
  const ended = new AbortController()
  const [serve, watched] = isPostgresFolder(folder) ? [standBy] : [serveAgent, watchHealth(folder, ended.signal)]
  await keepRunning(folder, agentName, signal, () => serve(folder, signal, events).finally(() => setState(undefined)))
  ended.abort()
  await watched
  log(agentName, 'ended')
}

async function standBy(folder: string, signal: AbortSignal, events: AgentEvents): Promise<void> {
  {
    await using engine = await openEngine(folder, undefined, { signal })
    await events.onConnected?.(engine)
  }
  events.onServing?.()
  while (!signal.aborted) await delay(timerMsMax, undefined, { signal }).catch(() => undefined)
}
