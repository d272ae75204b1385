/**
 * Lets SQL code, such as a trigger, start runs and send them messages. The SQL functions `cardumen.start` and
 * `cardumen.send` only store their call as JSON, in the caller's transaction. After the commit, this file translates
 * the JSON into the same staged write that a TypeScript caller would have made (`staged-runs.ts`), which is then
 * applied to the engine.
 *
 * The SQL functions (`src/engines/postgres/staging/starts-sql.ts`) have already checked the form of each call, and that
 * parsing its JSON changes no number.
 */
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { fromUtf8Lenient } from '../../../base/text.ts'
import { attempt } from '../../../base/thrown.ts'
import { inUseMark } from '../../../kernel/ports/server-rows.ts'
import { resolveStored } from '../../model/run-defaults.ts'
import { keyOfText } from '../../model/run-keys.ts'
import { sqlCallsFeature } from '../../../platform/staging.ts'
import { workModuleOf } from '../../../platform/work-modules.ts'
import type { Participant } from '../../../core/store/participant.ts'
import type { Translator } from '../../../core/store/staged-appliers.ts'
import type { StagedWrite } from '../../../core/store/staged-rows.ts'
import type { RemoteTarget } from '../../model/start-target.ts'
import type { StartOptions } from '../../run-types.ts'
import { type RunTemplate, type Starts, templateFor } from '../create/run-creation.ts'
import { runPartitionOf } from '../state/rows.ts'
import { firstMessageOf, messageOf } from './given-messages.ts'
import { stagedMessageOf, stagedStartOf } from './staged-runs.ts'

const declarationPollMs = 50
const declarationWaitMsMax = 2_000

/** Stored: fields may be added, never renamed. */
export interface StartCall {
  readonly work: string
  readonly function: string
  readonly arguments: readonly unknown[]
  readonly options: Omit<StartOptions, 'runAt' | 'queue'> & { readonly runAt?: string; readonly queue?: string }
  /** The time of the call, by the database's clock. */
  readonly atMs: number
}

/** Stored, like `StartCall`. */
export interface SendCall {
  readonly key: string
  readonly name: string
  readonly value: unknown
}

interface Parts {
  readonly member: Participant
  readonly starts: Starts
  /** The path begins at the system's root, whichever root this process has. */
  queueIdOf(this: void, path: string): Promise<string>
}

export function sqlTranslators(parts: Parts): Readonly<Record<'start-json' | 'send-json', Translator>> {
  const { member, starts, queueIdOf } = parts
  const waits = new Map<string, Promise<void>>()
  let marking: Promise<unknown> | undefined
  // Once the feature is marked as in use, there is nothing to write. A thin client always assumes so, and leaves the
  // mark to the members.
  member.onceInUse(sqlCallsFeature, () => {
    marking ??= Promise.resolve()
  })
  const markInUse = (): Promise<unknown> =>
    (marking ??= member.engine.transact({ then: [inUseMark(sqlCallsFeature)] }).catch((error: unknown) => {
      marking = undefined
      throw error
    }))

  return {
    async 'start-json'(write, id) {
      const call = callIn(write) as StartCall
      const { runAt, ...given } = call.options
      // oxlint-disable-next-line no-restricted-globals -- A date of a given time does not read the clock.
      const timed = runAt === undefined ? {} : { runAt: new Date(runAt) }
      const options: StartOptions & RemoteTarget['options'] = { ...given, ...timed }
      const module = workModuleOf(call.work)
      const planned = starts.planner.planOf({ url: module, functionName: call.function, options }, call.arguments)
      const drawn = keyOfRow(id)
      // Drop the active trace span, which belongs to whatever else this process was doing.
      const plan = {
        ...planned,
        ...(planned.isKeyDrawn ? { key: drawn } : { startId: drawn }),
        traceContext: undefined,
      }
      const message =
        options.message && firstMessageOf(starts.planner, plan, { key: drawn, ...options.message }).message
      await markInUse()
      const wait = waits.getOrInsertComputed(module, () =>
        untilDeclared(parts, module).finally(() => waits.delete(module)),
      )
      await wait
      const template = templateFor(plan, { module, queueId: given.queue ? await queueIdOf(given.queue) : '' })
      try {
        const keyed = await starts.withFixedKey(plan, template)
        const placed = await starts.withFixedPlace(template)
        return [runPartitionOf(keyed.key), stagedStartOf(keyed, placed, call.atMs, message)]
      } catch (error) {
        if (!isCardumenError(error, 'option-invalid') || !(await hasBadArguments(starts, template, plan.isKeyDrawn)))
          throw error
        return [runPartitionOf(plan.key), stagedStartOf(plan, template, call.atMs, message)]
      }
    },
    async 'send-json'(write, id) {
      const { key, name, value } = callIn(write) as SendCall
      const run = keyOfText(key)
      const { message } = messageOf(starts.planner, { name, value, key: keyOfRow(id) })
      await markInUse()
      return [runPartitionOf(run), stagedMessageOf(run, message)]
    },
  }
}

/**
 * Whether the options fit the work's declaration, but the arguments lack a value that its `fromArguments` needs. Such a
 * start is not refused. It becomes a run that fails when a worker first claims it, so that its failure handler learns
 * of it, as of any other bad input.
 */
async function hasBadArguments(starts: Starts, template: RunTemplate, takesKey: boolean): Promise<boolean> {
  const defaults = (await starts.declarations.of(template.module)).functions.get(template.functionName)
  if (
    defaults === undefined ||
    (await starts.declared(template, false, takesKey ? 'open' : 'own')).refusal === undefined
  )
    return false
  const withoutPatterns = { ...defaults, fromArguments: undefined }
  return (
    attempt(() => resolveStored(template, withoutPatterns, { input: template.input, takesKey: false })) !== undefined
  )
}

/**
 * Derives a key from the staged row's id, for a call without one. It has the form of a generated key (`isDrawnKey`).
 */
function keyOfRow(id: string): string {
  const digits = id.replace('-', '')
  return `${digits.slice(0, 13)}-${digits.slice(-14)}`
}

function callIn({ bytes }: StagedWrite): unknown {
  return JSON.parse(fromUtf8Lenient(bytes))
}

/**
 * Waits briefly until the work's declaration is stored. A new release is live a moment before that. If it takes a run's
 * key from the arguments, a start in between would get that key only when a worker first claims it. A message sent to
 * the key right after the start would then miss the run.
 */
async function untilDeclared({ member: { clock }, starts: { declarations } }: Parts, module: string): Promise<void> {
  const untilMs = clock.now() + declarationWaitMsMax
  for (;;) {
    const { isAwaited, condition } = await declarations.of(module)
    if (isAwaited !== true || clock.now() >= untilMs) return
    await new Promise<void>((resolve) => void clock.after(declarationPollMs, resolve))
    declarations.distrust([condition])
  }
}
