/** A queue of DBOS, for workflows with steps. Attributes stand for tags, and the attempts belong to the steps. */
import { DBOS, DBOSClient } from '@dbos-inc/dbos-sdk'
import type { Contender, Setup } from './contender.ts'
import { ATTEMPTS, FUNCTIONS, type Payload, STEPS } from './job.ts'

/** A free slot stays empty until the next poll, which by default comes once a second. */
const POLL_MS = 10

export async function open({ url }: Setup): Promise<Contender> {
  // DBOS does not await the first statement of a new connection, which pg has deprecated.
  process.noDeprecation = true
  const client = await DBOSClient.create({ systemDatabaseUrl: url, applicationName: 'day' })
  return {
    add({ name, payload, tag, priority, delayMs }) {
      const options = {
        queueName: 'day',
        workflowName: name,
        workflowID: payload.key,
        ...(tag !== undefined && { attributes: { tag } }),
        ...(priority !== undefined && { priority }),
        ...(delayMs !== undefined && { delaySeconds: delayMs / 1_000 }),
      }
      return client.enqueue(options, payload)
    },
    async serve(workerConcurrency, perform) {
      const takeSteps = async (payload: Payload): Promise<void> => {
        for (const [index, name] of STEPS.entries())
          await DBOS.runStep(() => perform(payload, index), { name, retriesAllowed: true, maxAttempts: ATTEMPTS })
      }
      for (const name of FUNCTIONS) DBOS.registerWorkflow((payload: Payload) => takeSteps(payload), { name })
      DBOS.setConfig({ name: 'day', systemDatabaseUrl: url, executorID: String(process.pid), logLevel: 'error' })
      // It runs only during its own samples, because its polls would take CPU time from the other contenders.
      return {
        async before() {
          await DBOS.launch()
          await DBOS.registerQueue('day', { workerConcurrency, minPollingIntervalMs: POLL_MS })
        },
        after: () => DBOS.shutdown(),
      }
    },
    isSettled: async () => (await client.listWorkflows({ status: ['PENDING', 'ERROR'], limit: 1 })).length === 0,
  }
}
