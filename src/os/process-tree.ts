/**
 * A child process, or a job thread, with all processes that descend from it. The tree ends as a whole, also when this
 * thread or process is killed (`tree-guard.ts`).
 *
 * No portable system call lists descendants, and a process that starts a session and loses its parent has no link left
 * to its origin. So each tree has an id, which its processes inherit in a variable. A process belongs to the tree if it
 * has the id, or if its parent or the leader of its session belongs to the tree and it has not emptied the variable.
 *
 * All that is read from `/proc`. Without it, a tree is its root's process group, or the root alone.
 */
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import process from 'node:process'
import { attempt } from '../base/thrown.ts'
import { isNumberFree, type ProcessStat, processIds, procFile, statOf } from './process-life.ts'
import { guardTree, releaseTree, type TreeRoot } from './tree-guard.ts'

/** Holds the ids of all trees that a process belongs to. A process that is started with an empty value leaves them. */
export const treeVariable = 'CARDUMEN_PROCESS_TREES'
/** Each round kills what was started during the one before. */
const killRoundsMax = 16
const execWaitMsMax = 100
/** Trees that are measured at about the same time share one reading of the process table. */
const tableKeptMs = 100
/** Linux gives out process ids in a cycle of at least 32,768 by default, which takes longer than this. */
const pidCycleMsMin = 200

interface TableRow extends ProcessStat {
  readonly pid: number
  /** Undefined if the process has no such variable, or its variables cannot be read. */
  readonly trees: readonly string[] | undefined
}

let kept: { readonly table: readonly TableRow[]; readonly atMs: number } = { table: [], atMs: Number.NEGATIVE_INFINITY }

export class ProcessTree {
  /** Starts with the start time of this process; no older one needs to be examined. */
  readonly #id = `${statOf(process.pid)?.startTime ?? 0}-${randomBytes(6).toString('hex')}`
  readonly #createdMs = performance.now()
  #root: TreeRoot | undefined
  /** The processes that the latest SIGSTOP has reached. */
  #known: readonly TableRow[] = []
  #isStopped = false

  /** Create it before its root, which must start with `variables`. Call `end` or `release` in any case. */
  constructor() {
    guardTree(this.#id, undefined)
  }

  get variables(): Readonly<Record<string, string>> {
    return { [treeVariable]: `${process.env[treeVariable] ?? ''} ${this.#id}`.trim() }
  }

  setRoot(root: TreeRoot): void {
    this.#root = root
    guardTree(this.#id, root)
  }

  /** Reading the table takes long on a busy machine, so the signals of time slices go to the known processes first. */
  signal(name: NodeJS.Signals): void {
    const stillKnown = (): readonly TableRow[] =>
      this.#known.filter(({ pid, startTime }) => statOf(pid)?.startTime === startTime)
    if (name === 'SIGSTOP') {
      signalTree(this.#id, this.#root, name, stillKnown())
      this.#known = processesOf(this.#id, this.#root)
      this.#isStopped = true
      signalTree(this.#id, this.#root, name, this.#known)
    } else if (name === 'SIGCONT' && this.#isStopped) {
      this.#isStopped = false
      signalTree(this.#id, this.#root, name, stillKnown())
    } else signalTree(this.#id, this.#root, name)
  }

  /** Empty without `/proc`. */
  processIds(): readonly number[] {
    return processesOf(this.#id, this.#root).map(({ pid }) => pid)
  }

  /** Whether any of its processes is left after the root has exited. */
  hasProcesses(): boolean {
    if (processIds().length > 0) return this.processIds().length > 0
    return this.#root?.isSessionLeader === true && !isNumberFree(-this.#root.pid)
  }

  /** Like `processIds`, but cheaper, and up to a moment old. */
  recentProcessIds(): readonly number[] {
    if (performance.now() - kept.atMs > tableKeptMs) kept = { table: readTable(this.#id), atMs: performance.now() }
    return processesOf(this.#id, this.#root, kept.table).map(({ pid }) => pid)
  }

  /** The processes that are left after the root has exited. Empty without `/proc`. */
  remaining(): readonly TableRow[] {
    const root = this.#exitedRoot
    const isYoung = performance.now() - this.#createdMs < pidCycleMsMin
    return processesOf(this.#id, root, readTable(this.#id, isYoung ? root?.pid : undefined))
  }

  /** Kills what is left after the root has exited. */
  end(remaining = this.remaining()): void {
    signalTree(this.#id, this.#exitedRoot, 'SIGKILL', remaining)
    this.release()
  }

  /** After its exit, the root's number is free, unless it still names a session. */
  get #exitedRoot(): TreeRoot | undefined {
    return this.#root?.isSessionLeader === true ? this.#root : undefined
  }

  /** Lets its processes continue without this one. */
  release(): void {
    releaseTree(this.#id)
  }
}

/** Each process gets the signal once. */
export function signalTree(id: string, root: TreeRoot | undefined, name: NodeJS.Signals, table = readTable(id)): void {
  // The tree is read first, since a child has no link to a parent that has ended.
  let found = processesOf(id, root, table)
  const group = root?.isSessionLeader === true ? root.pid : undefined
  if (root !== undefined) send(group === undefined ? root.pid : -group, name)
  const signalled = new Set([root?.pid])
  for (let round = 0; round < killRoundsMax && found.length > 0; round++) {
    for (const each of found) {
      // The group is read again: a process that left it after the table was read has missed the group's signal.
      if (!signalled.has(each.pid) && statOf(each.pid)?.group !== group) send(each.pid, name)
      signalled.add(each.pid)
    }
    found = name === 'SIGKILL' ? processesOf(id, root).filter(({ pid }) => !signalled.has(pid)) : []
  }
}

function processesOf(id: string, root: TreeRoot | undefined, table = readTable(id)): readonly TableRow[] {
  const pids = new Set([root?.pid, ...table.filter(({ trees }) => trees?.includes(id)).map(({ pid }) => pid)])
  for (let sizeBefore = 0; sizeBefore !== pids.size;) {
    sizeBefore = pids.size
    for (const { pid, trees, parentPid, session } of table)
      if (trees?.[0] !== '' && (pids.has(parentPid) || pids.has(session))) pids.add(pid)
  }
  return table.filter(({ pid }) => pids.has(pid))
}

/** The processes that are young enough to belong to the tree. Skips those before `firstPid`, unless the ids have wrapped. */
function readTable(id: string, firstPid = 0): readonly TableRow[] {
  const sinceTime = Number.parseInt(id, 10)
  const all = processIds()
  const lastPid = firstPid && Number(attempt(() => readFileSync('/proc/sys/kernel/ns_last_pid', 'utf8')))
  const pids = lastPid >= firstPid ? all.filter((pid) => pid >= firstPid) : all
  return pids.flatMap((pid) => {
    const stat = statOf(pid)
    const isCandidate = stat !== undefined && !stat.isOver && Number(stat.startTime) >= sinceTime
    return isCandidate ? [{ ...stat, pid, trees: treesOf(pid) }] : []
  })
}

function treesOf(pid: number): TableRow['trees'] {
  let variables = procFile(pid, 'environ')
  // A process that is loading a new program shows no variables for a moment.
  for (let waitedMs = 0; variables === '' && waitedMs < execWaitMsMax; waitedMs++) {
    if (statOf(pid)?.hasNoVariables !== false) break
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1)
    variables = procFile(pid, 'environ')
  }
  const start = `${treeVariable}=`
  const variable = variables?.split('\0').find((each) => each.startsWith(start))
  return variable?.slice(start.length).split(' ')
}

function send(target: number, name: NodeJS.Signals): void {
  try {
    process.kill(target, name)
  } catch {
    // It has ended, or now belongs to another user.
  }
}
