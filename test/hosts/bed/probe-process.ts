/**
 * The process of a `Probe`: a member that does what it is asked on stdin, and reports on stdout what happens to it.
 *
 * It joins again whenever it has ended, as a daemon does. Writes to a pipe are synchronous, so what it has reported
 * arrives even if it is killed in the next moment.
 */
import { uptime } from 'node:os'
import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'
import { inspect } from 'node:util'
import { revision } from '../../../src/base/identifiers.ts'
import { fromUtf8Lenient, toUtf8 } from '../../../src/base/text.ts'
import {
  Capability,
  CardumenError,
  defineService,
  isCardumenError,
  join,
  type Served,
  type System,
} from '../../../src/cardumen.ts'
import { monotonicMs } from '../../../src/engines/monotonic.ts'
import { text } from '../../../src/kernel/schemas.ts'
import type { Values, Work as Durable } from '../../../src/scenarios/durable/durable-work.ts'
import { casOf } from '../../../src/scenarios/kernel/register-service.ts'
import { backlogOperationsOf, serveBacklog } from './probe-backlog.ts'
import { offerWork, workOperationsOf, workUrl } from './probe-work.ts'
import type { WitnessedTask } from './witnessed-work.ts'

export interface ProbeSettings {
  readonly name: string
  readonly leaseTtlMs?: number
  /** The process watches the registers from this revision on. */
  readonly watchFrom?: number | undefined
  /** The member offers so many threads for functions, and takes part in all durable work. */
  readonly threads?: number
  /** Plants a bug for each checker of the campaign. */
  readonly isFaulty?: boolean
}

export type Report =
  | { readonly kind: 'answer'; readonly id: number; readonly value: unknown }
  | ({ readonly kind: 'refusal'; readonly id: number } & Pick<CardumenError, 'code' | 'message' | 'executed'>)
  | { readonly kind: 'bug'; readonly id: number; readonly text: string }
  | { readonly kind: 'executed'; readonly call: string }
  | { readonly kind: 'changed'; readonly revision: number; readonly values: readonly string[] }
  | { readonly kind: 'owns'; readonly token: number; readonly atMs: number }

export type Operations = ReturnType<typeof operationsOf>

/** Both operations return the name of the member that ran them. */
const Work = defineService('work', {
  once: { input: text(100), output: text(100) },
  who: { output: text(100), idempotent: true },
})
const registers = 'register/'
const callTimeoutMs = 5_000
const pollMs = 20
const retryDelayMs = 250

const settings = JSON.parse(process.argv[2] ?? '') as ProbeSettings
const { name, leaseTtlMs, isFaulty = false } = settings
let { watchFrom } = settings
let operations: Operations | undefined
let lastEnding: string | undefined
let whyAbsent = 'it is starting'
let starts = 0
let owned: Served | undefined
/** Kept after the tenure has ended, so that a former owner can try to write. */
let fence: Served['fence'] = []

/** Reports and returns whether this member believes that it is the owner. */
function look(): boolean {
  // All hosts share this clock, and faketime leaves it alone. It is read first, so a pause cannot lengthen a tenure.
  const atMs = Math.round(uptime() * 1_000)
  if (owned === undefined || !(owned.isOurs() || isFaulty)) return false
  fence = owned.fence
  report({ kind: 'owns', token: tokenOf(fence), atMs })
  return true
}

const handlers = {
  once: (call: string): string => {
    report({ kind: 'executed', call })
    return name
  },
  who: (): string => name,
}

function operationsOf(system: System, served: Served) {
  const { engine } = system.internals.member
  const { directory } = system

  return {
    ...workOperationsOf(system, isFaulty),
    ...backlogOperationsOf(system),
    address: (): string => system.internals.member.address,
    members: (): readonly string[] => system.members().map(({ id }) => id),
    processes: () => Object.fromEntries(system.members().map(({ address, host, pid }) => [address, `${host}:${pid}`])),
    close: () => system.close(),
    agents: async () => (await engine.list('agent/')).entries.map(({ key }) => key),
    lastEnding: () => lastEnding,
    monotonicMs,
    wallMs: () => Date.now(),
    untilSilent: async (member: string) => {
      while (system.members().some(({ id, state }) => id === member && state === 'live')) await delay(pollMs)
    },
    untilLeft: (member: string) =>
      new Promise<void>((resolve) => void system.onMemberLeft(({ id }) => id === member && resolve())),

    get: async (key: string) => {
      const entry = await engine.get(registers + key)
      if (isFaulty) return 'never written'
      return entry === undefined ? null : fromUtf8Lenient(entry.value)
    },
    put: (key: string, value: string): Promise<number> => engine.put(registers + key, toUtf8(value)),
    cas: async (key: string, expected: string | null, next: string) =>
      (await engine.transact(casOf(registers + key, expected ?? undefined, next))).succeeded,

    // A name's value is the object number of its capability.
    lookup: async (path: string) => {
      const found = await directory.lookup(path, { timeoutMs: callTimeoutMs }).catch((error: unknown) => {
        if (!isCardumenError(error, 'name-unknown')) throw error
      })
      if (isFaulty) return 0
      return found === undefined ? null : Capability.partsOf(found.capability).object
    },
    enter: async (path: string, object: number) => void (await directory.enter(path, served.capabilityFor(object))),
    remove: async (path: string) => void (await directory.remove(path)),

    serve: async (as: string) => void (await system.serve(Work, handlers, { name: as })),
    who: (target: string) => system.open(Work, target).who(undefined, { timeoutMs: callTimeoutMs }),
    once: async (target: string, call: string) => {
      const send = (): Promise<string> => system.open(Work, target).once(call, { timeoutMs: callTimeoutMs })
      if (isFaulty) await send()
      return await send()
    },

    start: async (task: WitnessedTask) => {
      if (isFaulty && ++starts === 1) return
      await system.import<{ work: Durable }>(workUrl).work.with({ key: task.run }).start(task)
    },
    send: (run: string, note: string) => system.runs.get(run).send('note', note, { key: note }),
    result: async (run: string): Promise<Values> => {
      const values = (await system.runs.get(run).result({ timeoutMs: 4 * callTimeoutMs })) as Values
      return isFaulty ? { ...values, last: 'never returned' } : values
    },
    hold: async (durationMs: number) => {
      await using hold = await system.lock('/locks/campaign').holdAsync({ timeoutMs: callTimeoutMs })
      const fromMs = monotonicMs()
      await delay(durationMs)
      const untilMs = hold.signal.aborted ? fromMs : monotonicMs()
      return { holder: system.internals.member.address, token: isFaulty ? 1 : hold.token, fromMs, untilMs }
    },

    /** Fails with `port-taken` while another member is the owner. */
    own: async () => {
      owned = await system.serve(Work, handlers, { identity: 'owner', name: 'owner' })
      look()
    },
    release: () => owned?.close(),
    isOwner: look,
    /** Writes under the fence of this member's last tenure. Returns null if the write is refused. */
    writeAsOwner: async () => {
      if (fence.length === 0) return null
      const token = tokenOf(fence)
      const then = [{ kind: 'put' as const, key: 'fenced', value: toUtf8(name) }]
      const result = await engine.transact({ conditions: isFaulty ? [] : fence, then })
      return result.succeeded ? { token, revision: Number(result.revision) } : null
    },
  }
}

function tokenOf([condition]: Served['fence']): number {
  if (condition?.kind !== 'revision') throw new Error(`The fence has no revision: ${inspect(condition)}`)
  return condition.equals
}

async function watch({
  internals: {
    member: { engine },
  },
}: System): Promise<void> {
  if (watchFrom === undefined) return
  for await (const batch of engine.watch(registers, { from: revision(watchFrom) })) {
    watchFrom = batch.revision + 1
    const values = batch.changes.map((change) => (change.kind === 'put' ? fromUtf8Lenient(change.value) : 'deleted'))
    report({
      kind: 'changed',
      revision: batch.revision,
      values: isFaulty ? values.map((value) => `${value}?`) : values,
    })
  }
}

async function live(): Promise<void> {
  await using system = await join({ name, ...(leaseTtlMs !== undefined && { leaseTtlMs }) })
  await system.serve(Work, handlers, { name: 'any' })
  if (settings.threads !== undefined) {
    await system.offerRun({ threads: settings.threads })
    await offerWork(system)
    await serveBacklog(system)
  }
  operations = operationsOf(system, await system.serve(Work, handlers, { name }))
  const [ending] = await Promise.all([system.ended, watch(system)])
  lastEnding = ending
  whyAbsent = `it has ended: ${ending}`
}

async function onRequest(line: string): Promise<void> {
  const [id, operation, ...list] = JSON.parse(line) as [number, keyof Operations, ...unknown[]]
  try {
    if (operations === undefined) throw new CardumenError('closed', `${name} is not a member: ${whyAbsent}`)
    const run = operations[operation] as (...list: unknown[]) => unknown
    report({ kind: 'answer', id, value: await run(...list) })
  } catch (error) {
    if (!isCardumenError(error)) return report({ kind: 'bug', id, text: inspect(error) })
    report({ kind: 'refusal', id, code: error.code, message: error.message, executed: error.executed })
  }
}

function report(what: Report): void {
  process.stdout.write(`${JSON.stringify(what)}\n`)
}

setInterval(look, pollMs)
createInterface(process.stdin)
  .on('line', (line) => void onRequest(line))
  .on('close', () => process.exit())
for (;;) {
  await live().catch((error: unknown) => {
    if (!isCardumenError(error)) throw error
    whyAbsent = `${error.code}: ${error.message}`
  })
  operations = undefined
  await delay(retryDelayMs)
}
