/** A member or a thin client: what is needed for work on the engine alone. */
import type { Member } from '../../kernel/member.ts'
import type { Ownership } from '../../kernel/ownership.ts'

export interface Participant
  extends Pick<
    Member,
    'engine' | 'background' | 'clock' | 'random' | 'crypto' | 'address' | 'tracer' | 'endError' | 'onceInUse' | 'audit'
  > {
  /** A thin client has none, and warns through `background`. */
  readonly notices?: Member['notices']
  /** A thin client has no lease. */
  readonly ownership?: Pick<Ownership, 'leaseId' | 'removeLater'>
}

/** Warns of something that is not an error. */
export function tell({ notices, background }: Pick<Participant, 'notices' | 'background'>, text: string): void {
  if (notices === undefined) background.warn(text)
  else notices.tell(text)
}
