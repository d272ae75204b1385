/** Serves a list of works as if each were served by itself, and returns one handle for all. */
import { invalidOption } from '../base/cardumen-error.ts'
import { isDenseList } from '../base/option-checks.ts'
import type { CloseOptions } from '../kernel/closing-time.ts'
import { isWork, type ServedWork, type Work, workKey } from '../work/functions/interface.ts'

/** If one work cannot be served, the earlier ones are closed, since the caller gets no handle for them. */
export async function serveEach(
  works: readonly Work[],
  serve: (work: Work) => Promise<ServedWork>,
): Promise<ServedWork> {
  if (!isDenseList(works) || works.length === 0)
    throw invalidOption('The list of works', 'empty or has holes', 'one such as [shop, mails]')
  for (const [index, work] of works.entries())
    if (!isWork(work) || work[workKey].functions === undefined)
      throw invalidOption(`Item ${index} of the list of works`, 'not valid', 'a result of defineWork(name, functions)')
  const servings: ServedWork[] = []
  const close = async (options?: CloseOptions): Promise<void> => {
    await Promise.all(servings.map((each) => each.close(options)))
  }
  try {
    for (const work of [...works]) servings.push(await serve(work))
  } catch (error) {
    await close().catch(() => undefined)
    throw error
  }
  return {
    get concurrency() {
      return servings[0]?.concurrency
    },
    async setConcurrency(count) {
      await Promise.all(servings.map((each) => each.setConcurrency(count)))
    },
    close,
    [Symbol.asyncDispose]: () => close(),
  }
}

/** `Array.isArray` does not narrow to a read-only list. */
export function isWorkList(value: unknown): value is readonly Work[] {
  return Array.isArray(value)
}
