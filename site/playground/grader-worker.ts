/** The Worker that grades, and that plays a student's solution. `sandbox.ts` starts it. */
import { messageOf } from '../../src/base/thrown.ts'
import type { GraderRequest } from './grader-messages.ts'
import { Grading, scheduleLines, solutionView } from './grading.ts'
import type { Request } from './messages.ts'

let grading: Grading | undefined

addEventListener('message', ({ data }: MessageEvent<GraderRequest | Request>) => {
  void answerTo(data)
    .catch((error: unknown) => ({ error: messageOf(error) }))
    .then((answer) => postMessage(JSON.stringify(answer)))
})
postMessage('ready')

async function answerTo(request: GraderRequest | Request): Promise<unknown> {
  if (!('kind' in request)) return solutionView(request)
  if (request.kind === 'write') return scheduleLines(request.name, request.moves, request.language)
  if (request.kind === 'show') return grading?.counterexample(request.check)
  if (request.kind === 'grade') grading = new Grading(request.name, request.text, request.language)
  return await grading?.advance()
}
