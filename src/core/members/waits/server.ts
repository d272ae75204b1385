/** A member's part in `cardumen waits`: it passes probes along the waits that its tasks have at that moment. */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { type Address, memberOf } from '../../../base/identifiers.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Handlers } from '../../../kernel/service.ts'
import type { TaskHold, TaskWait, Waits } from '../../../kernel/task-waits.ts'
import { chase, type Chaser, type Passed, type Vertex } from '../../../protocols/deadlock/chase-probes.ts'
import { cycleLengthMax, itemsMax, programTask } from '../wait-operations.ts'
import type { Confirm, Probe, WaitEdge, waitOperations } from '../wait-operations.ts'

/** Beyond this, a member forgets which probes of a caller have passed. That only costs messages. */
const passedMax = 100_000
/** The most pairs of a hold and a wait that one request compares, since the member does nothing else meanwhile. */
const pairsMax = 5_000_000

export function waitHandlers(member: Member, read: () => Waits): Handlers<typeof waitOperations> {
  const passedByCaller = new Map<Address, Passed>()
  member.left.add(({ address }) => passedByCaller.delete(address))
  return {
    waits(_, { caller }) {
      // Each search begins here, so a caller that searches again and again leaves nothing behind.
      passedByCaller.delete(caller)
      const { waits, names } = read()
      const nowMs = member.clock.now()
      const listed = waits.slice(-itemsMax).map((wait) => ({
        ...describe(wait, names),
        forMs: wait.kind === 'turn' ? undefined : Math.round(nowMs - wait.sinceMs),
        on: wait.on,
      }))
      return { waits: listed, isCut: waits.length > itemsMax }
    },
    chase(input, { caller }) {
      const passed: Passed = passedByCaller.getOrInsertComputed(caller, () => new Map())
      if (passed.size > passedMax) passed.clear()
      const probes: Probe[] = []
      const confirms: Confirm[] = []
      const cycles: (readonly WaitEdge[])[] = []
      const graph = new TaskGraph(member, read())
      let edgesLeft = itemsMax
      let isCut = false
      const chaser: Chaser<WaitEdge> = {
        edgesFrom: (node) => graph.edgesFrom(node),
        send(to, message) {
          if (message.kind === 'CONFIRM') {
            confirms.push({ ...message, to })
            return
          }
          edgesLeft -= message.path.length
          if (edgesLeft >= 0 && message.path.length <= cycleLengthMax) probes.push({ ...message, to })
          else isCut = true
        },
        onDeadlock: (cycle) => cycles.push(cycle),
      }
      for (const message of [...input.confirms, ...input.probes]) {
        isCut ||= graph.pairs > pairsMax
        if (!isCut) chase(passed, message, chaser)
      }
      return { probes, confirms, cycles, isCut }
    },
    rejectWait({ node, id, message }) {
      const reject = new TaskGraph(member, read()).waitBehind(node, id)?.reject
      const hint = 'Release what you hold, and try again. To prevent it, take locks in one order.'
      reject?.(new CardumenError('deadlock', message, { executed: 'no', hint }))
      return reject !== undefined
    },
  }
}

/** A node that one task waits for. */
interface Target {
  readonly to: Vertex
  /** Set if the task is the program, and holds the node itself. */
  readonly own: TaskHold | undefined
  /** Oldest first. */
  readonly waits: TaskWait[]
}

/**
 * One member's part of the wait-for graph, at one moment.
 *
 * JavaScript does not tell which promise a function awaits, so a task is taken to keep what it holds until the waits that
 * it began afterwards have ended. A busy program has very many such pairs, so edges are made only when a probe needs them.
 */
class TaskGraph {
  /** How many pairs of a hold and a wait have been compared, at most. */
  pairs = 0
  readonly #self: Address
  readonly #names: Waits['names']
  /** Only the lock of a file can have several holders. */
  readonly #holds: Map<string, TaskHold[]>
  readonly #waits: Map<object | undefined, TaskWait[]>
  readonly #targets = new Map<object | undefined, readonly Target[]>()
  readonly #edges = new Map<string, readonly WaitEdge[]>()
  readonly #waitsByEdge = new Map<string, TaskWait>()
  readonly #wallOffsetMs: number

  constructor({ address, clock }: Member, { holds, waits, names }: Waits) {
    this.#self = address
    this.#wallOffsetMs = clock.wallMs() - clock.now()
    this.#names = names
    this.#holds = Map.groupBy(holds, ({ node }) => node)
    this.#waits = Map.groupBy(waits, ({ task }) => task)
  }

  edgesFrom(node: string): readonly WaitEdge[] {
    const holds = this.#holds.get(node)
    if (holds === undefined) return []
    return this.#edges.getOrInsertComputed(node, () => holds.flatMap((hold) => this.#edgesOf(hold)))
  }

  waitBehind(node: string, edgeId: string): TaskWait | undefined {
    return this.edgesFrom(node).some(({ id }) => id === edgeId) ? this.#waitsByEdge.get(edgeId) : undefined
  }

  #edgesOf({ task, node, path, sinceMs }: TaskHold): WaitEdge[] {
    const all = this.#waits.get(task) ?? []
    const targets = this.#targets.getOrInsertComputed(task, () => this.#targetsOf(all))
    this.pairs += all.length
    const isLater = (wait: TaskWait): boolean => wait.sinceMs >= sinceMs
    const awaited = targets.filter(({ waits }) => waits.some(isLater))
    // The program's oldest hold has all the edges of its later holds, so a probe can skip the later holds.
    let oldest: TaskHold | undefined
    for (const { own } of awaited) if (own && own.sinceMs < (oldest?.sinceMs ?? sinceMs)) oldest = own
    return awaited
      .filter(({ own }) => own === undefined || own === oldest)
      .map(({ to, waits }) => {
        const wait = waits.find(isLater) as TaskWait
        const id = `${sinceMs} ${wait.sinceMs} ${to.member} ${to.node}`
        const isSure = this.#names.has(task) && all.length === 1 && to.node !== node
        const begunAtMs = wait.reject && wait.sinceMs + this.#wallOffsetMs
        this.#waitsByEdge.set(id, wait)
        return { ...describe(wait, this.#names), id, to, member: memberOf(this.#self), holds: path, isSure, begunAtMs }
      })
  }

  #targetsOf(waits: readonly TaskWait[]): Target[] {
    const targets = new Map<string, Target>()
    for (const wait of waits.toSorted((left, right) => left.sinceMs - right.sinceMs))
      for (const to of wait.on) {
        const key = `${to.member} ${to.node}`
        const hold = to.member === this.#self && wait.task === undefined ? this.#holds.get(to.node)?.[0] : undefined
        const target = targets.getOrInsertComputed(key, () => ({
          to,
          own: hold?.task === undefined ? hold : undefined,
          waits: [],
        }))
        target.waits.push(wait)
      }
    return [...targets.values()]
  }
}

export function describe(
  { task, kind, what }: TaskWait,
  names: Waits['names'],
): Pick<WaitEdge, 'task' | 'kind' | 'waitsFor'> {
  return { task: names.get(task) ?? programTask, kind, waitsFor: what }
}
