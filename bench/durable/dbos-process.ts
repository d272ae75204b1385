/** One DBOS executor. It runs the workflows that it starts, which is its fastest way. */
import { DBOS } from '@dbos-inc/dbos-sdk'
import { answer, childArgument } from '../harness/answer.ts'
import { contenderMethods } from './contender.ts'

// DBOS does not await the first statement of a new connection, which pg has deprecated.
process.noDeprecation = true

const twoSteps = DBOS.registerWorkflow(
  async (input: number) => {
    const first = await DBOS.runStep(async () => input + 1, { name: 'first' })
    return await DBOS.runStep(async () => first + 1, { name: 'second' })
  },
  { name: 'twoSteps' },
)
DBOS.setConfig({
  name: 'bench',
  systemDatabaseUrl: childArgument<string>(),
  executorID: String(process.pid),
  logLevel: 'error',
})
await DBOS.launch()

answer(
  contenderMethods((key, input) => DBOS.withNextWorkflowID(key, () => twoSteps(input))),
  () => DBOS.shutdown(),
)
