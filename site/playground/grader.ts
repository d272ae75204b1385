/** The page's way to the grader, which is loaded for the first request. */
import { type GraderAnswers, graderPath, type GraderRequest } from './grader-messages.ts'
import { t } from './exercise-words.ts'
import { openSandbox, type Sandbox } from './sandbox.ts'

/** Counts stop a loop long before this. It is for what they cannot see, and never decides a grade. */
const answerMs = 300_000

export class Grader {
  isClosed = false
  #opened: Promise<Sandbox> | undefined
  #turn: Promise<unknown> = Promise.resolve()

  /** Requests take turns. Rejects with a text for the student, also when the grader is closed. */
  ask<Request extends GraderRequest>(request: Request): Promise<GraderAnswers[Request['kind']]> {
    const answered = this.#turn.then(async () => {
      const sandbox = await (this.#opened ??= openSandbox(graderPath))
      const json = this.isClosed ? undefined : await sandbox.ask(request, answerMs)
      if (!json) throw new Error(t.noAnswer)
      const answer = JSON.parse(json) as GraderAnswers[GraderRequest['kind']] | { readonly error: string }
      if (typeof answer === 'object' && 'error' in answer) throw new Error(answer.error)
      return answer as GraderAnswers[Request['kind']]
    })
    this.#turn = answered.catch(() => undefined)
    return answered
  }

  close(): void {
    this.isClosed = true
    this.#opened?.then(
      (sandbox) => sandbox.close(),
      () => undefined,
    )
  }
}
