/** The workflows on Cardumen. Worker and caller are members with folders of their own, as in containers. */
import { pathToFileURL } from 'node:url'
import { z } from 'zod'
import { root } from '../../../scripts/tools.ts'
import { childArgument } from '../../harness/answer.ts'
import type { Contender, Setup } from './contender.ts'

const { tree = root } = childArgument<Setup>()
const cardumen = (await import(
  pathToFileURL(`${tree}/src/cardumen.ts`).href
)) as typeof import('../../../src/cardumen.ts')
const { defineWork, join, step } = cardumen
const { declaresSteps } = cardumen

async function threeSteps(input: number): Promise<number> {
  const first = await step('first', () => input + 1)
  const second = await step('second', () => first + 1)
  return await step('third', () => second + 1)
}

function workOf(onWoken: () => void) {
  return defineWork('workflows', {
    threeSteps,
    declaredSteps: declaresSteps((input: number) => threeSteps(input)),
    async receiver() {
      await step.receive('go', z.boolean())
      await step('woken', onWoken)
    },
    async sleeper(untilMs: number) {
      await step.sleep('sleep', new Date(untilMs))
      await step('woken', onWoken)
    },
  })
}

export const contender: Contender = {
  async serve(stack, { url, folder }, onWoken) {
    await stack.use(await join({ engine: url, home: `${folder}/worker-${process.pid}` })).serve(workOf(onWoken))
  },
  async connect(stack, { url, folder }) {
    const system = stack.use(await join({ engine: url, home: `${folder}/caller` }))
    const work = system.open(workOf(() => undefined))
    return {
      threeSteps: async (key, input, isDeclared) =>
        (await (isDeclared ? work.declaredSteps : work.threeSteps).with({ key }).start(input)).result(),
      startReceiver: (key) => work.receiver.with({ key }).start(),
      send: (key) => system.runs.get(key).send('go', true),
      startSleeper: (key, untilMs) => work.sleeper.with({ key }).start(untilMs),
    }
  },
}
