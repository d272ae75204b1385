/**
 * The upkeep of files in the background. Any number of members offer it. Each checks from time to time whether a pass is
 * due and then claims the duty (`store/duty.ts`), so when a member dies during a pass, another one starts again at
 * once.
 */
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { linkedSignal, type Signal, signalSource } from '../../../base/signal.ts'
import type { Member } from '../../../kernel/member.ts'
import type { MemberEntry } from '../../../kernel/membership.ts'
import type { Owned } from '../../../kernel/ownership.ts'
import { sleep } from '../../../kernel/sleep.ts'
import { DrainedHosts } from '../../../core/members/drained-hosts.ts'
import { collectAs } from './collection-pass.ts'
import type { UpkeepParts } from './marking.ts'
import { currentRevision, dutyKeys, putRow, readRow, setNeedsTrimming } from './rows.ts'
import { Trimming } from './trimming.ts'
import { runAsDuty } from '../../../core/store/duty.ts'

export const passEveryMs = 3_600_000
/** Also the time after which a pass that failed is repeated. */
export const checkEveryMs = 300_000
/** Programs that end sooner do no upkeep, unless they call `workOff`. */
export const firstCheckMs = 30_000
/** Lets the members of one host all go, and a restart pass unnoticed. */
const hostsSettleMs = 3_000

export interface UpkeepOptions {
  /** One pass over the copies, under the fence of `owned`. Resolves to false if it should be repeated soon. */
  readonly repair?: (owned: Owned, signal: Signal) => Promise<boolean>
  readonly onFailure?: (duty: keyof typeof dutyKeys, error: Error) => void
  readonly signal?: Signal
}

/** Resolves when this member has ended or the signal has aborted. Rejects only for a bug. */
export async function offerUpkeep(parts: UpkeepParts, options: UpkeepOptions = {}): Promise<void> {
  const { member } = parts
  const ended = linkedSignal(options.signal)
  void member.ended.then(() => ended.abort())
  const collection = new Job(member, 'collector', ended.signal, options.onFailure)
  const repair = new Job(member, 'repairer', ended.signal, options.onFailure)
  const isRecent = (row: { readonly wallMs: number } | undefined): boolean =>
    row !== undefined && Math.abs(member.clock.wallMs() - row.wallMs) < passEveryMs
  const onMember = ({ host, address }: MemberEntry): void => {
    if (!member.members().some((other) => other.host === host && other.address !== address)) repair.askSoon()
  }
  const listeners = [member.left.add(onMember), member.joined.add(onMember)]
  const drained = DrainedHosts.follow(member, () => repair.askSoon())
  try {
    await Promise.all([
      drained,
      collection.run(
        async () => {
          const last = await readRow(member.engine, 'collected')
          return !isRecent(last) || last?.needsTrimming === true
        },
        async (owned, signal) => {
          if (isRecent(await readRow(member.engine, 'collected'))) await trimEarly(parts, owned, signal)
          else await collectAs(parts, owned, { signal })
        },
      ),
      repair.run(
        async (askedRevision) => {
          const last = await readRow(member.engine, 'repaired')
          return !isRecent(last) || (last?.fromRevision ?? 0) <= askedRevision
        },
        async (owned, signal) => {
          if ((await options.repair?.(owned, signal)) === false) return
          const row = { wallMs: member.clock.wallMs(), fromRevision: owned.revision }
          await owned.commit({ then: [putRow('repaired', row)] }, signal)
        },
      ),
    ])
  } finally {
    ended.abort()
    for (const remove of listeners) remove()
    await (await drained).close()
  }
}

/** Reads the whole tree only if a bound has taken something. */
async function trimEarly(parts: UpkeepParts, owned: Owned, signal: Signal): Promise<void> {
  await setNeedsTrimming(parts.member.engine, false)
  const taken = await new Trimming(parts.member, owned, signal).applyBounds()
  if (taken > 0) await collectAs(parts, owned, { onlyDeletes: true, signal })
}

/** One member's offer of one duty. */
class Job {
  readonly #member: Member
  readonly #duty: keyof typeof dutyKeys
  readonly #ended: Signal
  readonly #onFailure: UpkeepOptions['onFailure']
  #asked = signalSource()

  constructor(member: Member, duty: keyof typeof dutyKeys, ended: Signal, onFailure: UpkeepOptions['onFailure']) {
    this.#member = member
    this.#duty = duty
    this.#ended = ended
    this.#onFailure = onFailure
  }

  askSoon(): void {
    this.#asked.abort()
  }

  /** @param isDue - gets the engine's revision after the last `askSoon`; only a pass that began later answers that. */
  run(
    isDue: (askedRevision: number) => Promise<boolean>,
    pass: (owned: Owned, signal: Signal) => Promise<void>,
  ): Promise<void> {
    const member = this.#member
    const isOffered = (): boolean => !this.#ended.aborted && member.endError === undefined
    let askedRevision = 0
    const check = async (): Promise<void> => {
      try {
        if (this.#asked.signal.aborted) {
          await sleep(member.clock, hostsSettleMs, this.#ended, { background: true })
          this.#asked = signalSource()
          askedRevision = Infinity
        }
        if (askedRevision === Infinity) askedRevision = await currentRevision(member.engine)
        if (member.reach.defersToServer || !(await isDue(askedRevision))) return
        await runAsDuty(member, dutyKeys[this.#duty], this.#ended, async (owned, signal) => {
          if (await isDue(askedRevision)) await pass(owned, signal)
        })
      } catch (error) {
        if (!isCardumenError(error)) throw error
        if (isOffered()) this.#onFailure?.(this.#duty, error)
      }
    }
    return member.periodic.repeat({
      firstAfterMs: firstCheckMs,
      everyMs: checkEveryMs,
      signal: this.#ended,
      wakeSignal: () => this.#asked.signal,
      pass: check,
    })
  }
}
