/** What both Workers do with a request, whether the algorithm is the lab's or a student's. */
import { messageOf } from '../../src/base/thrown.ts'
import type { AnyAlgorithm } from '../../src/lab/protocol/algorithm.ts'
import { modelOf } from '../../src/lab/protocol/algorithm-model.ts'
import { parseVariantName, type Variant, variantOf } from '../../src/lab/protocol/variant.ts'
import { type Answer, type Request, searchMs, type Setting, type View } from './messages.ts'
import { offeredBugs } from './offered-bugs.ts'
import { PlayedRun } from './played-run.ts'
import { search } from './search.ts'

export function answer(algorithm: AnyAlgorithm, request: Request): View {
  return viewOf(variantOf(algorithm, parseVariantName(request.variant)), request)
}

export function viewOf(variant: Variant, request: Request): View {
  const { action } = request
  const { min, max } = variant.algorithm.members
  const members = Math.min(max, Math.max(min, request.members ?? modelOf(variant).members.length))
  const run = new PlayedRun(variant, members)
  run.follow(request.moves)
  if (action?.kind === 'play') run.play(action.seed, action.hasFaults)
  const found = action?.kind === 'search' ? search(run, action.leavesAssumptions, searchMs) : undefined
  const file = action?.kind === 'save' ? run.file() : undefined
  return { ...run.view(), settings: settingsOf(variant, members), search: found, file }
}

/** Answers the requests that this Worker gets. */
export function serveRequests(find: (name: string, code: string) => AnyAlgorithm | Promise<AnyAlgorithm>): void {
  const answerTo = async (request: Request): Promise<Answer> => {
    try {
      return answer(await find(parseVariantName(request.variant).name, request.code ?? ''), request)
    } catch (error) {
      return { error: messageOf(error) }
    }
  }
  addEventListener('message', ({ data }: MessageEvent<Request>) => {
    void answerTo(data).then((result) => postMessage(JSON.stringify(result)))
  })
}

function settingsOf({ algorithm, settings, bug = '' }: Variant, members: number): Setting[] {
  const { min, max } = algorithm.members
  const counts = Array.from({ length: max - min + 1 }, (_, at) => String(min + at))
  const own = Object.entries<readonly unknown[]>({ ...algorithm.settings }).map(([name, values]) => ({
    name,
    value: String(Reflect.get(settings, name)),
    values: values.map(String),
  }))
  return [
    { name: 'members', value: String(members), values: counts },
    { name: 'break', value: bug, values: [...new Set(['', ...offeredBugs(algorithm), bug])] },
    ...own,
  ].filter(({ values }) => values.length > 1)
}
