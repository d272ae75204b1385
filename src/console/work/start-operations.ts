/** Starts a run from the view Work, or an earlier one again. The arguments are in `json`, which the audit leaves out. */
import { argumentsText } from '../../admin/edited-arguments.ts'
import {
  argumentsOf,
  declaredFunctions,
  onceUnless,
  startableNames,
  startAgain,
  startRun,
} from '../../admin/run-starts.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { quoted } from '../../base/excerpt.ts'
import { objectOf, optional, truth } from '../../kernel/schemas.ts'
import { change, type ConsoleContext, query } from '../console-operation.ts'
import { idText, type ResourceFinder } from './resources.ts'
import { actionFields, valueOf } from './run-actions.ts'

const json = actionFields.json

export function startOperations({ system }: ConsoleContext, resources: ResourceFinder) {
  const queueAt = async (path: string): Promise<ReturnType<typeof system.queue>> => {
    const found = await resources.at(path, ['queue'])
    if (found !== undefined) return system.queue(found.capability)
    throw new CardumenError('name-unknown', `The console's directory has no queue ${quoted(path)}.`)
  }
  return {
    workStartable: query(objectOf({}), () => startableNames(system)),

    workFunctions: query(objectOf({ work: idText }), ({ work }) => declaredFunctions(system, work)),

    workArguments: query(objectOf({ key: idText }), async ({ key }) => argumentsText(await argumentsOf(system, key))),

    workStart: change(
      objectOf({
        work: idText,
        functionName: idText,
        key: optional(idText),
        queue: optional(idText),
        json,
        carried: json,
      }),
      async ({ work, functionName, ...given }) => {
        const call = { work, functionName, args: argumentsIn(given.json ?? '[]') }
        const queue = given.queue === undefined ? undefined : await queueAt(given.queue)
        const carried = valueOf(given.carried ?? '')
        const { key, isNew } = await startRun(system, call, { key: given.key, queue, carried })
        return { key, isNew }
      },
    ),

    workRerun: change(
      objectOf({
        key: idText,
        newKey: optional(idText),
        json,
        include: actionFields.include,
        wasFailed: optional(truth()),
      }),
      async (given) => {
        const edited = given.json === undefined ? undefined : argumentsIn(given.json)
        const once = onceUnless(given.include, given.wasFailed)
        const answer = await startAgain(system, given.key, edited, given.newKey, once)
        return 'reason' in answer ? answer : { key: answer.key, isNew: answer.isNew }
      },
    ),
  }
}

function argumentsIn(text: string): unknown[] {
  const list = valueOf(text)
  if (Array.isArray(list)) return list
  throw new CardumenError('input-refused', 'The arguments must be a JSON list.', {
    hint: 'Put a single argument in brackets, as in [{"id":42}]. For none, write [].',
  })
}
