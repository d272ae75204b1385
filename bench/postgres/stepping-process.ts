/** A member that serves a work of its own, whose runs take steps without a pause. */
import { defineWork, join, step } from '../../src/cardumen.ts'
import { answer, childArgument } from '../harness/answer.ts'

export type SteppingMethods = {
  begin(runCount: number): Promise<void>
  /** The steps that have begun so far, and the time of this count. */
  count(argument: null): { steps: number; atMs: number }
  end(argument: null): Promise<void>
}

let steps = 0
let isOver = false
let runs: { result(): Promise<void> }[] = []

function next(): boolean {
  steps++
  return !isOver
}

const work = defineWork(`stepping-${process.pid}`, {
  async loop() {
    while (await step('next', next)) continue
  },
})
const system = await join(childArgument<{ home: string; engine: string }>())
await system.serve(work)

const methods: SteppingMethods = {
  async begin(runCount) {
    isOver = false
    runs = await Promise.all(Array.from({ length: runCount }, () => system.open(work).loop.start()))
  },
  count: () => ({ steps, atMs: performance.now() }),
  async end() {
    isOver = true
    await Promise.all(runs.map((run) => run.result()))
  },
}

answer(methods, () => system.close())
