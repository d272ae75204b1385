/** Tells whether a member of an earlier release is alive. Such a member cannot read segments, so none is written. */
import { formatOfMembers } from '../../../../kernel/membership.ts'
import type { Participant } from '../../../../store/participant.ts'
import { segmentFormat } from '../state/rows.ts'

const trustedMs = 1_000

export class EarlierMembers {
  readonly #member: Pick<Participant, 'engine' | 'clock'>
  #answer: { readonly isAnyLive: Promise<boolean>; readonly atMs: number } | undefined

  constructor(member: Pick<Participant, 'engine' | 'clock'>) {
    this.#member = member
  }

  /** The answer may be a second old. @throws CardumenError what the engine throws. */
  isAnyLive(): Promise<boolean> {
    const { engine, clock } = this.#member
    if (this.#answer !== undefined && clock.now() - this.#answer.atMs < trustedMs) return this.#answer.isAnyLive
    const isAnyLive = formatOfMembers(engine).then((format) => format < segmentFormat)
    this.#answer = { isAnyLive, atMs: clock.now() }
    isAnyLive.catch(() => (this.#answer = undefined))
    return isAnyLive
  }
}
