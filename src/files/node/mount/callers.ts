/** The processes behind a mount's requests, as /proc describes them. */
import { readFile } from 'node:fs/promises'
import { setTimeout as delay } from 'node:timers/promises'
import { BoundedMap } from '../../../base/bounded-map.ts'
import { procFile } from '../../../os/process-life.ts'
import type { Caller } from '../../mount/interface.ts'

/** The kernel may lock the files of a process in /proc while it closes descriptors for `exec`. */
const procMsMax = 1_000
const knownMs = 1_000
const knownMax = 4_096

/** Stands for a process that has ended, or is in another PID namespace. It is the ancestor of every session. */
const unknown: Caller = { pid: 0, name: 'a process', group: 0, ancestry: [], sessions: [0] }

export class Callers {
  readonly #known = new BoundedMap<number, { readonly caller: Caller; readonly untilMs: number }>(knownMax)

  of(threadId: number): Caller {
    const nowMs = performance.now()
    const known = this.#known.get(threadId)
    if (known !== undefined && nowMs < known.untilMs) return known.caller
    const caller = this.#read(threadId)
    this.#known.set(threadId, { caller, untilMs: nowMs + knownMs })
    return caller
  }

  /** Reading `stat` or `environ` instead would wait for an `exec`, which may be waiting for this mount. */
  #read(threadId: number): Caller {
    const status = procFile(threadId, 'status')
    if (status === undefined) return unknown
    const field = (name: string): string => new RegExp(`^${name}:\t([^\t\n]*)`, 'm').exec(status)?.[1] ?? ''
    const pid = Number(field('Tgid'))
    const session = Number(field('NSsid'))
    const parent = this.of(Number(field('PPid')))
    return {
      pid,
      name: `${field('Name')} (pid ${pid})`,
      group: Number(field('NSpgid')),
      ancestry: [pid, ...parent.ancestry],
      sessions: session === parent.sessions[0] ? parent.sessions : [session, ...parent.sessions],
    }
  }
}

/** Whether the file is the standard output or error of a process. Before Linux 5.14 that cannot be told. */
export async function isOutputOf(pid: number, number: number): Promise<boolean> {
  const reads = [1, 2].map((descriptor) => readFile(`/proc/${pid}/fdinfo/${descriptor}`, 'latin1').catch(() => ''))
  const texts = await Promise.race([Promise.all(reads), delay(procMsMax, [], { ref: false })])
  return texts.some((text) => text.includes(`\nino:\t${number}\n`))
}
