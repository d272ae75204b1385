/** Holds back the start of an attempt during an outage, and tells its log why the program waits. */
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { messageOf } from '../../../base/thrown.ts'
import type { Member } from '../../../kernel/member.ts'
import { sleep } from '../../../kernel/sleep.ts'
import { programDelays } from '../../../files/node/mount/program-delays.ts'

const startAgainMs = 1_000
/** Each waiting call reports each of its attempts, but the log gets only one line in this time. */
const quietMs = 60_000

export class Delays implements Disposable {
  readonly #member: Member
  readonly #log: (text: string) => void
  #pid: number | undefined
  #loggedAtMs = -Infinity
  readonly #onDelay = (reason: string): void => {
    const nowMs = this.#member.clock.now()
    if (nowMs < this.#loggedAtMs + quietMs) return
    this.#loggedAtMs = nowMs
    this.#log(`[Delayed by an outage: ${reason}]`)
  }

  constructor(member: Member, log: (text: string) => void) {
    this.#member = member
    this.#log = log
  }

  /** Repeats a start that has failed in an outage, since that says nothing about the program or this host. */
  async start<Started>(start: () => Promise<Started>, isWanted: () => boolean): Promise<Started> {
    const { clock, ownership } = this.#member
    for (;;) {
      try {
        return await start()
      } catch (error) {
        const isOutage = isCardumenError(error, 'engine-failed') || !ownership.isHeld()
        if (!isOutage || !isWanted()) throw error
        this.#onDelay(messageOf(error))
        await sleep(clock, startAgainMs, undefined)
        if (!isWanted()) throw error
      }
    }
  }

  /** Logs the delays of the program's files from now on. */
  watch(pid: number | undefined): void {
    this.#pid = pid
    programDelays.on(String(pid), this.#onDelay)
  }

  [Symbol.dispose](): void {
    programDelays.off(String(this.#pid), this.#onDelay)
  }
}
