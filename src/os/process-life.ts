/**
 * Finds out from the operating system whether a process is still alive.
 *
 * Process numbers are reused, so a process is identified by its number, its start time, the boot and the PID namespace. On
 * Linux, `/proc/N/stat` tells the start time. On other systems, only the number can be checked (signal 0): a process whose
 * number was reused then counts as alive.
 */
import { closeSync, openSync, readdirSync, readFileSync, readlinkSync, readSync } from 'node:fs'
import { attempt } from '../base/thrown.ts'

export interface ProcessIdentity {
  readonly pid: number
  readonly startTime: string
  readonly pidNamespace: string
  readonly bootId: string
}

/** `unknowable`: the process is in another PID namespace, or hidden from this user. */
export type Liveness = 'alive' | 'stopped' | 'dead' | 'unknowable'

const exitingFlag = 0x4 // PF_EXITING of the kernel's include/linux/sched.h
/** The part of a wait status that holds the signal. */
const signalBits = 0x7f
const statBytesMax = 2_048
const statBuffer = Buffer.alloc(statBytesMax)

export function ownIdentity(): ProcessIdentity {
  try {
    return {
      pid: process.pid,
      startTime: parseStat(readFileSync('/proc/self/stat', 'latin1')).startTime,
      pidNamespace: readlinkSync('/proc/self/ns/pid'),
      bootId: readFileSync('/proc/sys/kernel/random/boot_id', 'latin1').trim(),
    }
  } catch {
    return { pid: process.pid, startTime: '', pidNamespace: '', bootId: '' }
  }
}

export function isSameProcess(left: ProcessIdentity, right: ProcessIdentity): boolean {
  return (
    left.pid === right.pid &&
    left.startTime === right.startTime &&
    left.pidNamespace === right.pidNamespace &&
    left.bootId === right.bootId
  )
}

/** False if either process could not read `/proc`, and so does not know its boot. */
export function isOfAnotherBoot(left: ProcessIdentity, right: ProcessIdentity): boolean {
  return left.bootId !== right.bootId && left.bootId !== '' && right.bootId !== ''
}

/**
 * Checks one process, as often as needed until it is closed. Its file is opened once: it keeps referring to this process,
 * even if another one gets its number. A zombie and an exiting process count as dead; a stopped one does not.
 */
export class ProcessProbe {
  readonly identity: ProcessIdentity
  readonly #own: ProcessIdentity
  #handle: number | undefined
  #isDead = false

  constructor(identity: ProcessIdentity, own: ProcessIdentity) {
    this.identity = identity
    this.#own = own
  }

  /** Whether the process belongs to this boot and this PID namespace, so that its number is meaningful here. */
  get isWithinSight(): boolean {
    return this.identity.bootId === this.#own.bootId && this.identity.pidNamespace === this.#own.pidNamespace
  }

  look(): Liveness {
    if (this.#isDead) return 'dead'
    if (isOfAnotherBoot(this.identity, this.#own)) return this.#becomeDead()
    if (!this.isWithinSight) return 'unknowable'
    if (this.identity.startTime !== '') return this.#lookIntoProc()
    return isNumberFree(this.identity.pid) ? this.#becomeDead() : 'alive'
  }

  close(): void {
    if (this.#handle !== undefined) closeSync(this.#handle)
    this.#handle = undefined
  }

  #lookIntoProc(): Liveness {
    const { pid, startTime } = this.identity
    try {
      this.#handle ??= openSync(`/proc/${pid}/stat`, 'r')
      const length = readSync(this.#handle, statBuffer, 0, statBytesMax, 0)
      const stat = parseStat(statBuffer.toString('latin1', 0, length))
      if (stat.startTime !== startTime || stat.isExiting) return this.#becomeDead()
      return stat.isStopped ? 'stopped' : 'alive'
    } catch (error) {
      // The file may be hidden from this user although the process is alive; its number is never hidden.
      if (!isAbsent(error)) return 'unknowable'
      return this.#handle === undefined && !isNumberFree(pid) ? 'unknowable' : this.#becomeDead()
    }
  }

  #becomeDead(): Liveness {
    this.#isDead = true
    this.close()
    return 'dead'
  }
}

/**
 * Range of the start time in a life, in clock ticks since boot. It repeats after 248 days, and a collision also needs the
 * same pid.
 */
const startTimes = 2 ** 31
const timeNamespaces = 2 ** 20

/**
 * Identifies this process by one number that fits into a register; never 0. If the system does not tell the start time,
 * that part is 0, and the process is never considered dead.
 */
export function ownLife(): number {
  return hiddenLife() + (startTimeOf(statOf(process.pid)) ?? 0)
}

export function pidOfLife(life: number): number {
  return Math.floor(life / startTimes)
}

/** The number that a process uses if others cannot look it up: it is never considered dead. */
export function hiddenLife(): number {
  return process.pid * startTimes
}

/**
 * Identifies the namespaces of process identifiers and start times; 0: unknown. Processes with the same value can look
 * up each other's numbers.
 */
export function lifeNamespace(): number {
  const pids = namespaceOf('pid')
  return pids === 0 ? 0 : pids * timeNamespaces + (namespaceOf('time') % timeNamespaces)
}

/**
 * Whether the process is certainly dead, with all of its threads. `life` must come from the same namespaces. If the answer
 * is uncertain (no `/proc`, another namespace), the process counts as alive.
 */
export function isCertainlyDead(life: number): boolean {
  const startTime = life % startTimes
  if (!Number.isSafeInteger(life) || life <= 0 || startTime === 0) return false
  const stat = statOf(pidOfLife(life))
  const found = startTimeOf(stat)
  return found === undefined ? isNumberFree(pidOfLife(life)) : stat?.isOver === true || found !== startTime
}

/** The kernel's number of a namespace, which has 32 bits. */
function namespaceOf(kind: 'pid' | 'time'): number {
  return Number(attempt(() => readlinkSync(`/proc/self/ns/${kind}`))?.match(/\d+/)?.[0] ?? 0)
}

export interface ProcessStat {
  /** The process has begun to exit, although some of its threads may still run for a moment. */
  readonly isExiting: boolean
  /** The process has exited, and only its parent has not collected its exit status yet. */
  readonly isOver: boolean
  readonly isStopped: boolean
  readonly startTime: string
  readonly parentPid: number
  readonly group: number
  readonly session: number
  /** False while the process loads a new program, although it shows no variables then. */
  readonly hasNoVariables: boolean
  /** The number of the signal that is ending the process, or 0. */
  readonly fatalSignal: number
}

/** See proc(5). The program's name is in parentheses, and may itself contain parentheses and spaces. */
function parseStat(text: string): ProcessStat {
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ')
  const isZombie = /^[ZXx]$/.test(fields[0] ?? '')
  const isExiting = isZombie || (Number(fields[6]) & exitingFlag) !== 0
  const isStopped = /^[Tt]$/.test(fields[0] ?? '')
  const hasMemory = fields[20] !== '0'
  // Linux sets the address of a program's code after the start and the end of its variables.
  const isLoaded = fields[23] !== '0'
  return {
    isExiting,
    isOver: isZombie && Number(fields[17]) <= 1,
    isStopped,
    startTime: fields[19] ?? '',
    parentPid: Number(fields[1]),
    group: Number(fields[2]),
    session: Number(fields[3]),
    hasNoVariables: isExiting || !hasMemory || (isLoaded && fields[47] === fields[48]),
    // Linux sets this as soon as a fatal signal is sent. For a stopped process, it is the signal that stopped it.
    fatalSignal: isStopped ? 0 : Number(fields[49]) & signalBits,
  }
}

/** Undefined if the process is gone, or the system has no `/proc`. */
export function statOf(pid: number): ProcessStat | undefined {
  // `readFileSync` would allocate large buffers for each process of the machine, since these files state no size.
  const handle = attempt(() => openSync(`/proc/${pid}/stat`, 'r'))
  if (handle === undefined) return undefined
  const length = attempt(() => readSync(handle, statBuffer))
  closeSync(handle)
  return length === undefined ? undefined : parseStat(statBuffer.toString('latin1', 0, length))
}

/** Undefined if the process is gone or hidden, or the system has no `/proc`. */
export function procFile(pid: number, name: string): string | undefined {
  return attempt(() => readFileSync(`/proc/${pid}/${name}`, 'latin1'))
}

/** Empty without `/proc`, or if it is that of another PID namespace, whose numbers mean other processes here. */
export function processIds(): readonly number[] {
  if (Number(attempt(() => readlinkSync('/proc/self'))) !== process.pid) return []
  return (attempt(() => readdirSync('/proc')) ?? []).map(Number).filter(Number.isInteger)
}

function startTimeOf(stat: ProcessStat | undefined): number | undefined {
  const startTime = Number(stat?.startTime)
  return startTime > 0 ? startTime % startTimes || 1 : undefined
}

/** Whether no process has this number. A process that `/proc` hides still accepts a signal or refuses it. */
export function isNumberFree(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return false
  } catch (error) {
    return isAbsent(error)
  }
}

function isAbsent(error: unknown): boolean {
  return error instanceof Error && 'code' in error && (error.code === 'ENOENT' || error.code === 'ESRCH')
}
